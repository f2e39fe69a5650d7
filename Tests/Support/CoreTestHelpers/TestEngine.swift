@testable import RaftCore
import RaftMembership
import RaftMemory

/// An engine whose inputs come from the test. Writes are under way until the test calls `persist`.
struct TestEngine {
    var engine: RaftEngine
    /// The policy that a driver would run beside the engine.
    var succession: SuccessionPolicy
    var now = Instant(nanoseconds: 1_000_000_000)
    /// The writes under way, in order.
    var writes: [(batch: StorageBatch, id: WriteID)] = []
    /// The disk. Copies of the engine share it.
    let disk: MemoryStorage
    /// Whether storage returns entries at once when the engine reads them.
    var answersReads = true
    static let cluster = ClusterID(high: 7, low: 7)

    static func member(_ id: UInt64) -> Member { Member(id: NodeID(id), incarnation: Incarnation(100 + id)) }

    static func membership(
        _ voters: [UInt64], old: [UInt64]? = nil, learners: [UInt64] = []
    ) -> Membership {
        let ids = Set(voters + (old ?? []) + learners).sorted()
        let records = ids.map { Membership.Record(member: member($0), addresses: ["memory:\($0)"]) }
        guard
            let membership = try? Membership(
                members: records, voters: voters.map { NodeID($0) }, outgoingVoters: old.map { $0.map { NodeID($0) } })
        else { preconditionFailure("the configuration of a test is invalid") }
        return membership
    }

    static let three = membership([1, 2, 3])
    static let five = membership([1, 2, 3, 4, 5])

    /// Returns a log with these configurations in term 1, then commands of these terms.
    static func log(_ terms: [Term], _ configurations: [Membership] = [three]) -> EntryBatch {
        var builder = EntryBatchBuilder(firstIndex: 1)
        for membership in configurations { append(membership, term: 1, to: &builder) }
        for term in terms { append(term, to: &builder) }
        return builder.finish()
    }

    static func append(_ membership: Membership, term: Term, to builder: inout EntryBatchBuilder) {
        let payload = ConfigurationPayload(cluster: cluster, membership: membership)
        builder.append(.configuration, term: term, payload: MembershipCodec.encode(payload))
    }

    /// Appends a command whose payload depends only on its index and term.
    static func append(_ term: Term, to builder: inout EntryBatchBuilder) {
        builder.append(
            .command, term: term,
            payload: [UInt8(truncatingIfNeeded: builder.nextIndex.rawValue), UInt8(truncatingIfNeeded: term.rawValue)])
    }

    /// Starts node `id` with a log on its disk: the configurations, then commands of `terms`. Unless `term` is given,
    /// the node is in the term of the last entry.
    init(
        _ id: UInt64 = 1, log terms: [Term] = [], _ configurations: Membership..., term: Term? = nil,
        votedFor: UInt64? = nil, commit: LogIndex = .zero, promise: UInt64 = 0, seed: UInt64 = 1,
        versions: Versions = .first, options: RaftOptions = RaftOptions()
    ) throws {
        let log = Self.log(terms, configurations.isEmpty ? [Self.three] : configurations)
        let hard = HardState(
            cluster: Self.cluster, member: Self.member(id), term: term ?? terms.last ?? 1,
            votedFor: votedFor.map(Self.member), commitHint: commit, largestPromise: promise)
        let disk = MemoryStorage()
        try disk.commit([StorageBatch(entries: log, hardState: hard)])
        try self.init(disk: disk, seed: seed, versions: versions, options: options)
    }

    /// Starts a node without a cluster.
    init(pristine id: UInt64, seed: UInt64 = 1, versions: Versions = .first) throws {
        let disk = MemoryStorage()
        try disk.commit([StorageBatch(hardState: HardState(member: Self.member(id)))])
        try self.init(disk: disk, seed: seed, versions: versions)
    }

    /// Starts a node with the contents of `disk`, which include a hard state.
    /// - Parameter recovered: The result of the recovery, if it differs from the contents of the disk.
    init(
        disk: MemoryStorage, recovered: RecoveredLog? = nil, seed: UInt64 = 1, versions: Versions = .first,
        options: RaftOptions = RaftOptions()
    ) throws {
        self.disk = disk
        let recovered = try recovered ?? disk.recover()
        guard var hardState = recovered.hardState else { preconditionFailure("the disk of a test has no hard state") }
        hardState.startCounter += 1
        try disk.commit([StorageBatch(hardState: hardState)])
        var arguments = EngineArguments(
            options: EngineOptions(options), hardState: hardState, recovered: recovered, seed: seed)
        arguments.versions = versions
        engine = RaftEngine(arguments)
        succession = SuccessionPolicy(engine.options)
        step(.started)
    }

    /// The conditions of admission that the engine knows.
    var conditions: Admission.Conditions {
        var engine = engine
        return Admission.Conditions(&engine)
    }

    /// The hard state on the disk.
    var durableState: HardState? { (try? disk.recover())?.hardState }

    /// Returns the entries in this range from storage. It may return fewer.
    func stored(from first: LogIndex, through last: LogIndex) -> EntryBatch {
        (try? disk.entries(in: first..<last.next, maxBytes: .max)) ?? .empty
    }

    // MARK: Inputs

    @discardableResult
    mutating func step(_ input: Input) -> Effects {
        engine.step(input, at: now)
        return drainEffects()
    }

    @discardableResult
    mutating func updateCondition(_ change: (inout NodeCondition) -> Void) -> Effects {
        var condition = engine.condition
        change(&condition)
        return step(.conditionChanged(condition))
    }

    /// Proposes commands, and returns how many were accepted, why the others were not, and the effects.
    @discardableResult
    mutating func propose(_ commands: [[UInt8]]) -> (count: Int, rejection: Admission.Reason?, effects: Effects) {
        let (count, refusal) = Admission.propose(commands, to: &engine, at: now)
        return (count, refusal, drainEffects())
    }

    /// Appends a command whose caller waits on a peer.
    mutating func appendForwarded(by peer: UInt64) {
        step(.proposed([EntryDraft(.command, payload: [7])], origin: Self.member(peer)))
    }

    private mutating func drainEffects() -> Effects {
        engine.checkInvariants()
        var effects = engine.drainEffects()
        for (batch, id) in zip(effects.writes, effects.writeIDs) { writes.append((batch, id)) }
        for order in effects.orders {
            guard case .readEntries(let first, let last, let peer, let attempt) = order, answersReads else { continue }
            effects += step(.entriesRead(stored(from: first, through: last), for: peer, attempt: attempt))
        }
        return effects
    }

    @discardableResult
    mutating func receive(_ message: Message, from sender: UInt64 = 2) -> Effects {
        step(.received(Envelope(from: Self.member(sender), to: engine.member, message: message)))
    }

    /// Finishes the first `count` writes.
    @discardableResult
    mutating func persist(_ count: Int = .max) -> Effects {
        var effects = Effects()
        for write in writes.prefix(count) {
            try? disk.commit([write.batch])
            writes.removeFirst()
            effects += step(.persisted(write.id))
        }
        return effects
    }

    /// Finishes only the write at `position`.
    @discardableResult
    mutating func persist(at position: Int) -> Effects {
        step(.persisted(writes.remove(at: position).id))
    }

    /// Fences the node.
    @discardableResult
    mutating func stopItself() -> Effects {
        engine.fail(because: "a test")
        return engine.drainEffects()
    }

    mutating func pass(milliseconds: UInt64) { now = now + milliseconds * 1_000_000 }

    /// Lets time pass until the next deadline.
    @discardableResult
    mutating func deadline() -> Effects {
        now = max(now, engine.nextDeadline)
        if engine.role == .leader {
            let conditions = Admission.Conditions(&engine)
            let notice = Admission.notice(conditions, isOwnDiskFull: engine.logSpace.isFull, renewsWhileLow: false)
            engine.step(.admissionChanged(notice), at: now)
        }
        return step(.deadlineReached)
    }

    // MARK: Ways to a role

    /// Makes the node leader with votes of `voters`, and finishes all writes, including the no-op.
    @discardableResult
    mutating func lead(with voters: [UInt64] = [2]) -> Effects {
        campaign(with: voters)
        persist()
        let term = engine.term
        var effects = Effects()
        for voter in voters where engine.role == .candidate {
            effects += receive(.voteReply(vote(term: term, from: voter)), from: voter)
        }
        persist()
        return effects
    }

    /// Makes the node a candidate that is writing its own vote.
    @discardableResult
    mutating func campaign(with voters: [UInt64] = [2]) -> Effects {
        var effects = Effects()
        for _ in 0..<20 where engine.role == .follower { effects = deadline() }
        for voter in voters where engine.role == .preCandidate {
            effects += receive(
                .voteReply(
                    VoteReply(
                        term: engine.term, askedTerm: engine.term.next, round: currentRound, isPreVote: true,
                        isGranted: true)),
                from: voter)
        }
        return effects
    }

    func vote(term: Term, from voter: UInt64, round: UInt64? = nil) -> VoteReply {
        VoteReply(term: term, askedTerm: term, round: round ?? currentRound, isPreVote: false, isGranted: true)
    }

    var currentRound: UInt64 { engine.election.campaign }

    /// Returns an append request of the leader of `term`.
    func append(
        _ term: Term, after previous: LogID, _ terms: [Term] = [], commit: LogIndex = .zero, attempt: UInt32 = 1,
        sequence: UInt64 = 1
    ) -> Message {
        var builder = EntryBatchBuilder(firstIndex: previous.index.next)
        for entry in terms { Self.append(entry, to: &builder) }
        return .appendEntries(
            AppendEntries(
                term: term, attempt: attempt, sequence: sequence, previous: previous, leaderCommit: commit,
                entries: builder.finish()))
    }

    /// Returns a vote request of a candidate of `term`.
    func voteRequest(_ term: Term, isPreVote: Bool = false, transferredFrom: Term = .zero) -> Message {
        .voteRequest(
            VoteRequest(
                term: term, round: 1, isPreVote: isPreVote, last: Self.id(9, 9), transferredFrom: transferredFrom))
    }

    func heartbeat(
        _ term: Term, at previous: LogID = .zero, commit: LogIndex = .zero, attempt: UInt32 = 1, round: UInt64 = 1
    ) -> Message {
        .heartbeat(Heartbeat(term: term, attempt: attempt, previous: previous, leaderCommit: commit, round: round))
    }

    /// Returns an acknowledgement of `peer` for the current attempt.
    func matched(_ index: LogIndex, by peer: UInt64, sequence: UInt64? = nil) -> Message {
        let progress = progress(of: peer)
        return .appendReply(
            AppendReply(
                term: engine.term, attempt: progress.attempt, sequence: sequence ?? progress.sequence,
                outcome: .matched(index)))
    }

    func conflict(_ hint: LogID, by peer: UInt64) -> Message {
        let progress = progress(of: peer)
        return .appendReply(
            AppendReply(
                term: engine.term, attempt: progress.attempt, sequence: progress.sequence,
                outcome: .conflict(hint: hint)))
    }

    func progress(of peer: UInt64) -> Progress {
        engine.progress[Int(engine.membership.slot(of: NodeID(peer)) ?? 0)]
    }

    static func id(_ index: LogIndex, _ term: Term) -> LogID { LogID(term: term, index: index) }
}
