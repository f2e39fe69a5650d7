#if Etcd
import NIOCore
import RaftCore
import RaftKeyValue

/// The open calls of one event loop whose callers are not known to be users, while authentication is on.
///
/// They share a small budget, so that they cannot take the memory or the slots of users. When it is exceeded, the
/// oldest call fails and not the newest: a login or a probe completes soon, and an attacker's calls stay.
final class UnauthenticatedCalls {
    /// The memory that one event loop may always use, even if the others have used up the budget.
    private static var guaranteedBytes: Int { 256 << 10 }

    private let callers: Callers
    private let total: SharedLimit
    /// The calls in the order of their arrival, and some that do not count any more.
    private var calls = CircularBuffer<Call>()
    /// The number of calls whose ``Call/unauthenticatedBytes`` is not nil, and the sum of these bytes.
    private var count = 0
    private var bytes = 0

    init(_ callers: Callers, total: SharedLimit) {
        self.callers = callers
        self.total = total
    }

    /// Counts a new call, unless its caller is a user.
    func add(_ call: Call) {
        guard !callers.isKnownUser(call.caller) else { return }
        // The token may be a moment old.
        if call.caller.hasToken { callers.refresh() }
        call.unauthenticatedBytes = 0
        calls.append(call)
        count += 1
        update(call)
    }

    /// Counts the present memory of a call, and fails the oldest calls if the budget is exceeded.
    func update(_ call: Call) {
        guard let counted = call.unauthenticatedBytes else { return }
        call.unauthenticatedBytes = call.memoryBytes
        charge(call.memoryBytes - counted)
        while bytes > Self.guaranteedBytes, !total.hasRoom, let oldest = calls.popFirst() {
            guard oldest.unauthenticatedBytes != nil else { continue }
            remove(oldest)
            if !callers.isKnownUser(oldest.caller) { oldest.fail(EtcdError.tooManyRequests) }
        }
    }

    /// Stops counting a call, because it is complete or its caller is a user.
    func remove(_ call: Call) {
        guard let counted = call.unauthenticatedBytes.take() else { return }
        charge(-counted)
        count -= 1
        if calls.count > 2 * count { calls.removeAll { $0.unauthenticatedBytes == nil } }
    }

    private func charge(_ added: Int) {
        bytes += added
        total.add(added)
    }
}
#endif
