#if Etcd
import RaftKeyValue
import Synchronization

/// The memory of the lists that the workers of all event loops have begun and not completed.
///
/// The oldest list never waits for another one, so lists cannot deadlock; ``Limits/replyBytes`` bounds it. Each of the
/// others pauses at ``Limits/reducedReplyBytes``, and all do at ``Limits/unfinishedBytes``. A limit can be exceeded by
/// one page, because only the holder of the workers' slot adds bytes.
final class UnfinishedLists: Sendable {
    private struct List {
        let call: ObjectIdentifier
        var bytes: Int
    }

    private let limits: Limits
    /// The lists in the order of their first pages.
    private let lists = Mutex<[List]>([])

    init(_ limits: Limits) { self.limits = limits }

    /// The encoded size of all lists.
    var bytes: Int { lists.withLock { $0.reduce(0) { $0 + $1.bytes } } }

    /// Whether another list may begin.
    var hasCapacity: Bool { lists.withLock { hasCapacity($0) } }

    /// Returns whether the list of a call may build its next page.
    func mayGrow(_ call: Call) -> Bool {
        let id = ObjectIdentifier(call)
        return lists.withLock { lists in
            guard let index = lists.firstIndex(where: { $0.call == id }), index > 0 else { return true }
            return lists[index].bytes < limits.reducedReplyBytes && hasCapacity(lists)
        }
    }

    /// Records the size of the list of a call.
    func update(_ call: Call, bytes: Int) {
        let id = ObjectIdentifier(call)
        lists.withLock { lists in
            guard let index = lists.firstIndex(where: { $0.call == id }) else {
                return lists.append(List(call: id, bytes: bytes))
            }
            lists[index].bytes = bytes
        }
    }

    func remove(_ call: Call) {
        let id = ObjectIdentifier(call)
        lists.withLock { $0.removeAll { $0.call == id } }
    }

    /// A list counts as at least one page, which bounds the number of states that lists retain.
    private func hasCapacity(_ lists: [List]) -> Bool {
        lists.dropFirst().reduce(0) { $0 + max($1.bytes, KeyValueLimits.pageBytes) } < limits.unfinishedBytes
    }
}
#endif
