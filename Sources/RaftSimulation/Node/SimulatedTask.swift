import RaftCore

/// A Swift task of a simulated process, so that the simulator runs the `async` API itself.
///
/// The task has this object as its executor, which makes an event of each step. So it runs on the simulation's thread,
/// and in an order that the seed decides, as long as it awaits no actor and no real clock.
///
/// Unchecked, because a simulation is confined to one thread.
final class SimulatedTask: TaskExecutor, @unchecked Sendable {
    private let process: SimulatedProcess
    /// The task, until it has returned.
    private var task: Task<Void, Never>?
    private var nextStep: UnownedJob?

    /// Whether the task has yet to start, or was resumed and has yet to continue.
    var isRunnable: Bool { nextStep != nil }
    var hasReturned: Bool { task == nil }

    init(in process: SimulatedProcess, _ body: @escaping @Sendable () async -> Void) {
        self.process = process
        task = Task.detached(executorPreference: self) {
            await body()
            self.task = nil
        }
    }

    func enqueue(_ job: consuming ExecutorJob) {
        precondition(nextStep == nil, "a simulated task has no child tasks")
        nextStep = UnownedJob(job)
        let world = process.cluster.world
        world.insert(.job(process, SimulatedJob { self.runStep() }), at: world.now)
    }

    private func runStep() { nextStep.take()?.runSynchronously(on: asUnownedTaskExecutor()) }

    func cancel() { task?.cancel() }

    /// Lets the task return now. Swift never frees one that stays suspended, and it would retain the whole run.
    func discard() {
        cancel()
        while isRunnable {
            runStep()
        }
    }
}
