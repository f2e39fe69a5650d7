import ArgumentParser
import RaftClient
import RaftMembership

/// A member and its peer address, such as `1=unix:/run/raftd/1.sock`.
struct MemberArgument: ExpressibleByArgument {
    let id: NodeID
    let address: String

    init?(argument: String) {
        guard let sign = argument.firstIndex(of: "="), let id = NodeID(typed: argument[..<sign]),
            let address = try? MemberAddress.parse(String(argument[argument.index(after: sign)...]))
        else { return nil }
        self.id = id
        self.address = address
    }
}
