/// One holder's tenure of a lock, with two ways to fence off the writes of former holders.
public struct KeyValueLock: Sendable {
    let key: [UInt8]
    let lease: LeaseID
    /// The fencing token, for writes to other systems: the revision that created the holder's key. Each holder has a
    /// higher one.
    public let token: Revision

    init(prefix: [UInt8], lease: LeaseID, token: Revision) {
        key = LockHolder.key(prefix: prefix, lease: lease)
        self.lease = lease
        self.token = token
    }

    /// The condition that this holder still has the lock, for writes to the store. A transaction with it cannot be
    /// applied for a former holder.
    public var isCurrent: KeyValueComparison { KeyValueComparison(.key(key), .equal, to: .createRevision(token)) }
}

extension KeyValueStore {
    /// Waits for a lock, runs `work` while holding it, and releases it.
    ///
    /// ```swift
    /// try await store.withLock("reports") { lock in try await upload(fencedBy: lock.token) }
    /// ```
    ///
    /// Waiters acquire the lock in arrival order. The lock is a key with a lease that this call renews. If renewals
    /// fail, `work` is cancelled before the lease can expire. So two holders never *rely on* a lock at the same time.
    /// But a process that was paused keeps working when it resumes, until it sees the cancellation. Only fencing can
    /// stop it: let another system reject a lower ``KeyValueLock/token``, and give a transaction of this store the
    /// condition ``KeyValueLock/isCurrent``.
    ///
    /// If the task is cancelled while it waits, it leaves the queue. If it is cancelled later, `work` is cancelled, and
    /// the lock is held until `work` has returned. The lock is not reentrant.
    ///
    /// - Parameters:
    ///   - name: The lock. It owns all keys that begin with the name and a slash, as in etcd.
    ///   - timeToLive: The time after which the lock of a dead holder is free; at least 2 seconds. A holder survives an
    ///     outage of about half of it.
    ///   - timeout: The longest time to wait behind others. Zero tries once, and nil waits without a limit.
    ///   - onRenewal: Gets the time by which the work must have stopped: before `work` starts, and whenever that time
    ///     moves. It is for work outside this process, which cancellation does not reach. It must not block.
    ///   - work: Gets the lock, with its fencing token and its condition.
    /// - Throws: The error of `work`. ``KeyValueError/Code/lockBusy`` after the timeout.
    ///   ``KeyValueError/Code/lockLost`` if the lock was lost before `work` returned, whatever `work` returned or
    ///   threw. `RaftError` if a waiter gets no answer for the time to live, and at least for 10 seconds.
    public func withLock<Value: Sendable>(
        _ name: some KeyValueBytes, timeToLive: Duration = .seconds(10), timeout: Duration? = nil,
        onRenewal: (@Sendable (_ deadline: ContinuousClock.Instant) -> Void)? = nil,
        _ work: @escaping @Sendable (KeyValueLock) async throws -> Value
    ) async throws -> Value {
        let prefix = LockHolder.prefix(of: name.keyValueBytes)
        let holder = LockHolder(prefix: prefix, timeToLive: timeToLive, timeout: timeout, seed: .seed)
        var driver = LockDriver(holder, store: self) { token, lease in
            try await work(KeyValueLock(prefix: prefix, lease: lease, token: token))
        }
        driver.onRenewal = onRenewal
        return try await driver.run()
    }

    /// Runs `work` with a lease that is renewed meanwhile, and revokes the lease afterwards.
    ///
    /// Keys that are put with the lease exist for as long as the work runs, and go away if the process dies. If
    /// renewals fail, `work` is cancelled before the lease can end.
    /// - Throws: The error of `work`. ``KeyValueError/Code/leaseLost`` if the lease was lost before `work` returned.
    public func withLease<Value: Sendable>(
        timeToLive: Duration = .seconds(10), _ work: @escaping @Sendable (LeaseID) async throws -> Value
    ) async throws -> Value {
        let holder = LockHolder(prefix: nil, timeToLive: timeToLive, seed: .seed)
        return try await LockDriver(holder, store: self) { _, lease in try await work(lease) }.run()
    }
}

extension UInt64 {
    /// A new seed for a ``LockHolder``.
    static var seed: UInt64 { .random(in: .min ... .max) }
}
