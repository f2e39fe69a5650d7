package import RaftMembership

/// A member in the settings, written as `1=unix:/run/raftd/1.sock`.
package struct ConfiguredMember: Hashable, Sendable, CustomStringConvertible {
    package var id: NodeID
    package var address: String

    /// Parses `ID=ADDRESS`, with an id of 1 or more. Returns nil for other text.
    package init?(_ text: String) {
        guard let equals = text.firstIndex(of: "="), let id = SettingType.integer(String(text[..<equals])),
            id >= 1,
            equals != text.index(before: text.endIndex)
        else { return nil }
        self.id = NodeID(UInt64(id))
        address = String(text[text.index(after: equals)...])
    }

    package var description: String { "\(id)=\(address)" }
}
