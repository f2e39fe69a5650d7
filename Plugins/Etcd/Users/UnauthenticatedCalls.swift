#if Etcd
import RaftCore
import RaftKeyValue

/// The open calls of one event loop whose callers are not known to be users, while authentication is on.
///
/// They share a small budget, so that they cannot take the memory or the slots of users. When it is exceeded, the
/// connection that holds most of it is closed. Rejecting new calls would let an attacker block logins and probes, and
/// failing a call frees nothing while its client does not read the reply.
final class UnauthenticatedCalls {
    /// The memory that one event loop may always use, even if the others have used up the budget.
    private static var guaranteedBytes: Int { 256 << 10 }

    private let node: LoopNode
    private let callers: Callers
    private let total: SharedLimit
    /// The sum of ``Call/unauthenticatedBytes`` for each connection where it is not zero, and for all of them.
    private var holders: [ObjectIdentifier: (connection: Connection, bytes: Int)] = [:]
    private var bytes = 0
    private var isChecking = false

    private var isOverBudget: Bool { bytes > Self.guaranteedBytes && !total.hasCapacity }

    init(_ node: LoopNode, _ callers: Callers, total: SharedLimit) {
        self.node = node
        self.callers = callers
        self.total = total
    }

    /// Counts a new call, unless its caller is a user.
    func add(_ call: Call) {
        guard !callers.isKnownUser(call.caller) else { return }
        call.unauthenticatedBytes = 0
        update(call)
    }

    /// Counts the present memory of a call, and closes connections if the budget is exceeded.
    func update(_ call: Call) {
        guard let counted = call.unauthenticatedBytes else { return }
        call.unauthenticatedBytes = call.memoryBytes
        charge(call.memoryBytes - counted, to: call.connection)
        guard isOverBudget, !exchange(&isChecking, with: true) else { return }
        // Some of the tokens may be only a moment old.
        node.copyState(linearizable: false) { [self] result in
            isChecking = false
            if case .success(let machine) = result { callers.remember(machine.access) }
            closeLargestHolders()
        }
    }

    private func closeLargestHolders() {
        while isOverBudget, let largest = holders.values.max(by: { $0.bytes < $1.bytes }) {
            let counted = largest.connection.calls.values.filter { $0.unauthenticatedBytes != nil }
            let ofUsers = counted.filter { callers.isKnownUser($0.caller) }
            for call in ofUsers.isEmpty ? counted : ofUsers { remove(call) }
            if ofUsers.isEmpty { largest.connection.close() }
        }
    }

    /// Stops counting a call, because it leaves its connection or its caller is a user.
    func remove(_ call: Call) {
        if let counted = call.unauthenticatedBytes.take() { charge(-counted, to: call.connection) }
    }

    private func charge(_ added: Int, to connection: Connection) {
        let sum = (holders[ObjectIdentifier(connection)]?.bytes ?? 0) + added
        holders[ObjectIdentifier(connection)] = sum == 0 ? nil : (connection, sum)
        bytes += added
        total.add(added)
    }
}
#endif
