// A daemon with a state machine of its own. To try it, write `node.yaml`:
//
//     node: { id: 1, data: data }
//     clients: { listen: ["unix:client.sock"] }
//     members: ["1=unix:member.sock"]
//     bootstrap: true
//
// and run, in two terminals:
//
//     swift run CounterDaemon run --config node.yaml
//     swift run raftctl --endpoint unix:client.sock propose 5

import RaftDaemon

struct Counter: StateMachine, Codable {
    private(set) var total = 0

    mutating func apply(_ amount: Int, at entry: EntryPosition) throws -> Int {
        let (sum, overflow) = total.addingReportingOverflow(amount)
        guard !overflow else { throw CommandRefused("the total would be too large") }
        total = sum
        return total
    }

    func answer(_ question: String) -> Int { total }
}

@main struct CounterDaemon: Daemon {
    static let modules: [RaftModule] = [.machine("counter") { _ in Counter() }]
}
