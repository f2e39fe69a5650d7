/// The flow-control window for the submitted commands of a session.
struct PipelineWindow: FlowControlState {
    /// The maximum number of commands: a quarter of what a node reads from one connection by default.
    private static let maximumCommands = 1024
    /// The size at which the window is full. It is far below a leader's default limit of uncommitted bytes (rule P8).
    private static let maximumBytes = 4 << 20

    private var freeSlots: Int
    /// Negative if the last command was larger than the rest of the window.
    private var freeBytes = PipelineWindow.maximumBytes

    init(_ options: RaftClientOptions) {
        freeSlots = max(1, min(Self.maximumCommands, options.maximumOperations, options.connection.maximumInFlight))
    }

    var isFull: Bool { freeSlots == 0 || freeBytes <= 0 }

    /// Counts a command of this size.
    mutating func add(_ bytes: Int) {
        freeSlots -= 1
        freeBytes -= bytes
    }

    /// Gives back the share of a command of this size.
    mutating func remove(_ bytes: Int) {
        freeSlots += 1
        freeBytes += bytes
    }
}
