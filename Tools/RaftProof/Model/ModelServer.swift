import RaftCore
import RaftMembership

/// A write in progress, with the disk contents after it. Writes become durable in order, but their completions may
/// arrive in any order (rule L11).
struct ModelWrite: Sendable {
    var id: WriteID
    var hardState: HardState
    var log: LogHandle
    var base: ModelBase?
    /// Whether the write is on disk while the engine does not know it yet.
    var isDurable = false
}

/// Facts about a node that the properties need and that survive crashes. The engine does not see them.
struct ModelGhost: Sendable {
    struct Commit: Sendable {
        var term: Term
        var log: LogHandle
    }

    /// The terms in which this node has led, as a bit set.
    var ledTerms: UInt64 = 0
    /// The longest log that the node knew to be committed, for each term in which it learned of one.
    var commits: [Commit] = []
    /// The last vote for another node that was sent.
    var granted: (term: Term, candidate: Int)?
    /// Reads in progress, each with the index that it must see.
    var reads: [(id: UInt64, sees: LogIndex)] = []
    /// Whether the node has had a follower read, so that messages may contain its start counter.
    var hasFollowerReads = false
    /// Whether the disk lost a durable entry.
    var isAmnesiac = false
    /// The nodes that it suspected of data loss as the leader of its term, as a bit set, and its commit index at that
    /// time.
    var suspects: UInt8 = 0
    var committedAtSuspicion = LogIndex.zero

    var committed: LogHandle { commits.last?.log ?? .empty }
}

/// One node at one moment: its engine, its disk, and the work in progress between them. Immutable: each step creates
/// a new one.
final class ModelServer: Sendable {
    let slot: Int
    let engine: RaftEngine
    /// The hard state on disk.
    let hard: HardState
    let disk: LogHandle
    let base: ModelBase?
    /// The engine's log: the log on disk plus all writes in progress. Both include compacted entries.
    let memory: LogHandle
    /// Writes in progress, oldest first.
    let writes: [ModelWrite]
    let errands: ModelErrands
    let ghost: ModelGhost

    init(
        slot: Int, engine: RaftEngine, hard: HardState, disk: LogHandle, base: ModelBase?, memory: LogHandle,
        writes: [ModelWrite], errands: ModelErrands, ghost: ModelGhost
    ) {
        self.slot = slot
        self.engine = engine
        self.hard = hard
        self.disk = disk
        self.base = base
        self.memory = memory
        self.writes = writes
        self.errands = errands
        self.ghost = ghost
    }

    /// Returns one fingerprint for each renaming. The start counter is left out while no message contains it.
    func fingerprints(_ renaming: Renaming, _ logs: LogTree) -> [UInt64] {
        let identity = engine.identity
        var hasher = StableHasher(seed: identity.content)
        var names: [Int?] = [slot]
        for name in identity.names { names.append(name.map(ModelRoot.slot(of:))) }
        func feed(_ hard: HardState, log: LogHandle, base: ModelBase?) {
            hasher.combine(hard.term.rawValue)
            hasher.combine(hard.commitHint.rawValue)
            hasher.combine(hard.largestPromise)
            hasher.combine(hard.provenThrough.rawValue)
            hasher.combine(logs.fingerprint(of: log))
            base?.feed(&hasher, logs)
            names.append(hard.votedFor.map(ModelRoot.slot(of:)))
        }
        feed(hard, log: disk, base: base)
        errands.feed(&hasher, logs)
        hasher.combine(logs.fingerprint(of: memory))
        hasher.combine(writes.count)
        for write in writes {
            hasher.combine(write.isDurable)
            if !write.isDurable { feed(write.hardState, log: write.log, base: write.base) }
        }
        hasher.combine(ghost.ledTerms)
        hasher.combine(ghost.commits.count)
        for commit in ghost.commits {
            hasher.combine(commit.term.rawValue)
            hasher.combine(logs.fingerprint(of: commit.log))
        }
        hasher.combine(ghost.granted?.term.rawValue ?? 0)
        names.append(ghost.granted?.candidate)
        hasher.combine(ghost.reads.count)
        for read in ghost.reads {
            hasher.combine(read.id)
            hasher.combine(read.sees.rawValue)
        }
        hasher.combine(ghost.hasFollowerReads ? engine.hard.startCounter : 0)
        hasher.combine(ghost.isAmnesiac)
        hasher.combine(ghost.committedAtSuspicion.rawValue)
        var slots = identity.slots
        if ghost.suspects != 0 {
            for slot in slots.indices where ghost.suspects & 1 << slot != 0 { slots[slot] &+= 1 }
        }
        return renaming.fingerprints(content: hasher.value, names: names, slots: slots)
    }

    func describe(_ logs: LogTree) -> String {
        var text = "\(engine.role) in term \(engine.term), log [\(logs.describe(memory))]"
        if disk != memory { text += ", on disk [\(logs.describe(disk))]" }
        if let base { text += ", snapshot to \(base.index), cut to \(base.purged)" }
        text += ", commit \(engine.commitIndex)"
        if !writes.isEmpty { text += ", \(writes.count) writes in progress" }
        return text
    }
}
