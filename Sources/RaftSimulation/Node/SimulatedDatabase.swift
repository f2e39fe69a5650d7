import RaftCore
import RaftMembership
import RaftTesting

/// The files of a state machine that keeps its state on disk. They survive the processes that use them.
struct SimulatedDatabase {
    /// The state after one commit.
    struct Commit {
        /// The last entry that the state machine had reached.
        var position = LogIndex.zero
        /// The workload's state machine; nil in a new database.
        var machine: (any StateMachine)?
        var records: [Int64: [UInt8]] = [:]
        /// The size of the history, if the run simulates disk space (rule D15).
        var historyBytes = 0
        /// Whether the state has diverged (rule H4).
        var isFlawed = false
        /// The part that is corrupt. Later commits keep it, until a snapshot is installed.
        var corruption: Corruption?
    }

    /// A corrupt part of the state, by the calls that find it (rule C18).
    enum Corruption {
        /// Rows that only reads and snapshots touch.
        case coldRows
        /// Rows that every command touches too.
        case hotRows
        /// A part that `open` verifies.
        case header
    }

    /// The last commit that was synced, and later ones.
    private var commits = [Commit()]
    /// Whether the records name another cluster, as if an operator had mixed up the files of two clusters.
    var isForeign = false

    /// The state that readers and the next process see.
    var committed: Commit { commits[commits.count - 1] }
    /// The state that a power cut leaves at least.
    var synced: Commit { commits[0] }

    mutating func append(_ commit: Commit) {
        // Each commit holds a copy of the state, so only the first and the last ones stay.
        if commits.count == 16 { commits.remove(at: 8) }
        commits.append(commit)
    }

    /// Sets the corrupt part of all commits, which share their pages.
    mutating func corrupt(_ part: Corruption?) {
        for position in commits.indices { commits[position].corruption = part }
    }

    mutating func sync() { commits = [committed] }

    /// Keeps a random prefix of the commits that were not synced. Returns whether one was lost.
    mutating func cutPower(using random: inout SeededRandom) -> Bool {
        let kept = random.chance(300) ? 0 : random.index(below: commits.count)
        let count = commits.count
        commits = [commits[kept]]
        return kept < count - 1
    }
}

/// The faults that the calls of a node's database have at present.
struct DatabaseFaults {
    enum Call: CaseIterable { case apply, commit, sync, install }

    /// The calls that find the disk full or the database locked, and the probability of that in thousandths.
    var blocked: [Call] = []
    var probability: UInt64 = 1000
    /// Whether no commit has space while the disk holds a snapshot with a body (rule S11).
    var isFilledByCopy = false
    /// The call that fails next with an I/O error.
    var failing: Call?
    /// The call before or after which the process is killed next.
    var fatal: Call?
}
