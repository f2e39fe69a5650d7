import RaftCore
import RaftTesting

/// The clock, random source and queues of one simulated process.
struct SimulatedEnvironment: RuntimeEnvironment {
    let process: SimulatedProcess
    let serialQueue: SimulatedQueue
    let callerPool: (any CallerPool)?

    init(process: SimulatedProcess) {
        self.process = process
        serialQueue = SimulatedQueue(process: process, purpose: nil)
        callerPool = SimulatedPool(process: process, jobs: SimulatedQueue(process: process, purpose: .machine))
    }

    func now() -> Instant { process.node.clock.time(at: process.cluster.world.now) }
    func random() -> UInt64 { process.random.next() }
    var driverQueue: any TimedQueue { serialQueue }

    func makeQueue(for purpose: QueuePurpose) -> any SerialQueue {
        guard purpose == .storage else { return SimulatedQueue(process: process, purpose: purpose) }
        let storageQueue = SimulatedStorageQueue(process: process, driverQueue: serialQueue)
        process.storageQueue = storageQueue
        return storageQueue
    }
}

/// The threads of a process's tasks. They run the state machine too, so they have its delays and hang with it.
private struct SimulatedPool: CallerPool {
    let process: SimulatedProcess
    let jobs: SimulatedQueue

    var hasLargeStacks: Bool { true }
    var runsCurrentTask: Bool {
        !process.isDead && !process.node.hungQueues.contains(.machine) && process.machineRandom.chance(500)
    }

    func schedule(_ job: any Job) { jobs.schedule(job) }
    func runOutsideTask(_ work: @escaping @Sendable () -> Void) { work() }
}

/// A queue whose jobs are events. Unchecked, because a simulation is confined to one thread.
final class SimulatedQueue: TimedQueue, @unchecked Sendable {
    private let process: SimulatedProcess
    private let purpose: QueuePurpose?
    private var last = Instant.origin
    /// The last job of the driver's queue. Its event retains it.
    private weak var wakeUp: SimulatedJob?

    init(process: SimulatedProcess, purpose: QueuePurpose?) {
        self.process = process
        self.purpose = purpose
    }

    func schedule(_ job: any Job) {
        guard process.passesBoundary() else { return }
        let world = process.cluster.world
        let node = process.node
        if let purpose, node.hungQueues.contains(purpose) {
            process.hungJobs.append((self, job))
            return
        }
        switch purpose {
        case nil:
            let wakeUp = SimulatedJob { job.run() }
            self.wakeUp = wakeUp
            world.insert(.job(process, wakeUp), at: world.now)
        case .machine:
            last = max(last, world.now + process.machineRandom.next(in: process.cluster.options.applyDelay))
            world.insert(.job(process, job), at: last)
        case .read:
            last = max(last, world.now + node.disk.databaseRandom.next(in: process.cluster.options.applyDelay))
            world.insert(.job(process, job), at: last)
        case .mark, .snapshot:
            last = max(last, world.now + node.disk.nextDelay())
            world.insert(.job(process, job), at: last)
        case .storage: preconditionFailure("storage has a `SimulatedStorageQueue`")
        }
    }

    func schedule(_ job: any Job, at instant: Instant) {
        guard process.passesBoundary() else { return }
        let generation = process.timers.set(job)
        if instant == .distantFuture { return }
        process.cluster.world.insert(
            .timer(process, job, generation: generation), at: process.node.clock.worldTime(of: instant))
    }

    /// Runs the driver now if it has mail, as its own thread would while another one blocks.
    func runDriverNow() { wakeUp?.run() }
}

/// A job that runs a closure at most once. Unchecked, because a simulation is confined to one thread.
final class SimulatedJob: Job, @unchecked Sendable {
    private var body: (() -> Void)?

    init(_ body: @escaping () -> Void) { self.body = body }

    func run() { body.take()?() }
}
