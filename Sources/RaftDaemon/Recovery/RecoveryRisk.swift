/// A risk that an operator can accept after reading what may be lost.
package enum RecoveryRisk: String, Hashable, Sendable, CaseIterable {
    /// The data is not what the node last wrote, according to its mark (rule M10).
    case amnesia
    /// Another survivor has a newer log.
    case older
    /// Entries, the write-ahead log or the snapshot are damaged. Everything after a gap in the log is lost.
    case damage
}
