#if SQLite
import NIOCore
import Synchronization

/// The bounds on what clients can make the gateway hold. `Limits.md` explains what happens at each.
struct Limits: Sendable {
    /// The size of the body of a request. A command of 4 MiB fits, also in Base64.
    var requestBytes = 8 << 20
    /// The size of a response beyond which it gets no more rows.
    ///
    /// The rows in the pages of a cursor do not count.
    var responseBytes = 32 << 20
    /// The memory of all requests and responses together.
    var bufferedBytes = 256 << 20
    /// The part of each request and its response that is exempt from that limit, so that small ones are always served.
    var exemptBytes = 16 << 10
    /// The number of requests that a client may pipeline.
    var pipelinedRequests = 64

    /// The number of streams that the leader holds.
    var streams = 1024
    /// The memory of stored SQL, of one stream and of all.
    var storedBytesOfStream = 4 << 20
    var storedBytes = 64 << 20
    /// The stored SQL that one request may use, counting each use. Otherwise a short request could take hours to parse.
    var expandedBytes = 64 << 20

    /// The time after which the leader closes a stream without requests. It is longer than a transaction's timeout.
    var streamTimeout = Duration.seconds(300)
    /// The time for which a request that only the leader can run waits for one.
    var leaderTimeout = Duration.seconds(5)
    /// The time without a leader after which any request that needs the cluster is cancelled.
    ///
    /// Time with a leader does not count, because a lock, a slow query or a migration may take much longer.
    var clusterTimeout = Duration.seconds(7)
    /// The time in which a client without a role must show a token. Until then it takes the place of another one.
    var authenticationTimeout = TimeAmount.seconds(5)
    /// The time in which a client must send a whole request, and read a whole response or one page of a cursor.
    var transferTimeout = TimeAmount.seconds(60)
    /// The time after which a connection without requests is closed.
    var idleTimeout = TimeAmount.minutes(10)
}

/// An amount of memory that several threads share.
final class MemoryBudget: Sendable {
    /// The bytes that one owner uses. They return to the budget when the share is released.
    final class Share: Sendable {
        private let budget: MemoryBudget
        private let exempt: Int
        private let used = Atomic(0)

        /// - Parameter exempt: The number of bytes that do not count towards the budget.
        init(of budget: MemoryBudget, exempt: Int = 0) {
            self.budget = budget
            self.exempt = exempt
        }

        deinit { add(-bytes) }

        var bytes: Int { used.load(ordering: .relaxed) }

        /// Counts further bytes, unless they exceed the budget.
        func reserve(_ bytes: Int) -> Bool {
            add(bytes)
            if self.bytes <= exempt || budget.used <= budget.limit { return true }
            add(-bytes)
            return false
        }

        /// Counts bytes that are in use already, or releases some if the number is negative.
        func add(_ bytes: Int) {
            let (old, new) = used.add(bytes, ordering: .relaxed)
            let change = max(new, exempt) - max(old, exempt)
            if change != 0 { budget.total.add(change, ordering: .relaxed) }
        }
    }

    private let limit: Int
    private let total = Atomic(0)

    init(limit: Int) { self.limit = limit }

    var used: Int { total.load(ordering: .relaxed) }
}
#endif
