import RaftCore
import RaftKeyValue
import RaftTesting
import Testing

@Suite("The key-value state machine and the conformance suite")
struct ConformanceTests {
    @Test("The key-value state machine conforms, and every property is checked (C4, C7)")
    func conforms() async throws {
        let report = await StateMachineConformance(
            make: { KeyValueMachine() }, command: { Self.command(&$0) },
            queries: [
                .range(RangeRequest(.all)), .status,
                .get(key: [5]),
            ],
            state: { Array($0.items) }
        ).check()
        try report.requireConformance()
        #expect(report.skipped.isEmpty, "\(report)")
    }

    /// Uses few keys, so that commands meet. Some keys are empty: such commands cannot be encoded and never reach the
    /// log.
    private static func command(_ random: inout SeededRandom) -> KeyValueCommand {
        func bytes(_ most: Int) -> [UInt8] {
            (0..<random.index(below: most + 1)).map { _ in UInt8(random.index(below: 8)) }
        }
        let key = random.chance(20) ? [] : [UInt8(random.index(below: 6))] + bytes(1)
        switch random.index(below: 3) {
        case 0: return .put(key: key, value: bytes(20))
        case 1: return .delete(key: key)
        default: return .compareAndSet(key: key, expected: random.chance(300) ? nil : bytes(1), new: bytes(1))
        }
    }
}
