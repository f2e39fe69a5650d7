import RaftCore
import RaftPlatform

/// A queue with a thread of its own, whose jobs may block.
struct WorkerQueue: SerialQueue {
    private let worker: WorkerThread

    init(_ worker: WorkerThread) { self.worker = worker }

    func schedule(_ job: any Job) {
        worker.schedule { job.run() }
    }

    func pause(nanoseconds: UInt64) -> Bool {
        WorkerThread.sleep(nanoseconds: nanoseconds)
        return true
    }

    func park(nanoseconds: UInt64) -> Bool {
        worker.park(nanoseconds: nanoseconds)
        return true
    }

    func unpark() { worker.unpark() }

    func stop() { worker.stop() }
}
