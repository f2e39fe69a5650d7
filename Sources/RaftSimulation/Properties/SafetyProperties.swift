import RaftCore
package import RaftMembership

/// The properties that must hold at every moment of every run: those of figure 3 of the paper, and the rules. The
/// checks see all nodes and disks at once and do not rely on the code under test.
package final class SafetyProperties {
    /// An entry that was written somewhere, and the term of the one before.
    struct Known {
        var entry: EntryBatch
        var previousTerm: Term
    }

    let world: World
    let nodes: [SimulatedNode]
    let options: ClusterOptions
    /// The options of every node, with times in nanoseconds.
    let engineOptions: EngineOptions
    var leaders: [Term: Leadership] = [:]
    var grants: [Term: [Member: Member]] = [:]
    var known: [LogID: Known] = [:]
    /// The end of the candidate's log in each campaign.
    var campaigns: [Campaign: LogID] = [:]
    /// The snapshot in transfer to each peer.
    var offers: [Member: Offer] = [:]
    /// Checksums of snapshots, by position.
    var contents: [LogID: UInt32] = [:]
    /// The nodes that the leader of each term has asked to take over.
    var leaderTransfers: [Term: Set<Member>] = [:]
    /// The peers, by their leader's term, whose last report was that their disks are full.
    var fullMembers: [Term: Set<Member>] = [:]
    var clusters: [ClusterID] = []
    /// Every configuration that was ever in a log, by index.
    var configurations: [LoggedMembership] = []
    /// All committed entries, one by one from index 1.
    private(set) var committed: [EntryBatch] = []
    /// The size of the largest snapshot so far, in bytes.
    var largestSnapshot = 0
    private(set) var committedTerms = TermRuns()
    /// The term of the leader that first committed each index. Only leaders of later terms must have the entry
    /// (§5.4).
    private var leadersTerms = TermRuns()
    /// The last entry that a client knows to be committed. It was committed before the client could know.
    var highestAcknowledged = LogIndex.zero
    private(set) var leaderChanges = 0
    /// The highest term that was ever led.
    private(set) var highestLedTerm = Term.zero
    /// The time when each index was committed.
    private(set) var committedAt: [Instant] = []
    /// The time until which the latest fault may last.
    var faultsLastUntil = Instant.origin
    /// The time when the autopilot has last removed each node.
    var removedAt: [NodeID: Instant] = [:]
    var sessions = SessionOracle()
    var heavyWrites = HeavyWriteOracle()
    var divergence = DivergenceOracle()
    var times = TimeOracle()
    var randomKeys = RandomKeyOracle()
    private(set) var libraries = LibraryOracle()
    /// The outputs of session commands, by index.
    var outputs: [LogIndex: [UInt8]] = [:]

    struct Leadership {
        var member: Member
        /// The process that won the election. A later process must win another one.
        var start: Int
    }

    struct Offer {
        var leader: Member
        var term: Term
        var last: LogIndex
        /// The time when the peer's last answer of that term arrived.
        var heard = Instant.origin
    }

    init(world: World, nodes: [SimulatedNode], options: ClusterOptions) {
        self.world = world
        self.nodes = nodes
        self.options = options
        engineOptions = EngineOptions(options.raft)
    }

    package var lastCommitted: LogIndex { LogIndex(UInt64(committed.count)) }

    func assumeCommitted(_ entry: EntryBatch) {
        recordConfigurations(in: entry)
        recordCommittedEntry(entry, in: entry.term(at: 0))
        known[entry.id(at: 0)] = Known(entry: entry, previousTerm: .zero)
    }

    func recordCommittedEntry(_ entry: EntryBatch, in term: Term) {
        committed.append(entry)
        checkMinimum(before: entry)
        if let step = libraries.record(entry) { world.coverage.add(step) }
        committedAt.append(world.now)
        committedTerms.append(entry.id(at: 0))
        leadersTerms.append(LogID(term: max(term, leadersTerms.last.term), index: entry.firstIndex))
    }

    /// Returns the last entry that was committed before `term`.
    func lastCommitted(before term: Term) -> LogIndex {
        guard term > .zero else { return .zero }
        return leadersTerms.lastIndex(withTermAtMost: Term(term.rawValue - 1))
    }

    func fail(_ property: String, _ what: String) { world.fail(property, what) }

    /// Returns the first index up to `last` at which `terms` differs from the committed terms, or nil if they agree.
    /// Terms never fall from one entry to the next, so runs are equal if their ends are.
    func firstDifference(from first: LogIndex, through last: LogIndex, in terms: TermRuns) -> LogIndex? {
        let last = min(last, lastCommitted)
        // Entries covered by a snapshot are compared at its end.
        var index = max(first, terms.base.index)
        while index <= last, let term = committedTerms.term(at: index) {
            let end = min(last, committedTerms.lastIndex(withTermAtMost: term))
            guard terms.term(at: index) == term else { return index }
            if terms.term(at: end) != term {
                while terms.term(at: index) == term { index = index.next }
                return index
            }
            index = end.next
        }
        return nil
    }

    func committedEntry(at index: LogIndex) -> EntryBatch? {
        index > .zero && index <= lastCommitted ? committed[Int(index.rawValue) - 1] : nil
    }

    func recordLeadership(_ leadership: Leadership, term: Term) {
        leaders[term] = leadership
        leaderChanges += 1
        highestLedTerm = max(highestLedTerm, term)
        world.coverage.add(.leaderChanged)
    }
}
