import DequeModule
import RaftCore

/// Limits the slow commands of clients that are in the log at one time. Used on the event loop.
///
/// Once a command is in the log, all later ones wait for it, even if its client has left. So further slow commands wait
/// here. A connection has at most one, because it is not read meanwhile, and so connections are served round robin.
final class SlowCommands {
    private struct Command {
        let call: ClientCall
        let time: Duration
        let propose: () -> Void
    }

    /// The longest time that the unanswered commands can take.
    private(set) var time = Duration.zero
    private let limit: Duration
    private var waiting: Deque<Command> = []
    private var isProposing = false

    init(limit: Duration) { self.limit = limit }

    /// Calls `propose` when the command reaches the front of the queue.
    func add(_ call: ClientCall, taking time: Duration, propose: @escaping () -> Void) {
        let command = Command(call: call, time: time, propose: propose)
        guard self.time >= limit || !waiting.isEmpty else { return start(command) }
        waiting.append(command)
        call.connection.setHasWaitingCommand(true)
    }

    /// Gives back the time of a command that is answered.
    func end(_ time: Duration) {
        self.time -= time
        // A command that is rejected at once calls this function again.
        guard !exchange(&isProposing, with: true) else { return }
        while self.time < limit, let command = waiting.popFirst() {
            command.call.connection.setHasWaitingCommand(false)
            start(command)
        }
        isProposing = false
    }

    /// Drops the waiting command of a connection that has closed.
    func drop(of connection: ServerConnection) {
        guard let place = waiting.firstIndex(where: { $0.call.connection === connection }) else { return }
        waiting.remove(at: place).call.answer(.disconnected)
    }

    private func start(_ command: Command) {
        time += command.time
        command.call.slowTime = command.time
        command.propose()
    }
}
