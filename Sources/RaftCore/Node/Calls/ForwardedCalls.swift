import DequeModule
import RaftMembership
import Synchronization

/// The pending calls whose commands this node forwards to the leader (rules W6 to W8).
///
/// The driver adds calls before it sends them. The applier completes each call when it applies the command.
/// Thread-safe.
final class ForwardedCalls: Sendable {
    struct Call: Sendable {
        let serial: UInt64
        let proposal: Proposal
        /// The time when the caller gets an error instead of an output.
        let deadline: Instant
    }

    private struct State: Sendable {
        /// The run in which the commands are numbered; nil before the first call.
        var run: MemberRun?
        /// The calls in the order of their serials; nil for a call that has completed.
        var calls = Deque<Call?>()
        /// The serial of the first call.
        var lowest: UInt64 = 1
        /// The size of the waiting commands in bytes.
        var bytes = 0

        /// The serial of the next call.
        var next: UInt64 { lowest + UInt64(calls.count) }

        /// Returns the position of a serial from `lowest` to `next`.
        func position(of serial: UInt64) -> Int { Int(serial - lowest) }

        mutating func remove(at position: Int) -> Call? {
            guard let call = calls[position] else { return nil }
            calls[position] = nil
            bytes -= call.proposal.entrySize
            return call
        }

        /// Removes the completed calls before the first one that waits.
        mutating func dropEnded() {
            while !calls.isEmpty, calls[0] == nil {
                calls.removeFirst()
                lowest += 1
            }
        }
    }

    private let state = Mutex(State())

    /// The run in which the commands are numbered; nil before the first call.
    var run: MemberRun? { state.withLock { $0.run } }

    /// The number of calls that wait, including some that have completed out of order.
    var count: Int { state.withLock { $0.calls.count } }

    /// The lowest serial that waits.
    var lowest: UInt64 { state.withLock { $0.lowest } }

    /// The serial of the last call that was added.
    var last: UInt64 { state.withLock { $0.next - 1 } }

    /// Adds a call with the next serial. Returns false if too many calls or too many bytes wait already.
    func add(_ proposal: Proposal, of run: MemberRun, until deadline: Instant, _ options: EngineOptions) -> Bool {
        state.withLock { state in
            let bytes = state.bytes + proposal.entrySize
            guard state.calls.count < options.inboxCalls, state.bytes == 0 || bytes <= options.maximumUncommittedBytes
            else {
                return false
            }
            state.run = run
            let call = Call(serial: state.next, proposal: proposal, deadline: deadline)
            state.calls.append(call)
            state.bytes = bytes
            return true
        }
    }

    /// Returns the proposal with this serial; nil if it does not wait.
    func proposal(_ serial: UInt64) -> Proposal? {
        state.withLock { state in
            guard serial >= state.lowest, serial < state.next else { return nil }
            return state.calls[state.position(of: serial)]?.proposal
        }
    }

    /// Removes and returns the proposal of a command that was applied; nil if no call of this node waits for it.
    func removeProposal(_ serial: UInt64, of run: MemberRun) -> Proposal? {
        state.withLock { state in
            guard state.run == run, serial >= state.lowest, serial < state.next else { return nil }
            let call = state.remove(at: state.position(of: serial))
            state.dropEnded()
            return call?.proposal
        }
    }

    /// Removes and returns the calls from `serial` on, in order, as long as `condition` is true.
    func removeCalls(from serial: UInt64 = 0, while condition: (Call) -> Bool = { _ in true }) -> [Call] {
        state.withLock { state in
            var taken: [Call] = []
            for position in state.position(of: max(serial, state.lowest))..<state.calls.count {
                guard let call = state.calls[position] else { continue }
                guard condition(call) else { break }
                _ = state.remove(at: position)
                taken.append(call)
            }
            state.dropEnded()
            return taken
        }
    }

    /// Returns the calls after `serial`, whose commands have at most `maximumBytes` unless the first one is larger.
    func calls(after serial: UInt64, maximumBytes: Int) -> [Call] {
        state.withLock { state in
            var found: [Call] = []
            var bytes = 0
            for case let call? in state.calls[state.position(of: max(serial + 1, state.lowest))...] {
                bytes += call.proposal.entrySize
                if bytes > maximumBytes, !found.isEmpty { break }
                found.append(call)
            }
            return found
        }
    }

    func recount(into recount: inout Recount) {
        let (total, calls) = state.withLock { ($0.bytes, $0.calls) }
        let actual = calls.reduce(0) { $0 + ($1?.proposal.entrySize ?? 0) }
        recount.compare("bytes of forwarded calls", total, with: actual)
    }
}
