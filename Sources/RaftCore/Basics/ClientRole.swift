/// The access level of a client, as stated in its certificate (rule N3). Each role includes the preceding ones.
public enum ClientRole: Comparable, CaseIterable, Sendable {
    /// Status, reads and metrics.
    case read
    /// Also sessions, and commands unless ``CommandTraits/role`` asks for more.
    case write
    /// Everything, also changes of the membership, backups and trace levels.
    case operate
}
