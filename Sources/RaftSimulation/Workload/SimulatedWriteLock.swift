package import RaftCore
import RaftMembership

/// The write lock of one process, held by an actor (rule P11). Its calls fail once that process has exited.
package struct SimulatedWriteLock<Machine: StateMachine> {
    let actor: SimulatedActor<Machine>
    let process: SimulatedProcess
    let ticket: WriteLockTicket
    let grant: WriteLockTicket.Grant

    /// Returns the state of the holder's node. Only the lock makes it recent: the read itself confirms nothing.
    package func read(completion: @escaping (Result<Machine, RaftError>) -> Void) {
        actor.call(at: process, completion) { [ticket] raft, reply in
            ticket.beginActivity()
            raft.read(.stale) { result in
                ticket.endActivity()
                reply(result.map(\.visible.machine))
            }
        }
    }

    /// Proposes the holder's command, even if the lock is lost: the node must reject it then.
    package func propose(_ command: Machine.Command, completion: @escaping (Result<Machine.Output, RaftError>) -> Void)
    {
        actor.propose(command, at: process, completion: completion) { [ticket, grant] raft, payload, reply in
            raft.propose(
                WatchedCommand(bytes: payload, command: command), holding: ticket, in: grant.term, writtenBytes: 0
            ) { reply($0.map(\.output)) }
        }
    }

    package func release() {
        actor.deliver(after: actor.delay()) { [process, ticket] in if !process.isDead { ticket.release() } }
    }
}

extension SimulatedActor {
    /// Asks a node for its write lock, once. A grant that comes too late is not released, so the lock must expire.
    package func acquireWriteLock(
        _ options: WriteLockOptions, completion: @escaping (Result<SimulatedWriteLock<Machine>, RaftError>) -> Void
    ) {
        var request: (process: SimulatedProcess, ticket: WriteLockTicket)?
        let granted = { [self] (result: Result<WriteLockTicket.Grant, RaftError>) in
            completion(
                result.map { grant in
                    guard let request else { preconditionFailure("only a request is granted") }
                    return SimulatedWriteLock(
                        actor: self, process: request.process, ticket: request.ticket, grant: grant)
                })
        }
        call(granted) { [world] raft, reply in
            guard let process = world.core.nodes.lazy.compactMap(\.process).first(where: { $0.raft === raft }) else {
                preconditionFailure("only a living process gets a request")
            }
            let arrival = process.driver.map { (term: $0.engine.term, round: $0.engine.readRound) }
            let checkedReply = Callback<Result<WriteLockTicket.Grant, RaftError>> { result in
                reply(result)
                guard case .success = result, let arrival else { return }
                // A history shows this only if a request reaches an idle leader that was deposed, which is rare.
                world.core.world.after(0) {
                    guard let engine = process.driver?.engine, engine.role == .leader, engine.term == arrival.term,
                        engine.confirmedRound <= arrival.round
                    else { return }
                    world.fail("P11", "\(process.node.id) grants its lock without a round that began after the request")
                }
            }
            request = (process, raft.requestWriteLock(options) { checkedReply($0) })
        }
    }
}
