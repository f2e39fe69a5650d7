import RaftCore
import RaftMembership
import RaftPlatform

extension ClusterRecovery.Beginning {
    /// Creates the beginning of a cluster with a random identity, at the present time.
    static func random(_ addresses: [String]) -> Self {
        var generator = SystemRandomNumberGenerator()
        return Self(
            cluster: ClusterID(high: generator.next() | 1, low: generator.next()), addresses: addresses,
            wallClock: .nanoseconds(WallClock.nanoseconds()))
    }
}
