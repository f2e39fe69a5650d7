/// A destination of events. Implement this protocol to send events to another system.
///
/// All methods can be called from several threads at the same time.
public protocol TraceSink: Sendable {
    /// Writes an event, or adds it to a queue.
    ///
    /// This method must not block, because it is called on the threads of the Raft protocol. A sink that is too slow
    /// drops events, counts them, and later reports them with one ``TraceEvent/recordsDropped(_:because:at:)``.
    func record(_ event: TraceEvent)

    /// Flushes all queued events. Called at shutdown. It must return within a bounded time.
    func flush()

    /// The number of events that this sink has dropped, or nil if it does not count them. Default: nil.
    var droppedRecords: Int? { get }
}

extension TraceSink {
    public var droppedRecords: Int? { nil }
}
