/// The right that a read needs. A command needs none of these, because the store checks it by its content.
///
/// Later releases may add cases, so a `switch` needs a `default`.
#if hasAttribute(nonexhaustive)
@nonexhaustive
#endif
public enum KeyValueRight: Hashable, Sendable {
    /// The role `root`, which includes all other rights.
    case root
    /// Being a user.
    case anyUser
    /// Being this user.
    case user(String)
    /// Having this role.
    case role(String)
    /// Reading all keys that can be in a span.
    case read(KeySpan)
    /// The rights for the comparisons of a transaction and for both of its branches.
    case transaction(KeyValueTransaction)
    /// Reading the keys of a lease.
    case keysOfLease(LeaseID)
    /// Reading the keys of all leases. The check visits each lease.
    case keysOfAllLeases
}

extension KeyValueMachine {
    /// Throws if authentication is on and the caller lacks a permission. Call it on the copy that you then read.
    /// - Throws: ``KeyValueError`` with the code `emptyUserName`, `invalidToken` or `permissionDenied`.
    public func require(_ right: KeyValueRight, of caller: KeyValueCaller) throws(KeyValueError) {
        guard access.isEnabled else { return }
        let account = try account(of: caller)
        guard !account.isRoot else { return }
        var rights = Rights(account: account, grants: access.grants, leases: state.leases)
        guard rights.include(right) else { throw .permissionDenied }
    }

    /// Throws if authentication is on and the caller may not give a command.
    func check(_ command: KeyValueCommand, of caller: KeyValueCaller) throws(KeyValueError) {
        guard access.isEnabled else { return }
        if case .access(.logIn) = command { return }
        let account = try account(of: caller)
        guard !account.isRoot else { return }
        var rights = Rights(account: account, grants: access.grants, leases: state.leases)
        guard rights.allow(command) else { throw .permissionDenied }
    }

    /// Throws if the user of an encoded caller may not make a plain put.
    func check(_ put: PlainPut, of caller: UnsafeRawBufferPointer) throws(KeyValueError) {
        let account = try access.account(of: caller)
        guard account.isRoot || account.interval(to: .write, put.key, in: access.grants) != nil else {
            throw .permissionDenied
        }
    }

    private func account(of caller: KeyValueCaller) throws(KeyValueError) -> KeyValueAccess.Account {
        try caller.bytes.withUnsafeBufferPointer { bytes throws(KeyValueError) in
            try access.account(of: UnsafeRawBufferPointer(bytes))
        }
    }
}

extension KeyValueAccess.Account {
    /// Returns an interval of one of the user's roles that allows the use of a key.
    fileprivate func interval(
        to use: Grants.Use, _ key: UnsafeRawBufferPointer, in grants: [KeyValueAccess.Name: Grants]
    ) -> Grants.Interval? {
        for role in roles { if let found = grants[role]?.interval(to: use, key) { return found } }
        return nil
    }
}

/// The rights of a user without the role `root`, during the check of one request.
private struct Rights {
    let account: KeyValueAccess.Account
    let grants: [KeyValueAccess.Name: Grants]
    let leases: LeaseTable
    /// The leases that have passed the check, because a request can name one many times.
    var writableLeases: Set<LeaseID> = []

    mutating func include(_ right: KeyValueRight) -> Bool {
        switch right {
        case .root: return false
        case .anyUser: return true
        case .user(let name): return account.name.elementsEqual(name.utf8)
        case .role(let name): return account.roles.contains([UInt8](name.utf8))
        case .read(let span): return allow(.read, span)
        case .transaction(let transaction): return allow(operation: .transaction(transaction))
        case .keysOfLease(let id): return allow(.read, keysOf: id)
        case .keysOfAllLeases:
            var isAllowed = true
            leases.scan { lease in
                isAllowed = allow(.read, keysOf: lease.id)
                return isAllowed
            }
            return isAllowed
        }
    }

    mutating func allow(_ command: KeyValueCommand) -> Bool {
        switch command {
        case .put(let put): allow(operation: .put(put))
        case .delete(let delete): allow(operation: .delete(delete))
        case .transaction(let transaction): allow(operation: .transaction(transaction))
        case .grant: true
        case .revoke(let id): allow(changing: id)
        case .keepAlive(let ids): ids.allSatisfy { allow(changing: $0) }
        case .compact, .compactThrough, .setLimits, .publish, .tick, .access, .checked: false
        }
    }

    private mutating func allow(operation: KeyValueOperation) -> Bool {
        switch operation {
        case .range(let range): return allow(.read, range.span)
        case .put(let put):
            if let lease = put.lease, !allow(changing: lease) { return false }
            return allow(.write, .key(put.key)) && (!put.returnsPrevious || allow(.read, .key(put.key)))
        case .delete(let delete):
            return allow(.write, delete.span) && (!delete.returnsPrevious || allow(.read, delete.span))
        case .transaction(let transaction):
            return transaction.comparisons.allSatisfy { allow(.read, $0.span) }
                && transaction.success.allSatisfy { allow(operation: $0) }
                && transaction.failure.allSatisfy { allow(operation: $0) }
        }
    }

    private mutating func allow(changing lease: LeaseID) -> Bool {
        guard writableLeases.contains(lease) || allow(.write, keysOf: lease) else { return false }
        writableLeases.insert(lease)
        return true
    }

    /// Returns whether a span lies in the union of the user's permissions. An empty span counts as its first key.
    private func allow(_ use: Grants.Use, _ span: KeySpan) -> Bool {
        allow(use, from: span.key) { span.contains($0) ? $0 : nil }
    }

    private func allow(_ use: Grants.Use, keysOf lease: LeaseID) -> Bool {
        allow(use, from: leases.firstKey(of: lease, from: [])) { leases.firstKey(of: lease, from: $0) }
    }

    /// Returns whether all keys of a set are allowed. It takes one step for each interval, not for each key.
    /// - Parameter next: Returns the first key of the set that is not below its argument.
    private func allow(_ use: Grants.Use, from first: [UInt8]?, next: ([UInt8]) -> [UInt8]?) -> Bool {
        var unchecked = first
        while let key = unchecked {
            guard let found = key.withUnsafeBytes({ account.interval(to: use, $0, in: grants) }) else { return false }
            unchecked = found.end.flatMap(next)
        }
        return true
    }
}
