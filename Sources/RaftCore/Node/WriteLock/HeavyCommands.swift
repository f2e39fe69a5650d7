import RaftMembership

extension CommandTraits {
    /// Whether the command has the larger budget. A command that a trial has measured declares no growth.
    var isEnlarged: Bool { needsWriteLock && maximumGrowth > 0 }
    /// Whether the command is the result of a trial.
    var isPrepared: Bool { needsWriteLock && !isEnlarged }
}

extension HeavyCommandStateMachine {
    /// Returns an encoded command with the larger budget; nil if it gets none.
    fileprivate func enlargingBudget(ofEncoded payload: [UInt8]) -> [UInt8]? {
        guard let command = try? payload.withUnsafeBytes(Self.decodeCommand) else { return nil }
        return Self.enlargingBudget(of: command).flatMap { try? Self.payload(of: $0) }
    }

    /// Prepares an encoded command, and returns the encoded result.
    package func prepare(
        encoded payload: [UInt8], availableBytes: Int
    ) throws(RaftError) -> (payload: [UInt8], writtenBytes: Int) {
        let prepared: (command: Command, writtenBytes: Int)
        do {
            prepared = try prepare(heavy: payload.withUnsafeBytes(Self.decodeCommand), availableBytes: availableBytes)
        } catch let error as StorageError where error.code == .corrupt {
            throw RaftError(refusal: error)
        } catch {
            throw RaftError(.refused, "the leader cannot prepare the heavy command: \(error)", outcome: .rejected)
        }
        guard Self.traits(of: prepared.command).isPrepared else {
            let message = "`prepare(heavy:)` of \(Self.name) must return a command with `needsWriteLock` and no growth"
            throw RaftError(.refused, message, outcome: .rejected)
        }
        return (try Self.payload(of: prepared.command), prepared.writtenBytes)
    }
}

/// A committed command that has exceeded its budget, and whose caller still waits.
struct HeavyCommand: Sendable {
    typealias Completion = @Sendable (Result<HolderCommand, RaftError>) -> Void

    enum Caller: Sendable {
        /// A call on this node.
        case local(Proposal)
        /// A call on the member that has forwarded the command. That member repeats it to the next leader (rule W6).
        case member(ForwardedCall, IdempotencyKey?)
    }

    /// The time after a node's start for which it rejects the commands during whose trials it has died.
    ///
    /// It is limited, because the process may have been killed for another reason.
    static let rejectionMinutes: UInt64 = 5

    let caller: Caller
    /// The term of the command's entry. Only the leader of that term prepares it.
    let term: Term
    /// The command with the larger budget; nil if it gets none, or has exceeded that too.
    let enlarged: HolderCommand?
    /// Returns the read that prepares the command. With `rejectsCrashed`, it fails if this node has died in that trial.
    let makeRead:
        @Sendable (_ availableBytes: Int, _ rejectsCrashed: Bool, QueryCancellation, @escaping Completion) ->
            StateMachineRead

    var proposal: Proposal? { if case .local(let proposal) = caller { proposal } else { nil } }

    /// Returns whether both are attempts at the same command of a client.
    func isRetry(of other: HeavyCommand) -> Bool {
        switch (proposal?.session, other.proposal?.session) {
        case (.call(let own), .call(let other)): own.session == other.session && own.serial == other.serial
        case (.key(let own), .key(let other)): own == other
        default: false
        }
    }
}

extension Applier {
    /// Passes a command that has exceeded its budget to the driver, without recording a result for its serial or key.
    /// - Returns: false if the refusal is final, because the command cannot be prepared or was already.
    func escalate(_ position: Int, of batch: EntryBatch, _ proposal: Proposal?, of call: CommandInSession?) -> Bool {
        let payload = batch.withPayload(at: position) { [UInt8]($0) }
        guard release.hasHeavyCommands, let traits = try? release.traits(of: payload, atMost: .max), !traits.isPrepared
        else { return false }
        let caller: HeavyCommand.Caller? =
            switch call {
            case .member(let call): .member(call, nil)
            case .keyed(let keyed, _, let call?): .member(call, keyed.key)
            default: proposal.map { .local($0) }
            }
        guard let caller else { return true }
        let (release, limit) = (release, options.maximumCommandBytes)
        let enlarged = traits.isEnlarged ? nil : enlargingBudget(of: payload)
        let heavy = HeavyCommand(caller: caller, term: batch.term(at: position), enlarged: enlarged) {
            [crashes] bytes, rejectsCrashed, cancellation, completion in
            CallbackRead<Machine>(completion: { result in
                func prepare() throws(RaftError) -> HolderCommand {
                    guard let machine = try result.get().stored as? any HeavyCommandStateMachine else {
                        throw RaftError(refusal: CommandRefused.heavy)
                    }
                    let fingerprint = payload.withUnsafeBytes(release.fingerprint)
                    if rejectsCrashed, crashes.crashedTrials.contains(fingerprint) { throw .trialCrashed }
                    crashes.beginTrial(of: fingerprint)
                    defer { crashes.endTrial(of: fingerprint) }
                    let prepared = try machine.prepare(encoded: payload, availableBytes: bytes)
                    crashes.forgetCrashedTrial(of: fingerprint)
                    return HolderCommand(
                        payload: prepared.payload, traits: try release.traits(of: prepared.payload, atMost: limit),
                        writtenBytes: prepared.writtenBytes)
                }
                completion(cancellation.run { Result(catching: prepare) })
            })
        }
        afterCommit { [report] in report(.writeLock(.heavy(heavy))) }
        return true
    }

    private func enlargingBudget(of payload: [UInt8]) -> HolderCommand? {
        guard let enlarged = (machine.stored as? any HeavyCommandStateMachine)?.enlargingBudget(ofEncoded: payload),
            let traits = try? release.traits(of: enlarged, atMost: options.maximumCommandBytes), traits.isEnlarged
        else { return nil }
        // As for any command that is not measured, the worst case counts twice: for a log, and for the state (D15).
        let bytes = 2 * (enlarged.count + min(traits.maximumGrowth, 1 << 40))
        return HolderCommand(payload: enlarged, traits: traits, writtenBytes: bytes)
    }
}

extension RaftError {
    static let trialCrashed = RaftError(
        .refused,
        "the leader crashed or was killed during the trial of the same heavy command: check its log, and retry in "
            + "\(HeavyCommand.rejectionMinutes) minutes if there was another cause", outcome: .rejected)
}
