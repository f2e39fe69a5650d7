import RaftCore
import Synchronization

/// Counts the bytes of answers that clients have not read yet, for one connection or for all together.
///
/// The size of an answer is known only when it has been made on the state machine's queue, where thousands of queries
/// may be answered in a row. So each query first checks this count, and fails as *overloaded* if too many bytes are
/// unread.
final class UnreadAnswers: Sendable {
    private let bytes = Atomic<Int>(0)
    private let removals = Atomic<Int>(0)
    /// The signal that the client has left.
    let cancellation = QueryCancellation()
    private let limit: Int
    private let all: UnreadAnswers?

    /// Creates a counter.
    /// - Parameter all: The counter for all connections, which counts these bytes too.
    init(limit: Int, all: UnreadAnswers? = nil) {
        self.limit = limit
        self.all = all
    }

    var hasCapacity: Bool { capacity != .none }

    var isEmpty: Bool { bytes.load(ordering: .relaxed) == 0 }

    /// Whether there is capacity, given that the last part of the shared budget is reserved for connections without
    /// unread bytes.
    var hasFairCapacity: Bool { hasCapacity && (isEmpty || (all?.capacity ?? .plenty) == .plenty) }

    /// Whether there is capacity even for outputs, which cannot wait and cannot be requested again.
    var hasCapacityForOutputs: Bool { bytes.load(ordering: .relaxed) < limit + limit / 2 }

    /// A number that changes whenever bytes are read.
    var progress: Int { removals.load(ordering: .relaxed) }

    /// Reports no capacity from now on, because the client has left. So no more work is done for its queries.
    func close() { cancellation.cancel() }

    /// The remaining capacity, both for this connection and for all together.
    var capacity: AnswerCapacity {
        if cancellation.isCancelled { return .none }
        let held = bytes.load(ordering: .relaxed)
        let own: AnswerCapacity = held >= limit ? .none : held > limit / 16 ? .little : .plenty
        return min(own, all?.capacity ?? .plenty)
    }

    func add(_ count: Int) {
        bytes.add(count, ordering: .relaxed)
        all?.add(count)
    }

    /// Takes back bytes that were added in advance. Unlike `remove`, this is no progress of the client.
    func release(_ count: Int) { add(-count) }

    func remove(_ count: Int) {
        bytes.subtract(count, ordering: .relaxed)
        removals.wrappingAdd(count, ordering: .relaxed)
        all?.remove(count)
    }
}

/// How many more answers may be made before clients have read the earlier ones.
package enum AnswerCapacity: Comparable, Sendable {
    case none
    /// Many answers were made in a row, or clients read slowly. Make further answers where no other work waits for
    /// them.
    case little
    case plenty
}
