import RaftCore
import Synchronization

/// The outcome of a submitted command, for which any number of tasks can wait.
final class SubmittedCommand: Sendable {
    private typealias Outcome = Result<ClientResponse, RaftError>

    private let state = Mutex<(outcome: Outcome?, waiting: [CancellableCall<Void>])>((nil, []))

    /// Stores the outcome. Call it once.
    func complete(with outcome: Result<ClientResponse, RaftError>) {
        let waiting = state.withLock { exchange(&$0, with: (outcome, [])).waiting }
        for call in waiting {
            call.complete(with: .success(()))
        }
    }

    /// Returns the output. If the task is cancelled before the outcome is known, the command continues (rule W13).
    func output() async throws(RaftError) -> [UInt8] {
        if state.withLock({ $0.outcome == nil }) {
            try? await CancellableCall<Void>.run(ifCancelled: .cancelledAfterSending) { call in
                let isWaiting = state.withLock { state in
                    guard state.outcome == nil else { return false }
                    state.waiting.append(call)
                    return true
                }
                if !isWaiting { call.complete(with: .success(())) }
            }
        }
        guard let outcome = state.withLock({ $0.outcome }) else { throw .cancelledAfterSending }
        return try outcome.value { $0.bytes }
    }
}
