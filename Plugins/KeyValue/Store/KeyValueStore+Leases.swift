import RaftCore

extension KeyValueStore {
    /// Creates a lease. When it expires or is revoked, the keys that were put with it are deleted.
    ///
    /// It expires no sooner than `timeToLive` after this call began, apart from clock drift.
    /// - Parameter timeToLive: The time that the grant and each renewal give; at least 2 seconds.
    public func grantLease(timeToLive: Duration) async throws -> LeaseID {
        let output = try await propose(.grant(.random(), timeToLive: timeToLive))
        guard case .granted(let lease, _) = output else { throw RaftError.unexpectedReply }
        return lease.id
    }

    /// Renews a lease once, for its full time to live. ``withLease(timeToLive:_:)`` renews automatically.
    /// - Returns: The time to live.
    /// - Throws: ``KeyValueError/Code/leaseNotFound`` if the lease has expired or was revoked.
    @discardableResult
    public func keepAlive(_ lease: LeaseID) async throws -> Duration {
        guard case .renewed(let times, _) = try await propose(.keepAlive([lease])), times.count == 1 else {
            throw RaftError.unexpectedReply
        }
        guard let timeToLive = times[0] else { throw KeyValueError.leaseNotFound(lease) }
        return timeToLive
    }

    /// Revokes a lease, and deletes its keys in one revision.
    /// - Throws: ``KeyValueError/Code/leaseNotFound`` if the lease has expired or was revoked.
    public func revoke(_ lease: LeaseID) async throws { _ = try await propose(.revoke(lease)) }

    /// Returns the description of a lease, or nil if it has expired or was revoked.
    public func lease(_ id: LeaseID, withKeys: Bool = false) async throws -> KeyValueLease? {
        guard case .lease(let lease, _) = try await query(.lease(id, withKeys: withKeys)) else {
            throw RaftError.unexpectedReply
        }
        return lease
    }

    /// Returns an estimate of the time until a lease expires, or nil if it no longer exists. Use it for display only.
    public func timeLeft(of id: LeaseID) async throws -> Duration? {
        guard let lease = try await lease(id) else { return nil }
        return min(max(.zero, lease.deadline - (try await cluster.logTime())), lease.timeToLive)
    }

    /// Returns the IDs of all leases, in order. A lease that begins or ends during the call may be missing.
    public func leases() async throws -> [LeaseID] {
        var all: [LeaseID] = []
        while true {
            guard case .leases(let page, let more, _) = try await query(.leases(after: all.last)) else {
                throw RaftError.unexpectedReply
            }
            all += page
            guard more, !page.isEmpty else { return all }
        }
    }
}
