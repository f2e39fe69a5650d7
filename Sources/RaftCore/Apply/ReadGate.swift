import Synchronization

/// The second check of a read's proof, when the read runs (rule R4). Any thread may use it.
final class ReadGate: Sendable {
    enum Verdict: Sendable {
        case holds
        /// The lease has ended.
        case needsQuorum
        case tooStale(age: UInt64)
    }

    private let environment: any RuntimeEnvironment
    /// The end of the lease on the node's clock; 0 while this node has no lease.
    private let leaseEnd = Atomic<UInt64>(0)

    init(environment: any RuntimeEnvironment) { self.environment = environment }

    /// Publishes the end of the lease. The driver calls this before it sends anything that could end the lease early
    /// (rule R5).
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
