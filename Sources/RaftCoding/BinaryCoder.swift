/// A small deterministic binary coder for `Codable`: the same value gives the same bytes on every node, in every run.
///
/// It is the default codec for state machines with `Codable` commands. Write your own codec if nanoseconds matter: in a
/// release build, an `Int` takes 40 ns to encode and 10 ns to decode, a structure of two integers 0.3 µs each way, and
/// an enum with two associated values 0.5 µs and 1 µs. All functions may be called from any thread.
///
/// ## Format
///
/// Every value starts with a tag byte. Numbers are little-endian. The format has no header and no version: a type that
/// needs a version encodes one itself.
///
/// | tag | value | what follows |
/// |---|---|---|
/// | `00` | nil | nothing |
/// | `01` | an optional whose content starts with `00` or `01` itself (`Int??.some(nil)` is `01 00`) | the content |
/// | `02`, `03` | false, true | nothing |
/// | `04` | `Float` | 4 bytes, its bit pattern |
/// | `05` | `Double` | 8 bytes, its bit pattern |
/// | `06` | `String` | length, UTF-8 |
/// | `07` | `[UInt8]`, and Foundation's `Data` | length, bytes |
/// | `08` | sequence: what an unkeyed container holds | 4 bytes length of the rest, the values one after another |
/// | `09` | fields: a keyed container | 4 bytes length of the rest, then for each field: length, name, value |
/// | `10`…`14` | an integer of any type, zero or above | 1, 2, 4, 8 or 16 bytes, as few as hold it |
/// | `18`…`1C` | an integer of any type, below zero | 1, 2, 4, 8 or 16 bytes, two's complement, as few as hold it |
///
/// A *length* is one byte up to 254, else `FF` and 4 bytes. An optional that is not nil is its content. Fields are
/// sorted by the bytes of their names, and no name occurs twice, whatever the order in which they were written. Sets,
/// and dictionaries that are not keyed containers, are sequences sorted by the bytes of their entries; Swift's hash
/// order never shows. That includes `TreeSet` and `TreeDictionary` of swift-collections. (Only a type that calls
/// `encode(to:)` of such a set or dictionary itself, instead of giving it to a container, bypasses the sorting.)
///
/// Fields are stored with their names. A field that is added later and read with `decodeIfPresent` leaves old logs
/// readable, ``EvolvedCodable`` declares renamed and dropped fields, and a dump of the log can be read. The price is
/// the size of the names.
/// Integers are stored by value, not by type, so a field may later get a wider type.
///
/// ## Limits
///
/// Values are nested at most 64 deep, and the state in a snapshot at most 256. Strings, byte arrays, sequences and
/// structures are shorter than 4 GiB. Invalid bytes never trap: every length is checked before it is used, integers and
/// lengths must be in their shortest form, fields must be in order, and no bytes may follow the value.
public enum BinaryCoder {
    /// Returns the maximum depth of nested values.
    /// - Parameter state: Nil unless the value is a state.
    static func depthLimit(for state: StateCoding?) -> Int { state == nil ? 64 : StateCoding.depthLimit }

    /// Returns the encoded `value`.
    /// - Throws: ``BinaryCodingError`` if the value is nested too deeply or too large, or if its `encode(to:)` breaks
    ///   the rules of `Encoder`; or the error of its `encode(to:)`.
    public static func encode<Value: Encodable>(_ value: Value) throws -> [UInt8] {
        var bytes: [UInt8] = []
        try append(value, to: &bytes)
        return bytes
    }

    /// Appends the encoded `value` to `bytes`. Throws like `encode`.
    public static func append<Value: Encodable>(_ value: Value, to bytes: inout [UInt8]) throws {
        try append(value, to: &bytes, state: nil)
    }

    @inline(__always)
    static func append<Value: Encodable>(_ value: Value, to bytes: inout [UInt8], state: StateCoding?) throws {
        if try DirectPath.write(value, to: &bytes) { return }
        try BinaryEncodingContext.withBytes(of: value, state: state) { bytes.append(raw: $0) }
    }

    /// Decodes a value from `bytes`, which must contain nothing else.
    /// - Parameter strictly: Whether a stored field that the type does not read is an error, unless it is nil or the
    ///   type writes the same value again. Use it for data that must not be lost.
    /// - Throws: ``BinaryCodingError`` if they are not a valid value of this type; or the error of its `init(from:)`.
    public static func decode<Value: Decodable>(
        _ type: Value.Type, from bytes: UnsafeRawBufferPointer, strictly: Bool = false
    ) throws -> Value {
        try decode(type, from: bytes, strictly: strictly, state: nil)
    }

    @inline(__always)
    static func decode<Value: Decodable>(
        _ type: Value.Type, from bytes: UnsafeRawBufferPointer, strictly: Bool, state: StateCoding?
    ) throws -> Value {
        let source = BinarySource(buffer: bytes)
        let end = try source.end(ofValueAt: 0, limit: bytes.count)
        guard end == bytes.count else { throw BinaryCodingError.malformed("has more bytes after the value", at: end) }
        // A container has no direct path, so it skips the calls of the closure.
        if source.isContainer(at: 0) {
            return try decodeInContext(type, from: source, strictly: strictly, state: state)
        }
        return try DirectPath.read(type, from: source, at: 0) {
            try decodeInContext(type, from: source, strictly: strictly, state: state)
        }
    }

    private static func decodeInContext<Value: Decodable>(
        _ type: Value.Type, from source: BinarySource, strictly: Bool, state: StateCoding?
    ) throws -> Value {
        let context = BinaryDecodingContext(source: source, isStrict: strictly, state: state)
        defer { context.close() }
        do {
            return try context.decode(type, at: 0, depth: 0)
        } catch let error as DecodingError {
            throw BinaryCodingError(error)
        }
    }

    /// Returns whether `bytes` may be an encoded value with fields, or a sequence.
    package static func mayBeContainer(_ bytes: [UInt8]) -> Bool {
        bytes.first == BinaryTag.fields || bytes.first == BinaryTag.sequence
    }

    /// Decodes a value from an array, with the same options and errors as from a buffer.
    public static func decode<Value: Decodable>(
        _ type: Value.Type, from bytes: [UInt8], strictly: Bool = false
    ) throws -> Value {
        try bytes.withUnsafeBytes { raw in try decode(type, from: raw, strictly: strictly) }
    }
}

/// The first byte of an encoded value. ``BinaryCoder`` has the table.
enum BinaryTag {
    static var nothing: UInt8 { 0x00 }
    static var some: UInt8 { 0x01 }
    static var no: UInt8 { 0x02 }
    static var yes: UInt8 { 0x03 }
    static var float: UInt8 { 0x04 }
    static var double: UInt8 { 0x05 }
    static var text: UInt8 { 0x06 }
    static var bytes: UInt8 { 0x07 }
    static var sequence: UInt8 { 0x08 }
    static var fields: UInt8 { 0x09 }
    /// The low three bits of an integer's tag are the logarithm of its size.
    static var natural: UInt8 { 0x10 }
    static var negative: UInt8 { 0x18 }

    /// The size of the header of a sequence or of fields: the tag and four bytes of length.
    static var containerHeader: Int { 5 }

    static func name(of tag: UInt8) -> String {
        switch tag {
        case nothing: "nil"
        case some: "a nested optional"
        case no, yes: "a Bool"
        case float: "a Float"
        case double: "a Double"
        case text: "a String"
        case bytes: "bytes"
        case sequence: "a sequence"
        case fields: "fields"
        case natural...natural + 4, negative...negative + 4: "an integer"
        default: "the unknown tag \(tag)"
        }
    }
}
