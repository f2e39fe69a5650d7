import RaftCore
import RaftTesting

/// The clock, random source and queues of one simulated process.
struct SimulatedEnvironment: RuntimeEnvironment {
    let process: SimulatedProcess
    let serialQueue: SimulatedQueue

    init(process: SimulatedProcess) {
        self.process = process
        serialQueue = SimulatedQueue(process: process, purpose: nil)
    }

    func now() -> Instant { process.node.clock.time(at: process.cluster.world.now) }
    func random() -> UInt64 { process.random.next() }
    var driverQueue: any TimedQueue { serialQueue }

    func makeQueue(for purpose: QueuePurpose) -> any SerialQueue {
        let serialQueue = SimulatedQueue(process: process, purpose: purpose)
        if purpose == .storage { process.storageQueue = serialQueue }
        return serialQueue
    }
}

/// A queue whose jobs are events. Unchecked, because a simulation is confined to one thread.
final class SimulatedQueue: TimedQueue, @unchecked Sendable {
    private let process: SimulatedProcess
    private let purpose: QueuePurpose?
    private var last = Instant.origin
    /// Jobs that are scheduled and have not begun. On a storage's queue, these are the writes in progress.
    private(set) var waiting: [any Job] = []
    /// Whether a job has started and not completed. On a storage's queue, no waiting job can then have begun.
    private(set) var isRunningJob = false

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
        case nil: world.insert(.job(process, job), at: world.now)
        case .machine:
            last = max(last, world.now + process.machineRandom.next(in: process.cluster.options.applyDelay))
            world.insert(.job(process, job), at: last)
        case .read:
            last = max(last, world.now + node.disk.databaseRandom.next(in: process.cluster.options.applyDelay))
            world.insert(.job(process, job), at: last)
        case .mark, .snapshot:
            last = max(last, world.now + node.disk.nextDelay())
            world.insert(.job(process, job), at: last)
        case .storage:
            last = max(last, world.now + node.disk.nextDelay())
            if let until = node.disk.hangsUntil, until > last { last = until }
            waiting.append(job)
            world.insert(.job(process, Commit(serialQueue: self, job: job)), at: last)
        }
    }

    func schedule(_ job: any Job, at instant: Instant) {
        guard process.passesBoundary() else { return }
        let generation = process.timers.set(job)
        if instant == .distantFuture { return }
        process.cluster.world.insert(
            .timer(process, job, generation: generation), at: process.node.clock.worldTime(of: instant))
    }

    /// A job of a disk that may hang while it waits. Unchecked, because a simulation is confined to one thread.
    private final class Commit: Job, @unchecked Sendable {
        let serialQueue: SimulatedQueue
        let job: any Job

        init(serialQueue: SimulatedQueue, job: any Job) {
            self.serialQueue = serialQueue
            self.job = job
        }

        func run() {
            let world = serialQueue.process.cluster.world
            if let until = serialQueue.process.node.disk.hangsUntil, until > world.now {
                world.insert(.job(serialQueue.process, self), at: until)
                return
            }
            serialQueue.waiting.removeAll { $0 === job }
            serialQueue.isRunningJob = true
            job.run()
            serialQueue.isRunningJob = false
        }
    }
}
