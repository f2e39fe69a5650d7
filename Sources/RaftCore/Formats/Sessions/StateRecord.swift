/// A piece of the framework's own state, which a ``StoredStateMachine`` stores unchanged in its transactions (rule C5).
///
/// The records hold the last applied entry, the cluster, the version and library in use, the client sessions, and
/// the idempotency keys.
public struct StateRecord: Hashable, Sendable {
    /// The primary key of the record.
    public var key: Int64
    /// The content; empty for a record that is deleted.
    public var value: [UInt8]

    public init(key: Int64, value: [UInt8]) {
        self.key = key
        self.value = value
    }
}
