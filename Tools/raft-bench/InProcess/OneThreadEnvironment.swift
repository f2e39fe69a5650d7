import RaftCore

/// An environment that runs the jobs of storage and of the state machine on the thread of the driver.
///
/// The driver hands work to them and gets their results as it does with real threads. But the order is the same in each
/// run, and no thread waits for another, so that a count of instructions can be repeated.
struct OneThreadEnvironment: RuntimeEnvironment {
    let inner: any RuntimeEnvironment

    /// Returns a provider of the same transport with this environment.
    static func wrap(_ provider: TransportProvider) -> TransportProvider {
        TransportProvider { context in
            let (transport, environment) = try provider.make(context)
            return (transport, OneThreadEnvironment(inner: environment))
        }
    }

    var driverQueue: any TimedQueue { inner.driverQueue }
    func now() -> Instant { inner.now() }
    var readClock: @Sendable () -> UInt64 { inner.readClock }
    func random() -> UInt64 { inner.random() }
    func makeQueue(for purpose: QueuePurpose) -> any SerialQueue {
        purpose == .storage || purpose == .machine ? inner.driverQueue : inner.makeQueue(for: purpose)
    }
}
