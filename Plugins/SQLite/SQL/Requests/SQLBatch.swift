#if SQLite
public import RaftCore

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// A command of the state machine `sql`: statements that are one transaction. If one fails, none has an effect.
///
/// In JSON it is `{"statements":[…]}`, with an optional `"time"`.
public struct SQLBatch: Hashable, Sendable {
    public var statements: [SQLStatement]
    /// The time that `'now'` and `CURRENT_TIMESTAMP` have on every member, in milliseconds since 1970.
    public var time: Int64
    /// The state of the ``ReplicatedConnection`` that has sent the statements; nil for a plain command.
    var connection: ReplicatedConnection.State?
    /// The outcome of the leader's draft; nil for a command as a client sends it.
    var draft: DraftOutcome?

    /// Creates a transaction.
    ///
    /// - Parameter time: Nil for the wall clock of this host.
    public init(_ statements: [SQLStatement], time: Int64? = nil) {
        self.statements = statements
        self.time = time ?? Self.now
    }

    static var now: Int64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec / 1_000_000)
    }
}

extension SQLBatch: RetryComparable {
    /// The statements without their time, which each attempt takes from its own clock, and without a draft.
    public var withoutVolatileParts: SQLBatch { SQLBatch(statements, time: 0) }
}

extension SQLBatch: AuditedCommand {
    /// The only reason for which a batch needs the role `operate`. The audit log has no SQL.
    public var auditSummary: String { "SQL with PRAGMA limit_factor" }
}

extension SQLBatch: CustomStringConvertible {
    /// The statements without parameters and comments, and with `?` for each literal, because values may be secret.
    public var description: String {
        statements.map { StatementOutline.withoutValues($0.sql, atMost: .max) }.joined(separator: "; ")
    }
}

extension SQLBatch: Codable {
    private enum CodingKeys: CodingKey { case statements, time }

    public init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        self.init(
            try container.decode([SQLStatement].self, forKey: .statements),
            time: try container.decodeIfPresent(Int64.self, forKey: .time))
    }
}
#endif
