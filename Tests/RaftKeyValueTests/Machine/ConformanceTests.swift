import RaftCore
import RaftKeyValue
import RaftTesting
import TestHelpers
import Testing

@Suite("The key-value state machine and the conformance suite")
struct ConformanceTests {
    private struct State: Equatable {
        let items: [KeyValueItem]
        let leases: [KeyValueLease]
        let status: KeyValueStatus
    }

    @Test("The key-value state machine conforms, and every property is checked (C4, C7, K4)")
    func conforms() async throws {
        var options = StateMachineConformanceOptions()
        if !isProving {
            options.runs = 2
            options.commands = 120
        }
        let report = await StateMachineConformance(
            options: options, make: { KeyValueMachine() }, command: { Self.command(&$0) },
            queries: [
                .range(RangeRequest(.all, limit: 3, sortTarget: .modRevision)), .get(key: [1]), .status,
                .range(RangeRequest(.prefix([97]), revision: 5)), .lease(1, withKeys: true), .leases(after: nil),
                .transaction(KeyValueTransaction(then: [.get(key: [0])])),
            ],
            state: { State(items: Array($0.items), leases: $0.leases, status: $0.status) }
        ).check()
        try report.requireConformance()
        #expect(report.skipped.isEmpty, "\(report)")
    }

    private static func command(_ random: inout SeededRandom) -> KeyValueCommand {
        var requests = RandomRequests(random: SeededRandom(seed: random.next()))
        switch random.index(below: 40) {
        case 0:
            return .setLimits(
                KeyValueLimits(
                    sizeBytes: random.pick([0, 3000]), historyAge: .seconds(random.index(below: 9)),
                    historyBytes: random.pick([0, 500])))
        case 1: return .grant(nil, timeToLive: .seconds(3))
        default: return requests.command()
        }
    }
}
