import RaftCore
import RaftCrashRecorder
import RaftTesting
import TestHelpers
import Testing

@testable import RaftKeyValue

@Suite("The key-value state machine and the conformance suite")
struct ConformanceTests {
    private struct State: Equatable {
        let items: [KeyValueItem]?
        let leases: [KeyValueLease]
        let status: KeyValueStatus
    }

    @Test("The key-value state machine conforms, and every property is checked (C4, C7, K4)", .slow)
    func conforms() async throws {
        var options = StateMachineConformanceOptions()
        if !isProving {
            options.runs = 2
            options.commands = 120
        }
        let report = await StateMachineConformance(
            options: options, make: { KeyValueMachine(segmentBytes: 1000) }, command: { Self.command(&$0) },
            queries: [
                .range(RangeRequest(.all, limit: 3, sortTarget: .modRevision)), .get(key: [1]), .status,
                .range(RangeRequest(.prefix([97]), revision: 5)), .lease(1, withKeys: true), .leases(after: nil),
                .transaction(KeyValueTransaction(then: [.get(key: [0])])),
            ],
            state: { State(items: try? $0.items, leases: $0.leases, status: $0.status) }
        ).check()
        try report.requireConformance()
        #expect(report.skipped.isEmpty, "\(report)")
    }

    @Test(
        "The database conforms, also with power cuts, failing calls and corruption (C13, C14, C18)",
        arguments: UInt64(1)...(isProving ? 4 : 1))
    func databaseConforms(seed: UInt64) async throws {
        var options = StoredStateMachineConformanceOptions()
        options.seed = seed
        options.commands = isProving ? 60 : 24
        options.recorder = .systemCalls
        let report = await StoredStateMachineConformance(
            options: options,
            make: { KeyValueDatabase(StoreCheckpointer(at: $0 + "/store", segmentBytes: 700, isSynchronous: true)) },
            command: { random in
                // Few keys and a short history leave dead rows between live ones.
                switch random.index(below: 8) {
                case 0: .setLimits(KeyValueLimits(historyBytes: 100))
                case 1: .delete(key: [random.pick([0, 1, 97])])
                case 2: Self.command(&random)
                default:
                    .put(
                        key: [random.pick([0, 0, 1, 1, 2, 3, 97])],
                        value: Array(repeating: UInt8(random.index(below: 256)), count: random.pick([3, 257])))
                }
            },
            queries: [.range(RangeRequest(.all, revision: 5))],
            state: { State(items: try $0.items, leases: $0.leases, status: $0.status) }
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
