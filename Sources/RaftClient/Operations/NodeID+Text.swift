import RaftCore
package import RaftMembership
import RaftPlatform

extension NodeID {
    /// Parses the id that a person has typed. Returns nil unless it is a number that a node can have.
    package init?(typed text: some StringProtocol) {
        guard let id = ValueText.integer(text, as: UInt64.self), id > 0, id < maximumWireValue else { return nil }
        self.init(id)
    }
}
