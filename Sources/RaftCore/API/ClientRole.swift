/// The rights of a client, as its certificate names them (rule N3). Each role includes those before it.
public enum ClientRole: Comparable, CaseIterable, Sendable {
    /// Status, reads and metrics.
    case read
    /// Also sessions, and commands unless ``CommandTraits/role`` asks for more.
    case write
    /// Everything, also changes of the membership, backups and trace levels.
    case operate
}
