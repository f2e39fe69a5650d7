/// A fast path for types that need no `Encoder`: integers, `Bool`, `Float`, `Double`, `String`, `[UInt8]` and optionals
/// of those.
///
/// The type of a generic value is compared with the types of the same size. These few pointer comparisons are cheaper
/// than a dynamic cast to a protocol, which costs more than the encoding itself. If the compiler knows the type, they
/// disappear.
enum DirectPath {
    /// Appends `value` if it has one of these types, else returns false.
    @inline(__always)
    static func write<Value>(_ value: Value, to bytes: inout some ByteSink & ~Copyable) throws -> Bool {
        switch MemoryLayout<Value>.size {
        case 1:
            return try put(value, as: UInt8.self, &bytes) || put(value, as: Bool.self, &bytes)
                || put(value, as: Int8.self, &bytes) || putOptional(value, as: Bool.self, &bytes)
        case 2:
            return try put(value, as: UInt16.self, &bytes) || put(value, as: Int16.self, &bytes)
                || putOptional(value, as: UInt8.self, &bytes) || putOptional(value, as: Int8.self, &bytes)
        case 3:
            return try putOptional(value, as: UInt16.self, &bytes) || putOptional(value, as: Int16.self, &bytes)
        case 4:
            return try put(value, as: UInt32.self, &bytes) || put(value, as: Int32.self, &bytes)
                || put(value, as: Float.self, &bytes)
        case 5:
            return try putOptional(value, as: UInt32.self, &bytes) || putOptional(value, as: Int32.self, &bytes)
                || putOptional(value, as: Float.self, &bytes)
        case 8:
            return try put(value, as: Int.self, &bytes) || put(value, as: UInt64.self, &bytes)
                || put(value, as: Int64.self, &bytes) || put(value, as: UInt.self, &bytes)
                || put(value, as: Double.self, &bytes) || put(value, as: [UInt8].self, &bytes)
                || putOptional(value, as: [UInt8].self, &bytes)
        case 9:
            return try putOptional(value, as: Int.self, &bytes) || putOptional(value, as: UInt64.self, &bytes)
                || putOptional(value, as: Int64.self, &bytes) || putOptional(value, as: UInt.self, &bytes)
                || putOptional(value, as: Double.self, &bytes)
        case 16:
            return try put(value, as: String.self, &bytes) || putOptional(value, as: String.self, &bytes)
                || put(value, as: UInt128.self, &bytes) || put(value, as: Int128.self, &bytes)
        case 17:
            return try putOptional(value, as: UInt128.self, &bytes) || putOptional(value, as: Int128.self, &bytes)
        default:
            return false
        }
    }

    /// Returns the value at `offset` if it has one of these types, else the result of `otherwise`. (For a result of
    /// type `Value?` the type would be looked up at run time, which takes longer than everything else.)
    @inline(__always)
    static func read<Value>(
        _ type: Value.Type, from source: BinarySource, at offset: Int, otherwise: () throws -> Value
    ) throws -> Value {
        switch MemoryLayout<Value>.size {
        case 1:
            if type == UInt8.self { return try get(UInt8.self, source, at: offset) }
            if type == Bool.self { return try get(Bool.self, source, at: offset) }
            if type == Int8.self { return try get(Int8.self, source, at: offset) }
            if type == Bool?.self { return try getOptional(Bool.self, source, at: offset) }
        case 2:
            if type == UInt16.self { return try get(UInt16.self, source, at: offset) }
            if type == Int16.self { return try get(Int16.self, source, at: offset) }
            if type == UInt8?.self { return try getOptional(UInt8.self, source, at: offset) }
            if type == Int8?.self { return try getOptional(Int8.self, source, at: offset) }
        case 3:
            if type == UInt16?.self { return try getOptional(UInt16.self, source, at: offset) }
            if type == Int16?.self { return try getOptional(Int16.self, source, at: offset) }
        case 4:
            if type == UInt32.self { return try get(UInt32.self, source, at: offset) }
            if type == Int32.self { return try get(Int32.self, source, at: offset) }
            if type == Float.self { return try get(Float.self, source, at: offset) }
        case 5:
            if type == UInt32?.self { return try getOptional(UInt32.self, source, at: offset) }
            if type == Int32?.self { return try getOptional(Int32.self, source, at: offset) }
            if type == Float?.self { return try getOptional(Float.self, source, at: offset) }
        case 8:
            if type == Int.self { return try get(Int.self, source, at: offset) }
            if type == UInt64.self { return try get(UInt64.self, source, at: offset) }
            if type == Int64.self { return try get(Int64.self, source, at: offset) }
            if type == UInt.self { return try get(UInt.self, source, at: offset) }
            if type == Double.self { return try get(Double.self, source, at: offset) }
            if type == [UInt8].self { return try get([UInt8].self, source, at: offset) }
            if type == [UInt8]?.self { return try getOptional([UInt8].self, source, at: offset) }
        case 9:
            if type == Int?.self { return try getOptional(Int.self, source, at: offset) }
            if type == UInt64?.self { return try getOptional(UInt64.self, source, at: offset) }
            if type == Int64?.self { return try getOptional(Int64.self, source, at: offset) }
            if type == UInt?.self { return try getOptional(UInt.self, source, at: offset) }
            if type == Double?.self { return try getOptional(Double.self, source, at: offset) }
        case 16:
            if type == String.self { return try get(String.self, source, at: offset) }
            if type == String?.self { return try getOptional(String.self, source, at: offset) }
            if type == UInt128.self { return try get(UInt128.self, source, at: offset) }
            if type == Int128.self { return try get(Int128.self, source, at: offset) }
        case 17:
            if type == UInt128?.self { return try getOptional(UInt128.self, source, at: offset) }
            if type == Int128?.self { return try getOptional(Int128.self, source, at: offset) }
        default: break
        }
        return try otherwise()
    }

    // Below, `unsafeBitCast` converts a type only to itself: the line before compares the types.

    @inline(__always)
    private static func put<Value, Direct: DirectValue>(
        _ value: Value, as direct: Direct.Type, _ bytes: inout some ByteSink & ~Copyable
    ) throws -> Bool {
        guard Value.self == direct else { return false }
        try unsafeBitCast(value, to: direct).append(to: &bytes)
        return true
    }

    @inline(__always)
    private static func putOptional<Value, Direct: DirectValue>(
        _ value: Value, as direct: Direct.Type, _ bytes: inout some ByteSink & ~Copyable
    ) throws -> Bool {
        guard Value.self == Direct?.self else { return false }
        if let content = unsafeBitCast(value, to: Direct?.self) {
            try content.append(to: &bytes)
        } else {
            bytes.append(byte: BinaryTag.nothing)
        }
        return true
    }

    @inline(__always)
    private static func get<Value, Direct: DirectValue>(
        _ direct: Direct.Type, _ source: BinarySource, at offset: Int
    ) throws -> Value {
        unsafeBitCast(try Direct.read(from: source, at: offset), to: Value.self)
    }

    @inline(__always)
    private static func getOptional<Value, Direct: DirectValue>(
        _ direct: Direct.Type, _ source: BinarySource, at offset: Int
    ) throws -> Value {
        let isNil = try source.byte(at: offset) == BinaryTag.nothing
        return unsafeBitCast(isNil ? nil : try Direct.read(from: source, at: offset), to: Value.self)
    }
}

/// A type that is written and read without an `Encoder`.
protocol DirectValue {
    func append(to bytes: inout some ByteSink & ~Copyable) throws(BinaryCodingError)
    static func read(from source: BinarySource, at offset: Int) throws(BinaryCodingError) -> Self
}

extension FixedWidthInteger {
    @inline(__always)
    func append(to bytes: inout some ByteSink & ~Copyable) {
        if Self.bitWidth > 64, Int64(exactly: self) == nil, UInt64(exactly: self) == nil {
            appendWide(to: &bytes)
        } else if self >= 0 {
            Self.append(UInt64(truncatingIfNeeded: self), to: &bytes)
        } else {
            Self.append(negative: Int64(truncatingIfNeeded: self), to: &bytes)
        }
    }

    static func read(from source: BinarySource, at offset: Int) throws(BinaryCodingError) -> Self {
        try source.integer(Self.self, at: offset)
    }

    private static func append(_ value: UInt64, to bytes: inout some ByteSink & ~Copyable) {
        let kind = BinaryTag.natural
        if value <= UInt8.max {
            bytes.append(tag: kind, UInt8(truncatingIfNeeded: value))
        } else if value <= UInt16.max {
            bytes.append(tag: kind + 1, UInt16(truncatingIfNeeded: value))
        } else if value <= UInt32.max {
            bytes.append(tag: kind + 2, UInt32(truncatingIfNeeded: value))
        } else {
            bytes.append(tag: kind + 3, value)
        }
    }

    private static func append(negative value: Int64, to bytes: inout some ByteSink & ~Copyable) {
        let kind = BinaryTag.negative
        if value >= Int8.min {
            bytes.append(tag: kind, Int8(truncatingIfNeeded: value))
        } else if value >= Int16.min {
            bytes.append(tag: kind + 1, Int16(truncatingIfNeeded: value))
        } else if value >= Int32.min {
            bytes.append(tag: kind + 2, Int32(truncatingIfNeeded: value))
        } else {
            bytes.append(tag: kind + 3, value)
        }
    }

    private func appendWide(to bytes: inout some ByteSink & ~Copyable) {
        if self >= 0 {
            bytes.append(tag: BinaryTag.natural + 4, UInt128(truncatingIfNeeded: self))
        } else {
            bytes.append(tag: BinaryTag.negative + 4, Int128(truncatingIfNeeded: self))
        }
    }
}

extension Int: DirectValue {}
extension Int8: DirectValue {}
extension Int16: DirectValue {}
extension Int32: DirectValue {}
extension Int64: DirectValue {}
extension Int128: DirectValue {}
extension UInt: DirectValue {}
extension UInt8: DirectValue {}
extension UInt16: DirectValue {}
extension UInt32: DirectValue {}
extension UInt64: DirectValue {}
extension UInt128: DirectValue {}

extension Bool: DirectValue {
    func append(to bytes: inout some ByteSink & ~Copyable) { bytes.append(byte: self ? BinaryTag.yes : BinaryTag.no) }

    static func read(from source: BinarySource, at offset: Int) throws(BinaryCodingError) -> Bool {
        try source.bool(at: offset)
    }
}

extension Float: DirectValue {
    func append(to bytes: inout some ByteSink & ~Copyable) { bytes.append(tag: BinaryTag.float, bitPattern) }

    static func read(from source: BinarySource, at offset: Int) throws(BinaryCodingError) -> Float {
        try source.float(at: offset)
    }
}

extension Double: DirectValue {
    func append(to bytes: inout some ByteSink & ~Copyable) { bytes.append(tag: BinaryTag.double, bitPattern) }

    static func read(from source: BinarySource, at offset: Int) throws(BinaryCodingError) -> Double {
        try source.double(at: offset)
    }
}

extension String: DirectValue {
    func append(to bytes: inout some ByteSink & ~Copyable) throws(BinaryCodingError) {
        bytes.append(byte: BinaryTag.text)
        try bytes.append(lengthAndTextOf: self)
    }

    static func read(from source: BinarySource, at offset: Int) throws(BinaryCodingError) -> String {
        try source.text(at: offset)
    }
}

extension Array: DirectValue where Element == UInt8 {
    func append(to bytes: inout some ByteSink & ~Copyable) throws(BinaryCodingError) {
        bytes.append(byte: BinaryTag.bytes)
        try bytes.append(length: count)
        withUnsafeBytes { bytes.append(raw: $0) }
    }

    static func read(from source: BinarySource, at offset: Int) throws(BinaryCodingError) -> [UInt8] {
        try source.bytes(at: offset)
    }
}
