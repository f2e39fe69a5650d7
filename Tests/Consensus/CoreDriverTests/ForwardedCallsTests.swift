import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// The list of forwarded calls, which the driver and the applier share.
@Suite("Forwarded calls")
struct ForwardedCallsTests {
    private let run = MemberRun(member: TestEngine.member(1), start: 2)
    private let calls = ForwardedCalls()

    /// Adds calls with these deadlines, whose commands have one byte more each.
    private func add(until deadlines: UInt64...) {
        for (position, deadline) in deadlines.enumerated() {
            let proposal = CallbackProposal<Int>(payload: [UInt8](repeating: 0, count: position)) { _ in }
            #expect(calls.add(proposal, of: run, until: Instant(nanoseconds: deadline), EngineOptions()))
        }
    }

    @Test("A call is taken once, by its run and serial, in any order (W7)")
    func taken() {
        add(until: 1, 1, 1)
        #expect(calls.removeProposal(2, of: MemberRun(member: TestEngine.member(1), start: 1)) == nil)
        #expect(calls.removeProposal(2, of: MemberRun(member: TestEngine.member(2), start: 2)) == nil)
        #expect(calls.removeProposal(0, of: run) == nil && calls.removeProposal(4, of: run) == nil)
        #expect(calls.removeProposal(2, of: run)?.payload.count == 1)
        #expect(calls.removeProposal(2, of: run) == nil)
        #expect(calls.lowest == 1 && calls.count == 3)
        #expect(calls.removeProposal(1, of: run)?.payload.count == 0)
        #expect(calls.lowest == 3 && calls.count == 1)
        #expect(calls.removeProposal(3, of: run)?.payload.count == 2)
        #expect(calls.lowest == 4 && calls.count == 0)
        // Numbers are never used again (rule W6).
        add(until: 1)
        #expect(calls.calls(after: 0, maximumBytes: 1000).map(\.serial) == [4])
    }

    @Test("The calls after a serial come in order, up to a size, and at least one (W6, P4)")
    func sizes() {
        add(until: 1, 1, 1, 1)
        _ = calls.removeProposal(2, of: run)
        let header = EntryHeader.size
        #expect(calls.calls(after: 0, maximumBytes: 2 * header + 2).map(\.serial) == [1, 3])
        #expect(calls.calls(after: 1, maximumBytes: 0).map(\.serial) == [3])
        #expect(calls.calls(after: 3, maximumBytes: 1000).map(\.serial) == [4])
        #expect(calls.calls(after: 4, maximumBytes: 1000).isEmpty)
    }

    @Test("Calls end in order by their deadlines, or from a serial on (W8)")
    func ended() {
        add(until: 10, 20, 30, 40)
        #expect(calls.removeCalls { $0.deadline <= Instant(nanoseconds: 20) }.map(\.serial) == [1, 2])
        #expect(calls.removeCalls(from: 4).map(\.serial) == [4])
        #expect(calls.lowest == 3)
        #expect(calls.removeCalls().map(\.serial) == [3])
        #expect(calls.removeCalls().isEmpty && calls.count == 0 && calls.lowest == 5)
    }

    @Test("Thousands of calls that come and go leave none behind")
    func many() {
        for round in 0..<200 as Range<UInt64> {
            for _ in 0..<20 { add(until: 1) }
            for serial in (round * 20 + 1...round * 20 + 20).reversed() where serial % 7 != 0 {
                #expect(calls.removeProposal(serial, of: run) != nil)
            }
        }
        #expect(calls.removeCalls().map(\.serial) == (1...4000).filter { $0 % 7 == 0 })
        #expect(calls.count == 0 && calls.lowest == 4001)
    }
}
