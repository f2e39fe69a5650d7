#if SQLite
import GRDBSQLite

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// A compiled statement of a client.
final class PreparedStatement {
    let handle: OpaquePointer
    /// The name of each parameter, with its first character; nil for a positional one.
    private let parameters: [String?]
    /// Whether it calls `changes()`, and may have triggers or actions of foreign keys that set that count meanwhile.
    var readsNestedChanges = false
    /// Whether it may change a virtual table, also through a trigger.
    var changesVirtualTable = false
    /// The last value of ``emptyResult``, with the number of times that SQLite had compiled the statement again.
    private var header: (result: SQLResult, compilations: Int32)?

    init(_ handle: OpaquePointer) {
        self.handle = handle
        parameters = (0..<sqlite3_bind_parameter_count(handle)).map { position in
            sqlite3_bind_parameter_name(handle, position + 1).map { String(cString: $0) }
                .flatMap { $0.hasPrefix("?") ? nil : $0 }
        }
    }

    deinit { sqlite3_finalize(handle) }

    /// The steps since the last reset, with those of triggers.
    var steps: Int { Int(UInt32(bitPattern: sqlite3_stmt_status(handle, SQLITE_STMTSTATUS_VM_STEP, 0))) }

    /// The memory of the compiled program. A short text can have a large one, through views and triggers.
    var bytes: Int { Int(UInt32(bitPattern: sqlite3_stmt_status(handle, SQLITE_STMTSTATUS_MEMUSED, 0))) }

    var columns: [String] {
        (0..<sqlite3_column_count(handle)).map { sqlite3_column_name(handle, $0).map { String(cString: $0) } ?? "" }
    }

    /// The size of the names and declared types of all columns. A short text can repeat a long name with `*`.
    var columnBytes: Int {
        func length(_ text: UnsafePointer<CChar>?) -> Int { text.map { strlen($0) } ?? 0 }
        return (0..<sqlite3_column_count(handle)).reduce(0) {
            $0 + length(sqlite3_column_name(handle, $1)) + length(sqlite3_column_decltype(handle, $1))
        }
    }

    var declaredTypes: [String?] {
        (0..<sqlite3_column_count(handle)).map { sqlite3_column_decltype(handle, $0).map { String(cString: $0) } }
    }

    /// A result that has only the names and types of the columns. The results of all runs share their memory.
    var emptyResult: SQLResult {
        guard sqlite3_column_count(handle) > 0 else { return SQLResult() }
        let compilations = sqlite3_stmt_status(handle, SQLITE_STMTSTATUS_REPREPARE, 0)
        if let header, header.compilations == compilations { return header.result }
        var result = SQLResult(columns: columns)
        result.declaredTypes = declaredTypes
        header = (result, compilations)
        return result
    }

    var description: SQLDescription {
        var description = SQLDescription()
        description.parameters = parameters.indices.map { position in
            sqlite3_bind_parameter_name(handle, Int32(position + 1)).map { String(cString: $0) }
        }
        description.columns = columns
        description.declaredTypes = declaredTypes
        description.isExplain = sqlite3_stmt_isexplain(handle) != 0
        description.isReadOnly = sqlite3_stmt_readonly(handle) != 0
        return description
    }

    /// Makes the statement like a new one. SQLite calls the progress handler by the count of steps.
    func reset() {
        sqlite3_reset(handle)
        sqlite3_clear_bindings(handle)
        sqlite3_stmt_status(handle, SQLITE_STMTSTATUS_VM_STEP, 1)
    }

    private static func value(of name: String?, in named: [String: SQLValue]) -> SQLValue? {
        name.flatMap { named[$0] ?? named[String($0.unicodeScalars.dropFirst())] }
    }

    /// Removes the positional values of parameters that `named` binds too, because a name wins over a position.
    func removeOverridden(from positional: inout ArraySlice<SQLValue>, by named: [String: SQLValue]) {
        let isNamed = parameters.map { Self.value(of: $0, in: named) != nil }
        guard positional.count > isNamed.count(where: { !$0 }), positional.count <= isNamed.count else { return }
        positional = zip(positional, isNamed).compactMap { value, isNamed in isNamed ? nil : value }[...]
    }

    /// Binds all parameters, and removes the values that it uses from `positional`.
    /// - Returns: False if SQLite has failed.
    func bind(_ positional: inout ArraySlice<SQLValue>, _ named: [String: SQLValue]) throws(SQLError) -> Bool {
        // `SQLITE_TRANSIENT`, a macro that Swift does not import.
        let copy = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        for (position, name) in zip(Int32(1)..., parameters) {
            let value = Self.value(of: name, in: named) ?? positional.popFirst()
            let code =
                switch value {
                case nil: throw SQLError(arguments: "the parameter \(name ?? "?\(position)") has no value")
                case .null: SQLITE_OK
                case .integer(let number): sqlite3_bind_int64(handle, position, number)
                case .real(let number): sqlite3_bind_double(handle, position, number)
                case .text(let text):
                    text.withCString { sqlite3_bind_text(handle, position, $0, Int32(clamping: text.utf8.count), copy) }
                case .blob([]): sqlite3_bind_zeroblob(handle, position, 0)
                case .blob(let bytes): sqlite3_bind_blob64(handle, position, bytes, UInt64(bytes.count), copy)
                }
            guard code == SQLITE_OK else { return false }
        }
        return true
    }

    /// Returns a value of the present row, with the size of a text or a blob; nil if SQLite has no memory for it.
    /// - Parameter refusesInvalidText: Whether to throw for a text that is not UTF-8, instead of repairing it.
    func value(at column: Int32, refusesInvalidText: Bool) throws(SQLError) -> (SQLValue, bytes: Int)? {
        let type = sqlite3_column_type(handle, column)
        switch type {
        case SQLITE_NULL: return (.null, 0)
        case SQLITE_INTEGER: return (.integer(sqlite3_column_int64(handle, column)), 0)
        case SQLITE_FLOAT: return (.real(sqlite3_column_double(handle, column)), 0)
        default:
            let start = sqlite3_column_blob(handle, column)
            if start == nil, sqlite3_errcode(sqlite3_db_handle(handle)) == SQLITE_NOMEM { return nil }
            let count = start == nil ? 0 : Int(sqlite3_column_bytes(handle, column))
            let bytes = UnsafeRawBufferPointer(start: start, count: count)
            guard type == SQLITE_TEXT else { return (.blob([UInt8](bytes)), count) }
            guard refusesInvalidText else { return (.text(String(decoding: bytes, as: UTF8.self)), count) }
            guard let text = String(utf8: bytes.assumingMemoryBound(to: UInt8.self)) else {
                let name = columns[Int(column)]
                throw SQLError(.invalid, "a text is not valid UTF-8: use CAST(… AS BLOB) for the column \(name)")
            }
            return (.text(text), count)
        }
    }
}

/// The memory that the parts of an ``SQLResult`` take on a 64-bit host, in bytes.
///
/// The numbers are constants, because they decide whether a write of a transaction succeeds.
enum ResultMemory {
    /// The header of an array or a string on the heap, with the overhead of the allocator.
    private static let allocation = 48
    /// A result and its three arrays. Its place in a growing array counts twice.
    static let result = 3 * allocation + 2 * 40
    /// The strings of a column's name and type, without their bytes.
    static let column = 2 * (16 + allocation)
    /// The array of a row, without its values. Its place in a growing array counts twice.
    static let row = allocation + 2 * 8

    static func bytes(of value: SQLValue) -> Int {
        switch value {
        // Shorter strings are stored inline.
        case .text(let text) where text.utf8.count > 15: 24 + allocation + text.utf8.count
        case .blob(let bytes): 24 + allocation + bytes.count
        default: 24
        }
    }
}

/// The statements that were used lately, by their text. It holds up to 256 texts of up to 4 KiB, in 1 MiB.
struct StatementCache {
    private var statements: [String: (sql: String, statement: PreparedStatement)] = [:]
    private var bytes = 0

    subscript(sql: String) -> PreparedStatement? {
        get {
            guard sql.utf8.count <= 4096, let found = statements[sql] else { return nil }
            return found.sql.hasSameBytes(as: sql) ? found.statement : nil
        }
        set {
            guard sql.utf8.count <= 4096, let added = newValue?.bytes, added <= 128 << 10 else { return }
            if statements.count == 256 || bytes + added > 1 << 20 { self = StatementCache() }
            bytes += added
            statements[sql] = newValue.map { (sql, $0) }
        }
    }
}
#endif
