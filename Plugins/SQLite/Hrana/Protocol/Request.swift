#if SQLite
import RaftCore
import RaftSQLite

/// The path to which a client posts a request.
enum Endpoint: UInt8 {
    case pipeline, cursor
}

/// The decoded body of a request. A cursor has one operation, its batch.
struct Request {
    /// The text of a statement, or the id under which its stream has stored one.
    enum Text {
        case sql(String)
        case stored(Int32)
    }

    struct Statement {
        var text: Text
        var parameters: [SQLValue]
        var named: [String: SQLValue]
        var wantsRows: Bool
    }

    indirect enum Condition {
        case succeeded(step: Int)
        case failed(step: Int)
        case not(Condition)
        case all([Condition])
        case any([Condition])
        case isAutocommit

        /// Returns whether, within a transaction, the condition holds exactly if a step has succeeded.
        func isSuccess(of step: Int) -> Bool {
            switch self {
            case .succeeded(step): return true
            case .all(let operands):
                let others = operands.filter { if case .not(.isAutocommit) = $0 { false } else { true } }
                return others.count == 1 && others[0].isSuccess(of: step)
            default: return false
            }
        }
    }

    struct Step {
        var condition: Condition?
        var statement: Statement
    }

    /// One element of a pipeline, which Hrana calls a stream request.
    enum Operation {
        case execute(Statement)
        case batch([Step])
        case sequence(Text)
        case describe(Text)
        case storeSQL(id: Int32, String)
        case closeSQL(id: Int32)
        case getAutocommit
        case close
    }

    /// The most operations and steps in one request, and the most statements in one script.
    ///
    /// Each takes memory, even if it fails.
    static let maximumOperations = 1 << 16

    let endpoint: Endpoint
    /// The stream to continue; nil if the client has sent an invalid baton.
    private(set) var baton: Baton? = Baton()
    /// The operations, or the reason why the body is malformed. The baton may be known even then.
    private(set) var operations: Result<[Operation], HranaError> = .success([])

    init(_ body: [UInt8], to endpoint: Endpoint) {
        self.endpoint = endpoint
        do { operations = .success(try read(body)) } catch { operations = .failure(error) }
    }

    private mutating func read(_ body: [UInt8]) throws(HranaError) -> [Operation] {
        var reader = JSONReader(body)
        var found: [Operation]?
        try reader.readObject { (reader, key) throws(HranaError) in
            switch (key, endpoint) {
            case ("baton", _): baton = Baton(try reader.readString())
            case ("requests", .pipeline): found = try reader.readArray { r throws(HranaError) in try r.readOperation() }
            case ("batch", .cursor): found = [.batch(try reader.readSteps())]
            default: try reader.skipValue()
            }
        }
        try reader.readEnd()
        let operations = try reader.require(found, endpoint == .pipeline ? "requests" : "batch")
        let count = operations.reduce(0) { if case .batch(let steps) = $1 { $0 + max(1, steps.count) } else { $0 + 1 } }
        guard count <= Self.maximumOperations else {
            throw HranaError(.requestTooLarge, "the request has more than \(Self.maximumOperations) steps: split it")
        }
        return operations
    }

    /// Whether the request continues a stream of the leader, or may leave state that only the leader can hold.
    var needsLeader: Bool {
        guard let baton else { return false }
        let storesSQL = ((try? operations.get()) ?? []).contains { if case .storeSQL = $0 { true } else { false } }
        return baton.isHeld || storesSQL || effects.contains { $0.effect == .begin }
    }

    /// Whether running the request may change the database. If not, losing its response has a known outcome.
    var mayCommit: Bool {
        var isInTransaction = baton?.state.hasLostTransaction ?? false
        for (effect, isCertain) in effects {
            switch effect {
            case .commit, .release, nil: return true
            case .write where !isInTransaction: return true
            // If `BEGIN` fails, the stream runs no write that follows it.
            case .begin where isCertain: isInTransaction = true
            case .rollback: isInTransaction = false
            default: break
            }
        }
        return false
    }

    /// Whether the request may commit with the baton of a transaction that the leader held.
    ///
    /// If a proxy has repeated it, the first one may have committed. Only a leader that still holds the stream knows
    /// that it has not.
    var mayRepeatCommit: Bool { baton?.hasHeldTransaction == true && mayCommit }

    /// Whether a statement may need the role `operate`. Only its stream knows the text of a stored one.
    var mayNeedOperator: Bool {
        func mayNeedOperator(_ text: Text) -> Bool {
            if case .sql(let sql) = text { [SQLStatement(sql)].needOperator } else { true }
        }
        return ((try? operations.get()) ?? []).contains { operation in
            switch operation {
            case .execute(let statement): mayNeedOperator(statement.text)
            case .batch(let steps): steps.contains { mayNeedOperator($0.statement.text) }
            case .sequence(let text): mayNeedOperator(text)
            case .describe, .storeSQL, .closeSQL, .getAutocommit, .close: false
            }
        }
    }

    /// The effect of each statement, nil for a stored one, and whether no condition can skip it in autocommit mode.
    private var effects: [(effect: ReplicatedConnection.Effect?, isCertain: Bool)] {
        func effect(of text: Text) -> ReplicatedConnection.Effect? {
            if case .sql(let sql) = text { ReplicatedConnection.effect(of: sql) } else { nil }
        }
        var effects: [(effect: ReplicatedConnection.Effect?, isCertain: Bool)] = []
        for operation in (try? operations.get()) ?? [] {
            switch operation {
            case .execute(let statement): effects.append((effect(of: statement.text), true))
            case .batch(let steps):
                for step in steps {
                    let isCertain = if case .isAutocommit = step.condition ?? .isAutocommit { true } else { false }
                    effects.append((effect(of: step.statement.text), isCertain))
                }
            case .sequence(.sql(let script)):
                // An error skips the rest of a script.
                let statements = ReplicatedConnection.statements(in: script, atMost: Self.maximumOperations)
                effects += statements.enumerated().map { (ReplicatedConnection.effect(of: $1), $0 == 0) }
            case .sequence(.stored): effects.append((nil, true))
            case .describe, .storeSQL, .closeSQL, .getAutocommit, .close: break
            }
        }
        return effects
    }
}

extension [SQLStatement] {
    /// Whether one of the statements needs the role `operate` if it writes.
    var needOperator: Bool { SQLiteMachine.traits(of: SQLBatch(self, time: 0)).role == .operate }
}

// Keys come in any order, so each function collects them before it looks at `type`.
extension JSONReader {
    fileprivate mutating func readOperation() throws(HranaError) -> Request.Operation {
        var type: String?
        var statement: Request.Statement?
        var steps: [Request.Step]?
        var sql: String?
        var id: Int32?
        try readObject { (reader, key) throws(HranaError) in
            switch key {
            case "type": type = try reader.readString()
            case "stmt": statement = try reader.readStatement()
            case "batch": steps = try reader.readSteps()
            case "sql": sql = try reader.readString()
            case "sql_id": id = try reader.readInt32()
            default: try reader.skipValue()
            }
        }
        switch try require(type, "type") {
        case "execute": return .execute(try require(statement, "stmt"))
        case "close": return .close
        case "batch": return .batch(try require(steps, "batch"))
        case "sequence": return .sequence(try text(sql, id))
        case "describe": return .describe(try text(sql, id))
        case "store_sql": return .storeSQL(id: try require(id, "sql_id"), try require(sql, "sql"))
        case "close_sql": return .closeSQL(id: try require(id, "sql_id"))
        case "get_autocommit": return .getAutocommit
        case let other: throw unknown(other, of: "request")
        }
    }

    private func unknown(_ type: String, of kind: String) -> HranaError {
        malformed("'\(String(decoding: type.utf8.prefix(40), as: UTF8.self))' is not a type of \(kind)")
    }

    private func text(_ sql: String?, _ id: Int32?) throws(HranaError) -> Request.Text {
        switch (sql, id) {
        case (let sql?, nil): .sql(sql)
        case (nil, let id?): .stored(id)
        default: throw malformed("the object that ends here needs either 'sql' or 'sql_id'")
        }
    }

    private mutating func readStatement() throws(HranaError) -> Request.Statement {
        var sql: String?
        var id: Int32?
        var parameters: [SQLValue] = []
        var named: [String: SQLValue] = [:]
        var wantsRows = true
        try readObject { (reader, key) throws(HranaError) in
            switch key {
            case "sql": sql = try reader.readString()
            case "args": parameters = try reader.readArray { r throws(HranaError) in try r.readValue() }
            case "named_args": _ = try reader.readArray { r throws(HranaError) in try r.readNamedValue(into: &named) }
            case "want_rows": wantsRows = try reader.readBool()
            case "sql_id": id = try reader.readInt32()
            default: try reader.skipValue()
            }
        }
        return Request.Statement(text: try text(sql, id), parameters: parameters, named: named, wantsRows: wantsRows)
    }

    private mutating func readNamedValue(into named: inout [String: SQLValue]) throws(HranaError) {
        var name: String?
        var value: SQLValue?
        try readObject { (reader, key) throws(HranaError) in
            switch key {
            case "name": name = try reader.readString()
            case "value": value = try reader.readValue()
            default: try reader.skipValue()
            }
        }
        named[try require(name, "name")] = try require(value, "value")
    }

    private mutating func readValue() throws(HranaError) -> SQLValue {
        var type: String?
        var value: String?
        var base64: String?
        try readObject { (reader, key) throws(HranaError) in
            switch key {
            case "type": type = try reader.readString()
            case "value": value = try reader.readStringOrNumber()
            case "base64": base64 = try reader.readString()
            default: try reader.skipValue()
            }
        }
        switch try require(type, "type") {
        case "text": return .text(try require(value, "value"))
        case "integer":
            guard let number = Int64(try require(value, "value")) else { throw malformed("expected an int64") }
            return .integer(number)
        case "null": return .null
        case "float":
            // JSON encoders write null for NaN and infinity. Only an error keeps infinity from being stored as NULL.
            guard let number = value.flatMap({ Double($0) }) else { throw malformed("expected a finite float") }
            return .real(number)
        case "blob":
            guard let bytes = Base64.decode(try require(base64, "base64")) else { throw malformed("expected Base64") }
            return .blob(bytes)
        case let other: throw unknown(other, of: "value")
        }
    }

    fileprivate mutating func readSteps() throws(HranaError) -> [Request.Step] {
        var steps: [Request.Step]?
        try readObject { (reader, key) throws(HranaError) in
            guard key == "steps" else { return try reader.skipValue() }
            steps = try reader.readArray { r throws(HranaError) in try r.readStep() }
        }
        return try require(steps, "steps")
    }

    private mutating func readStep() throws(HranaError) -> Request.Step {
        var condition: Request.Condition?
        var statement: Request.Statement?
        try readObject { (reader, key) throws(HranaError) in
            switch key {
            case "stmt": statement = try reader.readStatement()
            case "condition": condition = try reader.readCondition()
            default: try reader.skipValue()
            }
        }
        return Request.Step(condition: condition, statement: try require(statement, "stmt"))
    }

    private mutating func readCondition() throws(HranaError) -> Request.Condition {
        var type: String?
        var step: Int?
        var operand: Request.Condition?
        var operands: [Request.Condition]?
        try readObject { (reader, key) throws(HranaError) in
            switch key {
            case "type": type = try reader.readString()
            case "step": step = Int(try reader.readInt32())
            case "cond": operand = try reader.readCondition()
            case "conds": operands = try reader.readArray { r throws(HranaError) in try r.readCondition() }
            default: try reader.skipValue()
            }
        }
        switch try require(type, "type") {
        case "ok": return .succeeded(step: try require(step, "step"))
        case "error": return .failed(step: try require(step, "step"))
        case "not": return .not(try require(operand, "cond"))
        case "and": return .all(try require(operands, "conds"))
        case "or": return .any(try require(operands, "conds"))
        case "is_autocommit": return .isAutocommit
        case let other: throw unknown(other, of: "condition")
        }
    }
}
#endif
