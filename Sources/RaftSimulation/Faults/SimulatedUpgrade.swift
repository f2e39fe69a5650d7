import RaftCore
import RaftTesting

/// A new release of the state machine, with which processes start from some moment on (rules C9, C10). It knows version
/// 2, which about a quarter of all commands need.
struct SimulatedUpgrade: Sendable {
    /// The time from which on the new release is started, in simulated nanoseconds.
    var time: UInt64

    /// Returns the release that starts at `now`: the state machine's highest version, and the commands that it can
    /// decode.
    func release(at now: UInt64) -> StateMachineRelease {
        let known = now < time ? 1 : 2
        return StateMachineRelease(version: known) { command in
            let version = Self.version(of: command)
            guard version <= known else { throw CommandRefused("this release does not know the command") }
            return CommandTraits(version: version)
        }
    }

    static func version(of command: some Sequence<UInt8>) -> Int { command.reduce(0, ^) % 4 == 0 ? 2 : 1 }
}

extension SimulationPlan {
    /// Adds a rolling upgrade: the nodes are restarted one after another. All other faults stay the same.
    package mutating func addUpgrade() {
        var random = SeededRandom(seed: seed, of: .upgrade)
        var at = random.next(in: 0...4 * Self.second)
        cluster.upgrade = SimulatedUpgrade(time: at)
        for node in 0..<cluster.servers {
            at += random.next(in: Self.second / 10...2 * Self.second)
            // An odd number stands for this node instead of the leader.
            faults.append(
                PlannedFault(
                    number: faults.count, at: at, kind: .restart, node: node, other: node,
                    span: random.next(in: 1_000_000...Self.second), salt: 1))
        }
        faults.sort { ($0.at, $0.number) < ($1.at, $1.number) }
    }
}
