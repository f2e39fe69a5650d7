/// A change of the key-value store. A rejection has a ``KeyValueError`` as its value, and changes nothing.
///
/// Later releases may add cases, so a `switch` needs a `default`.
#if hasAttribute(nonexhaustive)
@nonexhaustive
#endif
public enum KeyValueCommand: Hashable, Sendable {
    /// Sets a key. The output is ``KeyValueOutput/put(_:)``.
    case put(PutRequest)
    /// Removes keys. The output is ``KeyValueOutput/delete(_:)``.
    case delete(DeleteRequest)
    /// Runs a transaction. The output is ``KeyValueOutput/transaction(_:)``.
    case transaction(KeyValueTransaction)
    /// Discards the history before a revision. That revision can still be read and watched.
    case compact(Revision)
    /// Discards the history up to and including a revision. If that is the present one, an empty revision follows.
    ///
    /// The events of a revision stay as long as it can be watched, and those of a large delete take as much space as
    /// its keys did. So the leader proposes this when the cluster is low on disk space or memory.
    case compactThrough(Revision)

    /// Creates a lease. The output is ``KeyValueOutput/granted(_:revision:)``.
    ///
    /// Pass ``LeaseID/random()``. Without a number, or with 0, the store derives a positive one from the log's time
    /// in nanoseconds. That differs between clusters too, but with less certainty.
    case grant(LeaseID?, timeToLive: Duration)
    /// Revokes a lease, and deletes its keys.
    case revoke(LeaseID)
    /// Gives each lease its whole time to live again. The output is ``KeyValueOutput/renewed(_:revision:)``.
    case keepAlive([LeaseID])

    /// Replaces the limits of the store.
    case setLimits(KeyValueLimits)
    /// Replaces the addresses of one node in ``KeyValueMachine/gateways``; none removes it. The revision stays.
    @_documentation(visibility: internal)
    case publish(GatewayAddresses)
    /// Does a part of the work that is due: expires leases and tokens, compacts, and frees memory. A timer proposes it.
    case tick

    /// Changes users, roles or tokens. The revision stays.
    indirect case access(AccessChange)
    /// Applies a command if its caller has the rights for it at this place in the log. It cannot be nested.
    ///
    /// A gateway wraps each command of its clients in this, also while authentication is off.
    indirect case checked(KeyValueCommand, caller: KeyValueCaller)

    /// Returns the command that sets one key.
    public static func put(key: [UInt8], value: [UInt8], lease: LeaseID? = nil) -> Self {
        .put(PutRequest(key: key, value: value, lease: lease))
    }

    /// Returns the command that removes one key.
    public static func delete(key: [UInt8]) -> Self { .delete(DeleteRequest(.key(key))) }

    /// Returns the transaction that sets a key if its value is `expected`, and reads it otherwise. Nil stands for a
    /// missing key.
    public static func compareAndSet(key: [UInt8], expected: [UInt8]?, new: [UInt8]) -> Self {
        let comparison = KeyValueComparison(.key(key), .equal, to: expected.map { .value($0) } ?? .version(0))
        return .transaction(
            KeyValueTransaction(if: [comparison], then: [.put(key: key, value: new)], else: [.get(key: key)]))
    }
}
