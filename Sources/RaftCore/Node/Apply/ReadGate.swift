import Synchronization

/// Revalidates a read's proof of freshness, such as a lease, when the read executes (rule R4). Thread-safe.
final class ReadGate: Sendable {
    enum Verdict: Sendable {
        case holds
        /// The lease has expired.
        case needsQuorum
        case tooStale(age: UInt64)
    }

    private let environment: any RuntimeEnvironment
    /// The expiry of the lease on the node's clock; 0 while this node has no lease.
    private let leaseEnd = Atomic<UInt64>(0)
    private let quarantine = Atomic(0)

    init(environment: any RuntimeEnvironment) { self.environment = environment }

    /// Whether nothing may leave the state (rule H4). The driver sets it, and it also stops work that is queued.
    var isQuarantined: Bool {
        get { !quarantineChanges.isMultiple(of: 2) }
        set { quarantine.add(newValue == isQuarantined ? 0 : 1, ordering: .releasing) }
    }

    /// The number of times that a quarantine has begun or ended. A slow backup may outlast a whole one.
    var quarantineChanges: Int { quarantine.load(ordering: .acquiring) }

    /// Publishes the expiry of the lease. The driver calls this before it sends anything that could revoke the lease
    /// early (rule R5).
    func publish(_ end: Instant) {
        if leaseEnd.load(ordering: .relaxed) != end.rawValue { leaseEnd.store(end.rawValue, ordering: .releasing) }
    }

    func verdict(on proof: ReadProof) -> Verdict {
        switch proof {
        case .round: return .holds
        case .lease: return environment.now().rawValue < leaseEnd.load(ordering: .acquiring) ? .holds : .needsQuorum
        case .age(let since, let atMost):
            let age = environment.now() - since
            return age <= atMost ? .holds : .tooStale(age: age)
        }
    }
}
