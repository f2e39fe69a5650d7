import ArgumentParser
import RaftClient
import RaftCore
import RaftMembership

/// A member and its peer address, such as `1=unix:/run/raftd/1.sock`.
struct MemberArgument: ExpressibleByArgument {
    let id: NodeID
    let address: String

    init?(argument: String) {
        guard let sign = argument.firstIndex(of: "="), let id = UInt64(argument[..<sign]), id > 0,
            id < maximumWireValue,
            let address = try? MemberAddress.parse(String(argument[argument.index(after: sign)...]))
        else { return nil }
        self.id = NodeID(id)
        self.address = address
    }
}
