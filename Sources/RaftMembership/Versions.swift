/// The versions that a release of a program supports, or that a cluster uses.
package struct Versions: Hashable, Codable, Sendable {
    /// The version of the state machine: of its commands, their effects and its stored state (rule C10).
    package var machine: Int
    /// The level of the features of the log: its kinds of entries, and their extensions (rule L13).
    package var features: Int
    /// The name of the state machine; empty if it is not known, as in a handshake (rule C10).
    package var name: String

    /// The highest feature level that this release knows.
    package static let knownFeatures = 2
    /// The versions of the first release.
    package static let first = Versions(machine: 1, features: 1)

    package init(machine: Int, features: Int = Self.knownFeatures, name: String = "") {
        self.machine = machine
        self.features = features
        self.name = name
    }

    /// Whether leaders put keys for random values into the log, which begins with feature level 2 (rule C23).
    package var hasRandomKeys: Bool { features >= 2 }

    /// Whether leaders record the fingerprint of their library, which begins with feature level 2 (rule C17).
    package var hasLibraryFingerprints: Bool { features >= 2 }

    /// Returns whether a release with these versions can take part in a cluster that uses `other`.
    package func includes(_ other: Versions) -> Bool { machine >= other.machine && features >= other.features }

    /// Returns the reason why `owner` cannot share this state; nil if both have the same state machine.
    /// - Parameter owner: The subject of the message, such as "node 3".
    package func mismatch(with other: Versions, of owner: String) -> String? {
        guard name != other.name, !name.isEmpty, !other.name.isEmpty else { return nil }
        return "the cluster has the state machine '\(name)', and \(owner) has '\(other.name)': start it with the "
            + "state machine of the cluster; if you renamed the type, return the former name from `StateMachine.name`"
    }

    /// Raises each version to that in `other`, if that is higher.
    package mutating func raise(to other: Versions) {
        machine = max(machine, other.machine)
        features = max(features, other.features)
    }

    /// Lowers each version to that in `other`, if that is lower.
    package mutating func lower(to other: Versions) {
        machine = min(machine, other.machine)
        features = min(features, other.features)
    }
}
