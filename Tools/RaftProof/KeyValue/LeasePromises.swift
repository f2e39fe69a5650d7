import RaftCore
import RaftKeyValue
import RaftSimulation

/// Property `leases`: no lease expires before its time to live has passed since a client sent a grant or a renewal that
/// was acknowledged.
///
/// It does not use the log's time, but the true time plus the drift of the nodes' clocks.
final class LeasePromises<Machine: KeyValueLike> {
    private let world: SimulatedWorld<Machine>
    private var living: [LeaseID] = []
    private var promised: [LeaseID: Duration] = [:]
    private var expired: [LeaseID: Duration] = [:]

    init(in world: SimulatedWorld<Machine>) { self.world = world }

    /// Records the promises that a client has got.
    /// - Parameter time: The time of the fastest clock at which the client has first sent the command.
    func acknowledged(_ command: KeyValueCommand, _ output: KeyValueOutput, sentAt time: Duration) {
        switch (command, output) {
        case (.grant(_, let timeToLive), .granted(let lease, _)):
            promise(lease.id, until: time + max(timeToLive, lease.timeToLive))
        case (.keepAlive(let leases), .renewed(let times, _)):
            for case (let lease, let timeToLive?) in zip(leases, times) {
                world.count(.leaseRenewed)
                promise(lease, until: time + timeToLive)
            }
        default: break
        }
    }

    /// Records the leases that a command has ended, when the first node has applied it.
    func applied(_ applied: AppliedCommand<Machine>) {
        guard case .leases(let now, _, _)? = try? applied.machine.answer(.leases(after: nil)) else { return }
        for lease in living where !now.contains(lease) && applied.command != .revoke(lease) {
            world.count(.leaseExpired)
            expired[lease] = world.fastestClock
            check(lease)
        }
        living = now
    }

    private func promise(_ lease: LeaseID, until time: Duration) {
        promised[lease] = max(time, promised[lease] ?? time)
        check(lease)
    }

    private func check(_ lease: LeaseID) {
        // Each reading of a simulated clock is rounded.
        guard let promise = promised[lease], let end = expired[lease], end + .microseconds(1) < promise else { return }
        world.fail("leases", "lease \(lease) expires \(promise - end) early, beyond the drift of clocks")
    }
}
