import RaftClient
import RaftCore
package import RaftMembership
import RaftPlatform

/// A member in the settings, written as `1=unix:/run/raftd/1.sock`.
package struct ConfiguredMember: Hashable, Sendable, CustomStringConvertible {
    package var id: NodeID
    package var address: String

    /// Parses `ID=ADDRESS`, with an id of 1 or more. Returns nil for other text.
    package init?(_ text: String) {
        guard let equals = text.firstIndex(of: "="), let id = NodeID(typed: text[..<equals]) else { return nil }
        self.id = id
        address = RaftAddress.usualSpelling(of: ValueText.trimmed(text[equals...].dropFirst()))
        if address.isEmpty { return nil }
    }

    package var description: String { "\(id)=\(address)" }
}
