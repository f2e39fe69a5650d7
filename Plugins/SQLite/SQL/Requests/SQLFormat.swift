#if SQLite
/// Appends the encoding of commands, queries and results.
///
/// A *number* is a LEB128 varint, signed ones in zigzag form. *Bytes*, *texts* and *lists* begin with their count.
///
/// | item | encoding |
/// |---|---|
/// | command | 1, the time, a list of statements |
/// | query | a list of statements |
/// | statement | the text, a list of values, a list of names with values in the order of the names' bytes |
/// | output, answer | a list of results |
/// | result | a list of names, the count of rows, their values, the changes, the last row id |
/// | value | 0 (NULL); 1 and a signed number; 2 and 8 bytes, little-endian; 3 and a text; 4 and bytes |
struct SQLWriter {
    private var bytes: [UInt8] = []

    static func append(to bytes: inout [UInt8], _ body: (inout SQLWriter) -> Void) {
        var writer = SQLWriter()
        swap(&writer.bytes, &bytes)
        body(&writer)
        swap(&writer.bytes, &bytes)
    }

    mutating func write(_ command: SQLBatch) {
        bytes.append(1)
        write(signed: command.time)
        write(command.statements)
    }

    mutating func write(_ statements: [SQLStatement]) {
        write(count: statements.count)
        for statement in statements {
            write(text: statement.sql)
            write(count: statement.parameters.count)
            for value in statement.parameters { write(value) }
            write(count: statement.named.count)
            guard !statement.named.isEmpty else { continue }
            for (name, value) in statement.named.sorted(by: { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }) {
                write(text: name)
                write(value)
            }
        }
    }

    mutating func write(_ results: [SQLResult]) {
        write(count: results.count)
        for result in results {
            write(count: result.columns.count)
            for name in result.columns { write(text: name) }
            write(count: result.rows.count)
            for row in result.rows { for value in row { write(value) } }
            write(signed: Int64(result.changes))
            write(signed: result.lastRowID)
        }
    }

    private mutating func write(_ value: SQLValue) {
        switch value {
        case .null: bytes.append(0)
        case .integer(let number):
            bytes.append(1)
            write(signed: number)
        case .real(let number):
            bytes.append(2)
            withUnsafeBytes(of: number.bitPattern.littleEndian) { bytes.append(contentsOf: $0) }
        case .text(let text):
            bytes.append(3)
            write(text: text)
        case .blob(let blob):
            bytes.append(4)
            write(count: blob.count)
            bytes.append(contentsOf: blob)
        }
    }

    private mutating func write(text: String) {
        write(count: text.utf8.count)
        bytes.append(contentsOf: text.utf8)
    }

    private mutating func write(count: Int) { write(number: UInt64(count)) }
    private mutating func write(signed: Int64) { write(number: UInt64(bitPattern: signed << 1 ^ signed >> 63)) }

    private mutating func write(number: UInt64) {
        var rest = number
        while rest >= 0x80 {
            bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        bytes.append(UInt8(rest))
    }
}

/// Reads the format of ``SQLWriter``. Every count is checked before it is used.
struct SQLReader {
    private let bytes: UnsafeRawBufferPointer
    private var offset = 0

    /// Decodes a value with `body`, which must read all bytes.
    static func read<Value>(
        _ bytes: UnsafeRawBufferPointer, _ body: (inout SQLReader) throws -> Value
    ) throws -> Value {
        var reader = SQLReader(bytes: bytes)
        let value = try body(&reader)
        guard reader.offset == bytes.count else { throw reader.malformed("has more bytes") }
        return value
    }

    mutating func command() throws -> SQLBatch {
        guard try byte() == 1 else { throw malformed("has an unknown kind of command") }
        let time = try signed()
        return SQLBatch(try statements(), time: time)
    }

    mutating func statements() throws -> [SQLStatement] {
        try list { reader in
            var statement = SQLStatement(try reader.text(), try reader.list { try $0.value() })
            for _ in 0..<(try reader.count()) {
                let name = try reader.text()
                statement.named[name] = try reader.value()
            }
            return statement
        }
    }

    mutating func results() throws -> [SQLResult] {
        try list { reader in
            let columns = try reader.list { try $0.text() }
            let rows = try reader.list { reader in
                guard !columns.isEmpty else { throw reader.malformed("has rows without columns") }
                return try columns.map { _ in try reader.value() }
            }
            return SQLResult(
                columns: columns, rows: rows, changes: Int(clamping: try reader.signed()),
                lastRowID: try reader.signed())
        }
    }

    private mutating func value() throws -> SQLValue {
        switch try byte() {
        case 0: .null
        case 1: .integer(try signed())
        case 2: .real(Double(bitPattern: UInt64(littleEndian: try take(8).loadUnaligned(as: UInt64.self))))
        case 3: .text(try text())
        case 4: .blob([UInt8](try take(try count())))
        default: throw malformed("has an unknown kind of value")
        }
    }

    /// Reads a list. A false count reserves no memory.
    private mutating func list<Element>(_ element: (inout SQLReader) throws -> Element) throws -> [Element] {
        var list: [Element] = []
        for _ in 0..<(try count()) { list.append(try element(&self)) }
        return list
    }

    private mutating func text() throws -> String {
        let utf8 = try take(try count()).assumingMemoryBound(to: UInt8.self)
        guard let text = String(validating: utf8, as: UTF8.self) else { throw malformed("has invalid UTF-8") }
        return text
    }

    /// Reads the count of items that follow, each of at least one byte.
    private mutating func count() throws -> Int {
        let count = try number()
        guard count <= bytes.count - offset else { throw malformed("ends early") }
        return Int(count)
    }

    private mutating func signed() throws -> Int64 {
        let number = try number()
        return Int64(bitPattern: number >> 1) ^ -Int64(number & 1)
    }

    private mutating func number() throws -> UInt64 {
        var number: UInt64 = 0
        for shift in stride(from: 0, to: 64, by: 7) {
            let byte = try byte()
            number |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return number }
        }
        throw malformed("has a number of more than 64 bits")
    }

    private mutating func byte() throws -> UInt8 { try take(1)[0] }

    private mutating func take(_ count: Int) throws -> UnsafeRawBufferPointer {
        guard count <= bytes.count - offset else { throw malformed("ends early") }
        defer { offset += count }
        return UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + count])
    }

    private func malformed(_ fault: String) -> SQLError {
        SQLError(.invalid, "a message of the state machine sql \(fault) at byte \(offset)")
    }
}
#endif
