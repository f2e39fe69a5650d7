#if SQLite
import RaftCore

/// The encoding of commands, queries and results.
///
/// A *number* is a LEB128 varint, signed ones in zigzag form. *Bytes*, *texts* and *lists* begin with their count.
///
/// | item | encoding |
/// |---|---|
/// | command | 1, the time, a list of statements |
/// | transaction | 2, `base`, the digest (8 bytes), foreign keys, a list of statements, the inputs of each |
/// | transaction with a key | 4, the key (32 bytes), and the rest as for 2; an empty text repeats the one before |
/// | foreign keys | 0 (not set); 1 (off); 2 (on) |
/// | inputs | the time, the seed (8 bytes), the last row id, the changes, 1 if foreign keys are deferred or 0 |
/// | other command | 3, the time, a list of statements, the connection, the draft |
/// | connection | 0 (none); 1, foreign keys, the last row id, the changes, 1 if foreign keys are deferred or 0 |
/// | draft | 0 (none); 1, `base` and the seed (8 bytes); 2 and an error; 3 (the large budget); 4 as 1, and a key |
/// | error | the code, the message, the result code, the number of the statement |
/// | query | a list of statements |
/// | statement | the text, a list of values, a list of names with values in the order of the names' bytes |
/// | output, answer | a list of results |
/// | result | the columns, the count of rows, their values, the changes, the last row id |
/// | page of a cursor | a list of values for each row, to the end |
/// | changes | a signed number; -1 minus its value if a change of the schema has set `changes()` of a connection |
/// | columns | a list of names; unless it is empty, a list of declared types, with an empty text for none |
/// | value | 0 (NULL); 1 and a signed number; 2 and 8 bytes, little-endian; 3 and a text; 4 and bytes |
enum SQLFormat {
    /// The size of the longest text that a transaction stores only once for consecutive statements, as `executemany`
    /// makes them. It bounds the text that a command can expand to.
    static let longestRepeatedText = 1024

    /// Appends what `body` writes to `bytes`.
    static func append(to bytes: inout [UInt8], _ body: (inout ByteWriter) -> Void) {
        var writer = ByteWriter(appendingTo: consume bytes)
        body(&writer)
        bytes = writer.bytes
    }

    /// Decodes a value with `body`, which must read all bytes.
    static func read<Value>(
        _ bytes: UnsafeRawBufferPointer, _ body: (inout ByteReader) throws -> Value
    ) throws(SQLError) -> Value {
        do {
            var reader = ByteReader(bytes)
            let value = try body(&reader)
            try reader.finish()
            return value
        } catch {
            throw SQLError(.invalid, "a message of the state machine sql \(error)")
        }
    }

    /// Decodes a page of a cursor.
    static func rows(inPage page: [UInt8]) throws(SQLError) -> [[SQLValue]] {
        try page.withUnsafeBytes { bytes in
            Result { () throws(SQLError) in try read(bytes) { try $0.readRows() } }
        }.get()
    }
}

extension SQLStatement {
    var encodedBytes: Int {
        var bytes: [UInt8] = []
        SQLFormat.append(to: &bytes) { $0.write([self]) }
        return bytes.count
    }
}

extension SQLTransaction {
    /// Returns the bytes that a statement adds to the command, after one with the text `previous`.
    func encodedBytes(of statement: SQLStatement, with inputs: Inputs, after previous: String) -> Int {
        var writer = ByteWriter(capacity: 256)
        writer.write(statement, omittingText: omitsText(of: statement, after: previous))
        writer.write(inputs)
        return writer.bytes.count
    }

    /// Members of release 0.1.0 read only transactions without a key, and need each text.
    fileprivate func omitsText(of statement: SQLStatement, after previous: String) -> Bool {
        var text = statement.sql
        return key != nil && text.withUTF8 { $0.count <= SQLFormat.longestRepeatedText && previous.hasBytes($0) }
    }
}

extension ByteWriter {
    mutating func write(_ command: SQLBatch) {
        if case .transaction(let transaction) = command.draft { return write(transaction, of: command.statements) }
        let isPlain = command.draft == nil && command.connection == nil
        write(isPlain ? 1 : 3 as UInt8)
        write(signed: command.time)
        write(command.statements)
        guard !isPlain else { return }
        write(flag: command.connection != nil)
        if let connection = command.connection {
            write(foreignKeys: connection.foreignKeys)
            write(signed: connection.lastRowID)
            write(signed: connection.changes)
            write(flag: connection.defersForeignKeys)
        }
        switch command.draft {
        case .fits(let base, let seed, let key):
            write(key == nil ? 1 : 4 as UInt8)
            write(signed: base)
            write(seed)
            key?.encode(to: &self)
        case .rejected(let error):
            write(2 as UInt8)
            write(text: error.code.rawValue)
            write(text: error.message)
            write(signed: Int64(error.resultCode))
            write(count: error.statement ?? 0)
        case .enlarged: write(3 as UInt8)
        default: write(0 as UInt8)
        }
    }

    private mutating func write(_ transaction: SQLTransaction, of statements: [SQLStatement]) {
        write(transaction.key == nil ? 2 : 4 as UInt8)
        transaction.key?.encode(to: &self)
        write(signed: transaction.base)
        write(transaction.digest.value)
        write(foreignKeys: transaction.foreignKeys)
        write(count: statements.count)
        var previous = ""
        for statement in statements {
            write(statement, omittingText: transaction.omitsText(of: statement, after: previous))
            previous = statement.sql
        }
        for inputs in transaction.inputs { write(inputs) }
    }

    fileprivate mutating func write(_ inputs: SQLTransaction.Inputs) {
        write(signed: inputs.time)
        write(inputs.seed)
        write(signed: inputs.lastRowID)
        write(signed: inputs.changes)
        write(flag: inputs.defersForeignKeys)
    }

    mutating func write(_ statements: [SQLStatement]) {
        write(count: statements.count)
        for statement in statements { write(statement, omittingText: false) }
    }

    fileprivate mutating func write(_ statement: SQLStatement, omittingText: Bool) {
        write(text: omittingText ? "" : statement.sql)
        write(count: statement.parameters.count)
        for value in statement.parameters { write(value) }
        write(count: statement.named.count)
        guard !statement.named.isEmpty else { return }
        for (name, value) in statement.named.sorted(by: { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }) {
            write(text: name)
            write(value)
        }
    }

    mutating func write(_ results: [SQLResult]) {
        write(count: results.count)
        for result in results {
            write(count: result.columns.count)
            for name in result.columns { write(text: name) }
            if !result.columns.isEmpty {
                write(count: result.declaredTypes.count)
                for type in result.declaredTypes { write(text: type ?? "") }
            }
            write(count: result.rows.count)
            for row in result.rows { for value in row { write(value) } }
            write(signed: result.implicitChanges.map { ~$0 } ?? Int64(result.changes))
            write(signed: result.lastRowID)
        }
    }

    mutating func write(row: [SQLValue]) {
        write(count: row.count)
        for value in row { write(value) }
    }

    private mutating func write(_ value: SQLValue) {
        switch value {
        case .null: write(0 as UInt8)
        case .integer(let number): write(signed: number, after: 1)
        case .real(let number):
            write(2 as UInt8)
            write(number.bitPattern)
        case .text(let text): write(text: text, after: 3)
        case .blob(let blob):
            write(number: UInt64(blob.count), after: 4)
            write(blob)
        }
    }

    private mutating func write(text: String, after kind: UInt8? = nil) {
        write(number: UInt64(text.utf8.count), after: kind)
        var text = text
        text.withUTF8 { write(UnsafeRawBufferPointer($0)) }
    }

    private mutating func write(foreignKeys: Bool?) { write(foreignKeys.map { $0 ? 2 : 1 } ?? 0 as UInt8) }
    private mutating func write(flag: Bool) { write(flag ? 1 : 0 as UInt8) }
    private mutating func write(count: Int) { write(number: UInt64(count)) }

    private mutating func write(signed: Int64, after kind: UInt8? = nil) {
        write(number: UInt64(bitPattern: signed << 1 ^ signed >> 63), after: kind)
    }

    /// Writes the kind of a value, if there is one, and a number. One append costs as much as that of a byte.
    private mutating func write(number: UInt64, after kind: UInt8? = nil) {
        withUnsafeTemporaryAllocation(byteCount: 11, alignment: 1) { bytes in
            bytes[0] = kind ?? 0
            var last = 1
            var rest = number
            while rest >= 0x80 {
                bytes[last] = UInt8(truncatingIfNeeded: rest) | 0x80
                last += 1
                rest >>= 7
            }
            bytes[last] = UInt8(rest)
            write(UnsafeRawBufferPointer(rebasing: bytes[(kind == nil ? 1 : 0)...last]))
        }
    }
}

extension ByteReader {
    /// - Parameter skippingValues: Whether the positional parameters are only validated, and left out.
    mutating func readCommand(skippingValues: Bool = false) throws -> SQLBatch {
        let kind = try read(UInt8.self)
        if kind == 2 { return try readTransaction(key: nil, skippingValues: skippingValues) }
        if kind == 4 {
            let key = try RandomKey(from: &self)
            return try readTransaction(key: key, skippingValues: skippingValues)
        }
        guard kind == 1 || kind == 3 else { throw malformed("has an unknown kind of command") }
        let time = try readSigned()
        var command = SQLBatch(try readStatements(skippingValues: skippingValues), time: time)
        guard kind == 3 else { return command }
        if try readSwitch() {
            var connection = ReplicatedConnection.State()
            connection.foreignKeys = try readForeignKeys()
            connection.lastRowID = try readSigned()
            connection.changes = try readSigned()
            connection.defersForeignKeys = try readSwitch()
            command.connection = connection
        }
        switch try read(UInt8.self) {
        case 0: break
        case 1: command.draft = .fits(base: try readSigned(), seed: try read())
        case 2:
            var error = SQLError(
                SQLError.Code(rawValue: try readText()), try readText(), resultCode: Int32(clamping: try readSigned()))
            let statement = Int(clamping: try readNumber())
            error.statement = statement == 0 ? nil : statement
            command.draft = .rejected(error)
        case 3: command.draft = .enlarged
        case 4: command.draft = .fits(base: try readSigned(), seed: try read(), key: try RandomKey(from: &self))
        default: throw malformed("has an unknown kind of draft")
        }
        return command
    }

    private mutating func readTransaction(key: RandomKey?, skippingValues: Bool) throws -> SQLBatch {
        var transaction = SQLTransaction(base: try readSigned(), digest: ResultDigest(value: try read()))
        transaction.key = key
        transaction.foreignKeys = try readForeignKeys()
        var command = SQLBatch(try readStatements(skippingValues: skippingValues, repeats: key != nil), time: 0)
        transaction.inputs = try command.statements.map { _ in
            SQLTransaction.Inputs(
                time: try readSigned(), seed: try read(), lastRowID: try readSigned(), changes: try readSigned(),
                defersForeignKeys: try readSwitch())
        }
        command.draft = .transaction(transaction)
        return command
    }

    private mutating func readForeignKeys() throws -> Bool? {
        let mode = try read(UInt8.self)
        guard mode <= 2 else { throw malformed("has an unknown mode of foreign keys") }
        return mode == 0 ? nil : mode == 2
    }

    private mutating func readSwitch() throws -> Bool {
        let value = try read(UInt8.self)
        guard value <= 1 else { throw malformed("has \(value) where 0 or 1 must be") }
        return value == 1
    }

    /// - Parameter repeats: Whether an empty text stands for the one before.
    mutating func readStatements(skippingValues: Bool = false, repeats: Bool = false) throws -> [SQLStatement] {
        // The statements of an import have one text, and share its memory.
        var previous = ""
        return try readList { reader in
            let text = try reader.readText(reusing: previous)
            if !repeats || !text.isEmpty || previous.utf8.count > SQLFormat.longestRepeatedText {
                previous = text
            }
            var statement = SQLStatement(previous)
            if skippingValues {
                for _ in 0..<(try reader.readCount()) { try reader.skipValue() }
            } else {
                statement.parameters = try reader.readList { try $0.readValue() }
            }
            for _ in 0..<(try reader.readCount()) {
                let name = try reader.readText()
                statement.named[name] = try reader.readValue()
            }
            return statement
        }
    }

    mutating func readResults() throws -> [SQLResult] {
        try readList { reader in
            let columns = try reader.readList { try $0.readText() }
            let types = columns.isEmpty ? [] : try reader.readList { try $0.readText() }
            let rows = try reader.readList { reader in
                guard !columns.isEmpty else { throw reader.malformed("has rows without columns") }
                return try columns.map { _ in try reader.readValue() }
            }
            let changes = try reader.readSigned()
            var result = SQLResult(
                columns: columns, rows: rows, changes: Int(clamping: max(0, changes)),
                lastRowID: try reader.readSigned())
            result.implicitChanges = changes < 0 ? ~changes : nil
            result.declaredTypes = types.map { $0.isEmpty ? nil : $0 }
            return result
        }
    }

    fileprivate mutating func readRows() throws -> [[SQLValue]] {
        var rows: [[SQLValue]] = []
        while remaining > 0 { rows.append(try (0..<readCount()).map { _ in try readValue() }) }
        return rows
    }

    private mutating func readValue() throws -> SQLValue {
        switch try read(UInt8.self) {
        case 0: .null
        case 1: .integer(try readSigned())
        case 2: .real(Double(bitPattern: try read()))
        case 3: .text(try readText())
        case 4: .blob([UInt8](try readRaw(try readCount())))
        default: throw malformed("has an unknown kind of value")
        }
    }

    /// Validates a value. For ASCII that takes no memory.
    private mutating func skipValue() throws {
        var ahead = self
        if try ahead.read(UInt8.self) == 3, try ahead.readUTF8().isASCII {
            self = ahead
        } else {
            _ = try readValue()
        }
    }

    /// Reads a list. A false count reserves next to no memory.
    private mutating func readList<Element>(_ element: (inout ByteReader) throws -> Element) throws -> [Element] {
        var list: [Element] = []
        let count = try readCount()
        list.reserveCapacity(min(count, 64))
        for _ in 0..<count { list.append(try element(&self)) }
        return list
    }

    /// - Parameter likely: A text to return if it has the same bytes.
    private mutating func readText(reusing likely: String? = nil) throws -> String {
        let utf8 = try readUTF8()
        if let likely, likely.hasBytes(utf8) { return likely }
        guard let text = String(utf8: utf8) else { throw malformed("has invalid UTF-8") }
        return text
    }

    private mutating func readUTF8() throws -> UnsafeBufferPointer<UInt8> {
        try readRaw(try readCount()).assumingMemoryBound(to: UInt8.self)
    }

    /// Reads the count of items that follow, each of at least one byte.
    private mutating func readCount() throws -> Int {
        let count = try readNumber()
        guard count <= remaining else { throw malformed("ends early") }
        return Int(count)
    }

    private mutating func readSigned() throws -> Int64 {
        let number = try readNumber()
        return Int64(bitPattern: number >> 1) ^ -Int64(number & 1)
    }

    private mutating func readNumber() throws -> UInt64 {
        var number: UInt64 = 0
        for shift in stride(from: 0, to: 64, by: 7) {
            let byte = try read(UInt8.self)
            number |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return number }
        }
        throw malformed("has a number of more than 64 bits")
    }

    private func malformed(_ problem: String) -> WireError { WireError(description: "\(problem) at byte \(offset)") }
}
#endif
