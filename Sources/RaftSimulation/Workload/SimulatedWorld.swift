public import RaftCore
import RaftMembership
import RaftTesting

/// A workload's view of its run: the true time, the commands that nodes apply, and actors that call the cluster.
///
/// ``Workload/start(in:)`` gets it. Everything here, also each callback, runs on the one thread of the simulation.
public final class SimulatedWorld<Machine: StateMachine> {
    let core: ClusterCore
    private(set) weak var cluster: SimulatedCluster<Machine>?
    private var actors = 0
    /// The commands that actors have proposed, apart from rejected ones, with the number of times (rule W1).
    var proposed: [[UInt8]: Int] = [:]
    private(set) var counts: [String: Int] = [:]

    init(_ cluster: SimulatedCluster<Machine>) {
        self.cluster = cluster
        core = cluster.core
    }

    /// The true time in simulated nanoseconds, as in a ``WorkloadRecord``.
    public var now: UInt64 { core.world.now.rawValue - 1_000_000_000 }

    /// The true time plus all drift: the time of a clock that always runs as fast as the fastest node's, and jumps
    /// whenever that of a node does.
    ///
    /// The log's time never runs faster (rule K3). So measure with it that nothing expires early.
    public var fastestClock: Duration { .nanoseconds(core.fastestClock.time(at: core.world.now).rawValue) }

    /// Whether the run is ending. Actors must then make no more proposals and queries, so that the cluster gets idle.
    public internal(set) var isEnding = false

    /// Whether the cluster has been idle for seconds at the end, with all members up to date.
    ///
    /// It stays false in a run that destroys more data than a cluster tolerates. Such a run only shows that no wrong
    /// answer is given.
    public internal(set) var hasRecovered = false

    /// Returns a new client with timers and a clock of its own.
    /// - Parameter clockRate: The rate of its clock in thousandths of that of ``fastestClock``.
    public func makeActor(clockRate: ClosedRange<UInt64> = 1000...1000) -> SimulatedActor<Machine> {
        actors += 1
        return SimulatedActor(number: actors, clockRate: clockRate, in: self)
    }

    /// Calls `body` whenever a node has applied a command, including a timer's.
    ///
    /// Each node applies each command, and again after a restart. The first calls for all indexes come in log order. A
    /// command takes effect at that moment: no call sees it earlier, and each later call does.
    public func observeCommands(_ body: @escaping (AppliedCommand<Machine>) -> Void) {
        cluster?.commandObservers.append(body)
    }

    /// Fails the run with a ``SimulationFailure``.
    public func fail(_ property: String, _ what: String) { core.world.fail(property, what) }

    /// Counts a situation in ``SimulationReport/counts``, so that a test can require that it occurs.
    public func count(_ situation: String) { counts[situation, default: 0] += 1 }
}

/// A command that a node has applied.
public struct AppliedCommand<Machine: StateMachine> {
    public let position: EntryPosition
    public let command: Machine.Command
    /// The output or the refusal.
    public let result: Result<Machine.Output, RaftError>
    /// The state machine after the command.
    public let machine: Machine
}
