public import RaftCore

extension KeyValueCommand: AuditedCommand {
    /// The ``description``, which has no secrets.
    public var auditSummary: String { description }
}

extension KeyValueCommand: CustomStringConvertible {
    /// The command with its keys and names, such as `delete prefix "app/"`. It has no values, passwords or tokens.
    public var description: String {
        switch self {
        case .put(let request): KeyValueOperation.put(request).outline
        case .delete(let request): KeyValueOperation.delete(request).outline
        case .transaction(let transaction): KeyValueOperation.transaction(transaction).outline
        case .compact(let revision): "compact at revision \(revision)"
        case .compactThrough(let revision): "compact through revision \(revision)"
        case .grant(let lease, let timeToLive): "grant \(lease.map { "lease \($0)" } ?? "a lease") for \(timeToLive)"
        case .revoke(let lease): "revoke lease \(lease)"
        case .keepAlive(let leases): "renew leases \(leases)"
        case .setLimits(let limits): "set \(limits)"
        case .publish(let gateway): "publish the addresses of node \(gateway.node)"
        case .tick: "tick"
        case .access(let change): change.outline
        case .checked(let command, let caller) where caller.bytes.first == KeyValueCaller.Kind.name.rawValue:
            "\(command) as user \(quoted(caller.bytes.dropFirst()))"
        case .checked(let command, _): command.description
        }
    }
}

extension KeyValueOperation {
    fileprivate var outline: String {
        switch self {
        case .range(let request): return "get \(request.span.outline)"
        case .put(let request):
            let lease = request.lease.map { ", lease \($0)" } ?? ""
            return "put \(quoted(request.key)) (\(request.value.count) bytes\(lease))"
        case .delete(let request): return "delete \(request.span.outline)"
        case .transaction(let transaction):
            func list(_ parts: [String]) -> String { "[\(parts.joined(separator: ", "))]" }
            return "if \(list(transaction.comparisons.map(\.span.outline))) "
                + "then \(list(transaction.success.map(\.outline))) else \(list(transaction.failure.map(\.outline)))"
        }
    }
}

extension KeySpan {
    fileprivate var outline: String {
        if isSingleKey { return quoted(key) }
        if self == .all { return #"prefix """# }
        if self == .prefix(key) { return "prefix \(quoted(key))" }
        return "from \(quoted(key))" + (isUnbounded ? "" : " to \(quoted(rangeEnd))")
    }
}

extension AccessChange {
    fileprivate var outline: String {
        switch self {
        case .enable: "enable authentication"
        case .disable: "disable authentication"
        case .addUser(let user, _): "add user \(user)"
        case .deleteUser(let user): "delete user \(user)"
        case .setPassword(let user, _): "set the password of user \(user)"
        case .grantRole(let role, let user): "grant role \(role) to user \(user)"
        case .revokeRole(let role, let user): "revoke role \(role) from user \(user)"
        case .addRole(let role): "add role \(role)"
        case .deleteRole(let role): "delete role \(role)"
        case .grantPermission(let permission, let role):
            "grant \(permission.kind) on \(permission.span.outline) to role \(role)"
        case .revokePermission(let span, let role): "revoke \(span.outline) from role \(role)"
        case .logIn(let user, _, _): "log in user \(user)"
        }
    }
}

/// Returns a key in quotes, or in hexadecimal if it is not valid UTF-8.
func quoted(_ key: some Collection<UInt8>) -> String {
    String(validating: key, as: UTF8.self)?.debugDescription
        ?? "0x" + key.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
}
