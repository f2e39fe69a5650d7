import RaftCore
import RaftMembership
import Synchronization

/// Stands for a database: `TableStorage` shows how to keep a log there.
public final class Database: Sendable {
    /// The one row of the log, and the rows of its entries.
    public struct Log: Sendable {
        /// The position before the first entry.
        public var base = LogID.zero
        /// The index of the last entry.
        public var last = LogIndex.zero
        public var hardState: [UInt8]?
        public var snapshot: [UInt8]?
        public var entries: [LogIndex: [UInt8]] = [:]
    }

    private let stored = Mutex(Log())

    public init() {}

    /// Returns what the last transaction left of the log.
    public func log() throws -> Log { stored.withLock { $0 } }

    /// Makes changes that are durable when this returns. If `body` throws, nothing changes.
    public func transaction(_ body: (inout Log) throws -> Void) throws {
        try stored.withLock { log in
            var changed = log
            try body(&changed)
            log = changed
        }
    }
}
