package import RaftMembership
package import RaftTracing

extension Raft {
    public func acquireWriteLock(_ options: WriteLockOptions) async throws(RaftError) -> WriteLock<Machine> {
        try RaftError.checkCancellation()
        let (grants, continuation) = AsyncStream.makeStream(of: Result<WriteLockTicket.Grant, RaftError>.self)
        let ticket = requestWriteLock(options) { continuation.yield($0) }
        // The stream has no element if the task is cancelled.
        guard let grant = try await grants.first(where: { _ in true })?.get() else {
            ticket.release()
            throw RaftError(.cancelled, "the wait for the write lock was cancelled")
        }
        return WriteLock(ticket, availableBytes: grant.availableBytes, maximumCommandBytes: maximumCommandBytes) {
            [self] command, bytes in
            do throws(RaftError) {
                return .success(try await propose(command, holding: ticket, in: grant.term, writtenBytes: bytes))
            } catch {
                return .failure(error)
            }
        }
    }

    private func propose(
        _ command: Machine.Command, holding ticket: WriteLockTicket, in term: Term, writtenBytes: Int
    ) async throws(RaftError) -> Machine.Output {
        try await CancellableCall<Machine.Output>.run(ifCancelled: .cancelledAfterSending) { call in
            ticket.beginCommand()
            propose(command, holding: ticket, in: term, writtenBytes: writtenBytes, trace: callerTrace) {
                ticket.endCommand()
                call.complete(with: $0.map(\.output))
            }
        }
    }

    /// Callback variant of ``acquireWriteLock(_:)``. The callback must not block.
    package func requestWriteLock(
        _ options: WriteLockOptions, completion: @escaping WriteLockTicket.Completion
    ) -> WriteLockTicket {
        let mailbox = host.mailbox
        let ticket = WriteLockTicket(
            options, clock: host.environment.readClock, wake: { mailbox.post(.writeLock(.changed)) },
            completion: completion)
        mailbox.post(.writeLock(.requested(ticket)))
        return ticket
    }

    /// Grants the write lock to no further caller, because the node is about to stop (rule P11).
    /// - Parameter completion: Runs once the present holder has released or lost the lock. It must not block.
    package func closeWriteLock(completion: @escaping @Sendable () -> Void) {
        shutdownClock.beginStop()
        host.mailbox.post(.writeLock(.close(completion)))
    }

    /// Callback variant of ``WriteLock/propose(_:writtenBytes:)``. The callback must not block.
    package func propose(
        _ command: Machine.Command, holding ticket: WriteLockTicket, in term: Term, writtenBytes: Int,
        trace: TraceContext? = nil, completion: @escaping CallbackProposal<Machine.Output>.Completion
    ) {
        do throws(RaftError) {
            let (payload, traits) = try encode(command)
            let proposal = CallbackProposal(
                payload: payload, traits: traits, requiredTerm: term, trace: trace, completion: completion)
            let command = HolderCommand(payload: payload, traits: traits, writtenBytes: writtenBytes)
            host.mailbox.post(.writeLock(.proposed(ticket, command, proposal)))
        } catch {
            ticket.release()
            completion(.failure(error))
        }
    }
}
