import RaftCore

/// The queue on which the storage of one process blocks.
///
/// A commit is two events. In the first, the writer takes the writes that wait. In the second, after the disk's delay,
/// they become durable, and the writer reports them. The driver runs between the two, so that later writes arrive
/// during a commit, and must wait for the next one (rule D1).
///
/// Unchecked, because a simulation is confined to one thread.
final class SimulatedStorageQueue: SerialQueue, @unchecked Sendable {
    private let process: SimulatedProcess
    private let driverQueue: SimulatedQueue
    /// The jobs in order, each with the time at which the disk has served it, unless it is the writer's. The first one
    /// is in progress.
    private var jobs: [(job: any Job, due: Instant)] = []
    /// The commit between its two events.
    private var commit: (writer: StorageWriter, work: StorageWriter.Work)?
    /// Whether the code of a job runs at this moment.
    private(set) var isRunningJob = false

    private var world: World { process.cluster.world }
    private var disk: SimulatedDisk { process.node.disk }

    var isIdle: Bool { jobs.isEmpty }
    /// Whether the writer has taken work that is not durable yet.
    private var isCommitting: Bool { commit != nil }

    init(process: SimulatedProcess, driverQueue: SimulatedQueue) {
        self.process = process
        self.driverQueue = driverQueue
    }

    func schedule(_ job: any Job) {
        guard process.passesBoundary() else { return }
        jobs.append((job, world.now + disk.nextDelay()))
        guard jobs.count == 1 else { return }
        world.insert(.job(process, SimulatedJob { self.beginJob() }), at: world.now)
    }

    private func beginJob() {
        guard let (job, due) = jobs.first else { return }
        guard let writer = job as? StorageWriter else { return completeJob(at: due) }
        guard let work = writer.takeWork() else {
            jobs.removeFirst()
            return beginJob()
        }
        commit = (writer, work)
        completeJob(at: world.now + disk.nextDelay())
    }

    private func completeJob(at instant: Instant) {
        world.insert(.job(process, SimulatedJob { self.completeJob() }), at: instant)
    }

    private func completeJob() {
        if let until = disk.hangsUntil, until > world.now { return completeJob(at: until) }
        guard !process.node.hungQueues.contains(.storage) else {
            return process.hungJobs.append((driverQueue, SimulatedJob { self.completeJob(at: self.world.now) }))
        }
        // The writer stays first, until it finds no more work.
        let isWriter = isCommitting
        isRunningJob = true
        runFirstJob()
        isRunningJob = false
        guard !process.isDead else { return }
        if !isWriter {
            jobs.removeFirst()
        }
        beginJob()
    }

    /// Runs the rest of the job that is in progress. A crash calls this too, because the disk may still complete it.
    func runFirstJob() {
        guard let (writer, work) = commit.take() else {
            jobs.first?.job.run()
            return
        }
        writer.perform(work)
    }

    /// Lets the driver handle its mail just before a commit is durable, so that a report which comes too early shows.
    func willCommit() {
        guard isRunningJob, !process.isDead else { return }
        driverQueue.runDriverNow()
    }

    /// Releases the jobs of a dead process, which retain this queue.
    func discard() {
        jobs = []
        commit = nil
    }
}
