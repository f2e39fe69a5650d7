import RaftCore
import RaftPlatform

/// A queue with a thread of its own, whose jobs may block.
struct WorkerQueue: SerialQueue {
    private let worker: WorkerThread

    init(_ worker: WorkerThread) { self.worker = worker }

    func schedule(_ job: any Job) {
        worker.schedule { job.run() }
    }

    func stop() { worker.stop() }
}
