package import RaftCore
import RaftMembership
import RaftTesting

/// One process of a simulated node, from its start to its end. Events that it scheduled end with it.
///
/// Unchecked, because a simulation is confined to one thread.
package final class SimulatedProcess: @unchecked Sendable {
    package let node: SimulatedNode
    package let number: Int
    let cluster: ClusterCore
    package private(set) var isDead = false
    /// Whether it handles received messages yet.
    var hasBegun = false
    /// The number of effects that remain before the process is killed; nil if no crash is planned.
    var boundariesLeft: Int?
    /// Whether entries have rotted since the process read its log, so that it does not know of the corruption.
    var rotsUnnoticed = false
    let timers = SimulatedTimers()
    var storage: SimulatedStorage?
    var storageQueue: SimulatedStorageQueue?
    /// The jobs that wait on the node's `hungQueues`, oldest first.
    var hungJobs: [(queue: SimulatedQueue, job: any Job)] = []
    package var driver: Driver?
    var receiver: (any TransportReceiver)?
    /// The identity that its transport shows to peers.
    package var identity: NodeIdentity?
    /// The nodes that its transport connects to.
    var peers: [NodeID] = []
    /// The namesakes that its transport has last reported.
    var namesakes: [Namesake] = []
    /// The public `Raft` object, for any state machine.
    var raft: (any SupervisedNode)?
    var watch: NodeWatch?
    package var supervisor: SimulatedSupervisor?
    /// The highest version of the state machine that its program knows.
    var knownVersion: Int
    /// The checksum of its executable.
    let executable: UInt32
    /// Whether a state on disk makes copies and syncs beside its commands, as the key-value store does. Otherwise it
    /// has readers and syncs at once, as SQLite does.
    let storeMakesCopies: Bool
    /// Whether its state on disk has changes that are not committed.
    var isInTransaction = false
    /// Opens a backup of its state on disk, for any state machine.
    var streamState: ((_ completion: @escaping @Sendable (Result<StreamedBackup, RaftError>) -> Void) -> Void)?
    /// The library of its state machine; nil unless the run simulates libraries (rule C17).
    let library: String?
    /// Whether a sync of its state has found the disk full or the database locked.
    var hasPostponedSync = false
    /// Whether a sync or a commit was made to fail in this process, so that it may stop itself (rule D2).
    var hasFailedSync = false
    var space = SpaceWatch()
    /// Whether its state machine has found corruption, and has installed no snapshot since (rule C18).
    var hasFoundCorruption = false
    /// Proposes an encoded command, for any state machine. The completion gets the error, if there is one.
    package var propose: (([UInt8], _ completion: @escaping @Sendable (RaftError?) -> Void) -> Void)?

    /// The random source of its environment.
    var random: SeededRandom
    /// The random source for the delays of its state machine.
    var machineRandom: SeededRandom

    init(
        node: SimulatedNode, number: Int, cluster: ClusterCore, random: SeededRandom, machineRandom: SeededRandom
    ) {
        self.node = node
        self.number = number
        self.cluster = cluster
        self.random = random
        self.machineRandom = machineRandom
        library = cluster.options.has(.library) ? "Library \(node.library)" : nil
        knownVersion = cluster.elapsed >= cluster.options.upgradeTime ?? .max ? 2 : 1
        let bundled = cluster.options.bundlesLibrary ? node.library : 0
        executable = node.build + UInt32(knownVersion - 1) << 12 + UInt32(bundled) << 13
        var choice = SeededRandom(seed: cluster.seed, of: .database, node.index)
        storeMakesCopies = choice.chance(500)
    }

    /// Whether a command has failed in its state machine.
    package var hasFailedCommand: Bool { watch?.failedAt != nil }

    /// The checks of the cluster's history; nil if the run may have several clusters.
    package var properties: SafetyProperties? {
        cluster.options.hasOneHistory && !cluster.world.isForked ? cluster.properties : nil
    }

    /// Returns whether the process is alive for its next effect. A crash that is planned for this moment happens
    /// here.
    func passesBoundary(mayKeepWrites: Bool = true) -> Bool {
        if isDead { return false }
        guard let left = boundariesLeft else { return true }
        boundariesLeft = left - 1
        guard left <= 0 else { return true }
        cluster.crash(node, mayKeepWrites: mayKeepWrites)
        return false
    }

    /// Kills the process. Its memory is lost.
    func die() {
        isDead = true
        // The process may continue for a moment, but what it does has no effect any more.
        node.crashes = node.crashes.copied()
        driver?.observer.probe = nil
        driver?.discard()
        driver = nil
        receiver = nil
        raft = nil
        propose = nil
        streamState = nil
        watch = nil
        supervisor = nil
        storage = nil
        storageQueue?.discard()
        storageQueue = nil
        hungJobs = []
    }
}

/// The timers of one process, by job. A later call for the same job replaces the earlier one.
final class SimulatedTimers {
    private var current: [(job: ObjectIdentifier, generation: UInt64)] = []
    private var last: UInt64 = 0

    func set(_ job: any Job) -> UInt64 {
        last += 1
        let id = ObjectIdentifier(job)
        if let at = current.firstIndex(where: { $0.job == id }) {
            current[at].generation = last
        } else {
            current.append((id, last))
        }
        return last
    }

    func isCurrent(_ job: any Job, _ generation: UInt64) -> Bool {
        let id = ObjectIdentifier(job)
        guard let at = current.firstIndex(where: { $0.job == id }), current[at].generation == generation else {
            return false
        }
        current.remove(at: at)
        return true
    }
}
