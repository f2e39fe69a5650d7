#if SQLite
    import Glibc

    /// Statements that are one transaction: if one fails, none has an effect.
    public struct SQLBatch: Hashable, Sendable {
        public var statements: [SQLStatement]
        /// The time that `'now'` and `CURRENT_TIMESTAMP` have on every member, in milliseconds since 1970.
        public var time: Int64

        /// Creates a transaction.
        ///
        /// - Parameter time: Nil for the wall clock of this host.
        public init(_ statements: [SQLStatement], time: Int64? = nil) {
            self.statements = statements
            self.time = time ?? Self.now
        }

        private static var now: Int64 {
            var time = timespec()
            clock_gettime(CLOCK_REALTIME, &time)
            return Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec / 1_000_000)
        }
    }

    /// A command of the state machine `sql`.
    ///
    /// In JSON it is `{"statements":[…]}`, with an optional `"time"`.
    public enum SQLCommand: Hashable, Sendable {
        /// Runs statements. The output has a result for each.
        case execute(SQLBatch)
    }

    extension SQLCommand: Codable {
        private enum CodingKeys: CodingKey { case statements, time }

        public init(from decoder: any Decoder) throws {
            let container = try decoder.container(keyedBy: CodingKeys.self)
            let statements = try container.decode([SQLStatement].self, forKey: .statements)
            self = .execute(SQLBatch(statements, time: try container.decodeIfPresent(Int64.self, forKey: .time)))
        }

        public func encode(to encoder: any Encoder) throws {
            var container = encoder.container(keyedBy: CodingKeys.self)
            switch self {
            case .execute(let batch):
                try container.encode(batch.statements, forKey: .statements)
                try container.encode(batch.time, forKey: .time)
            }
        }
    }
#endif
