/// An error of a daemon or of a recovery command, in one line that says what to do.
package struct DaemonError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Kind: Hashable, Sendable {
        /// The arguments, the settings or the modules are wrong, or contradict the data.
        case usage
        /// The command is not possible now, needs a confirmation, or has failed.
        case failed
        /// The node has run, and a part of it has failed.
        case stopped
    }

    package let kind: Kind
    package let description: String

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}
