import RaftCore
package import RaftMembership
import RaftMemory
import RaftTesting

/// A simulated node: its running process, and the state that survives restarts.
///
/// Unchecked, because a simulation is confined to one thread.
package final class SimulatedNode: @unchecked Sendable {
    /// The way in which the last process terminated, if the simulator did not end it.
    enum Fate: Equatable {
        case fine
        /// It refused to start or stopped itself, with this one-line reason.
        case stopped(String)
    }

    package let index: Int
    package private(set) var id: NodeID
    package let disk: SimulatedDisk
    /// The mark. It is kept apart from the data, so that it survives their loss (rule M10).
    let mark = MemoryMarkStore()
    var clock: SimulatedClock
    var random: SeededRandom
    package var process: SimulatedProcess?
    package var starts = 0
    var fate = Fate.fine
    var pausedUntil: Instant?
    /// Whether its host can open connections. It accepts those of others in any case.
    var canDial = true
    /// The queues whose jobs do not begin, because its disk or its state machine hangs.
    var hungQueues: [QueuePurpose] = []
    /// Corruption of its data that the node cannot know of, until it is repaired.
    var corruption: Corruption?
    /// The snapshot of its volume that was restored last.
    var restoredVolume: SimulatedDisk.Copy?
    /// Whether that rollback may still be detected, so that no quorum may depend on this node.
    var isRollbackPending = false
    /// The last committed entry at the time when its volume was restored together with others; nil if it never was.
    var missingAfterRestore: LogID?
    /// The first index that it appended as a leader that was partitioned.
    var strandedFrom: LogIndex?
    /// The number of further faults to cause while its log is being repaired.
    var troubles = 0
    /// The defect of the program that it runs; nil if the program has none.
    package var defect: MachineDefect?
    /// The number of the build with which its next process starts. A corrected program has another one.
    package var build: UInt32 = 1
    /// The executable of its last process.
    var lastExecutable: UInt32?
    /// The number of the library with which its next process starts, if the run simulates libraries (rule C17).
    var library = 0
    /// Whether it belongs to the quorum without faults in phase 2.
    var isInCore = false
    /// Counts its crashes in the state machine, over all runs (rule C12).
    var crashes = CrashCounter()
    /// The state after the previous step, for the properties.
    var seen = Observation()
    var leadingSince = Instant.origin
    /// The time since which it leads although a committed configuration leaves it out.
    var outsideSince: Instant?
    /// Whether the simulator holds the bodies of its snapshots, and not a user's own storage.
    var usesImages = true
    /// The time when its configuration last changed.
    var configuredAt = Instant.origin
    /// The time when it was last paused or its clock jumped.
    var disturbedAt = Instant.origin
    /// The initial data of a formed cluster, for a user's own storage.
    var formation: StorageBatch?
    /// The possible contents of its disk; nil before its first start.
    var wholes: AtomicWrites?
    /// Its promise to a leader, by its own clock. A restart does not cancel it.
    var promise = GivenPromise()
    /// The time, by its own clock, when each peer last received entries or a heartbeat from it.
    var lastDeliveries: [NodeID: Instant] = [:]
    /// The end of its log when it decided on its last vote.
    var endAtVote = LogIndex.zero
    /// The number of campaigns since it last knew a leader.
    var campaigns = 0
    /// The submission times of writes that are not durable yet, by its own clock, oldest first.
    var submissions: [Instant] = []
    /// The end of its durable log as a leader, and the time since which a quorum without it is known to have more.
    var outpaced: (term: Term, flushed: LogIndex, since: Instant)?
    /// The last entry that its state machine has applied or restored in this run.
    package var applied = LogIndex.zero
    /// Whether any of its state machines has ever applied or restored anything.
    var hasApplied = false
    /// The state that was last read from a snapshot and will soon replace the state machine's.
    var restored = LogIndex.zero
    /// The end of its log before the writes in progress, which may cut it.
    var held = LogIndex.zero
    /// The position of its state machine, including a restore in progress.
    package var reached: LogIndex { max(applied, restored) }
    /// The time when a message from each node last arrived here, by index.
    var heardFrom: [Instant]

    init(index: Int, disk: SimulatedDisk, clock: SimulatedClock, random: SeededRandom, nodes: Int) {
        self.index = index
        id = NodeID(UInt64(index + 1))
        self.disk = disk
        self.clock = clock
        self.random = random
        heardFrom = [Instant](repeating: .origin, count: nodes)
    }

    /// Takes an automatic id that this node has never had.
    package func drawID() { id = NodeID(id.rawValue + 1 << 32) }

    /// Schedules the jobs of the queues that have hung.
    package func resumeQueues() {
        hungQueues = []
        for (queue, job) in process?.hungJobs ?? [] {
            queue.schedule(job)
        }
        process?.hungJobs = []
    }

    /// Keeps a copy that an operator may restore later.
    func keepCopy() { disk.keepCopy(mark: mark.stored) }

    var term: Term { process?.driver?.engine.term ?? .zero }
    package var isUp: Bool { process != nil }
    /// Whether it runs and has not stopped itself.
    var isWorking: Bool { process?.driver.map { !$0.engine.hasFailed } ?? false }
    package var isLeader: Bool { process?.driver?.engine.role == .leader && isWorking }
    package var member: Member? { process?.driver?.engine.member ?? disk.image.hardState?.member }
}

extension NodeID {
    /// The index of the simulated node that has or had this id.
    var simulatedIndex: Int { Int(rawValue & 0xFFFF_FFFF) - 1 }
}

/// A defect of a program: its state machine fails at one command, until a corrected program is started.
package struct MachineDefect: Sendable {
    /// Whether the state machine crashes there, and does not throw an error.
    let isFatal: Bool
    /// The command at which it fails; nil for the next one.
    var command: [UInt8]?
    /// The number of crashes.
    var crashes = 0
    /// The index of the command; nil until the state machine has come to one.
    package var index: LogIndex?

    package init(isFatal: Bool, command: [UInt8]? = nil) {
        self.isFatal = isFatal
        self.command = command
    }
}

enum Corruption: String, Sendable {
    /// Entries cannot be read. They come back from a leader (rule D3).
    case rot
    case wiped, rolledBack
    // The mark is affected too, so the node cannot know of the loss.
    /// It is now a new node with a new incarnation and without a cluster.
    case emptied
}

/// A voter's promise to vote for no other node (rule R4).
struct GivenPromise {
    var until = Instant.origin
    var term = Term.zero
    /// The simulated time of the promise.
    var given = Instant.origin
    /// The process that gave it.
    var start = 0
}

/// The last observed state of a process.
struct Observation {
    var term = Term.zero
    var role = EngineRole.follower
    var votedFor: Member?
    var commitIndex = LogIndex.zero
    var last = LogID.zero
    var hasLeader = false
    var configuration = LogID.zero
    var campaign: UInt64 = 0
    var isRemoved = false
    var lastLeaderContact: Instant?
    var flushed = LogIndex.zero
    var isDiskFull = false
    var isHalted = false
    var transferTarget: Member?
    var base = LogID.zero
}
