/// A risk that an operator can accept for a ``RaftRecovery``, after reading what may be lost.
public struct RecoveryRisk: Hashable, Sendable, CustomStringConvertible {
    /// The name of the risk, in one word.
    public let description: String

    package init(_ name: String) { description = name }

    /// The data is not what the node last wrote, according to its mark (rule M10).
    public static let amnesia = RecoveryRisk("amnesia")
    /// Log entries, the write-ahead log, the snapshot or the on-disk state are corrupt. Everything after a gap in the
    /// log is lost, and so are the corrupt parts of the state. A quarantined state (rule H4) counts as corrupt,
    /// and so does an imported file that its importer has doubts about.
    public static let corruption = RecoveryRisk("corruption")
}
