/// The encoder of an event in a flight recording.
///
/// A slot has 256 bytes. Numbers are little-endian. A *text* is a length of one byte, followed by the UTF-8 bytes.
///
/// | offset | bytes | content |
/// |---|---|---|
/// | 0 | 8 | number of the event; 0 if the slot is unused or is being written |
/// | 8 | 8 | time, in nanoseconds since 1970 |
/// | 16 | 1 | level |
/// | 17 | 1 | number of fields |
/// | 18 | 1 | 1 if the event was too long and was cut |
/// | 19 | 1 | 0 |
/// | 20 | … | name of the kind (text), name of the module (text) |
/// | | … | for each field: key (text), type (0 signed, 1 unsigned, 2 text, 3 Boolean), value (8, 8, text, 1) |
/// | | … | message (text), if there is space for one |
struct FlightSlot {
    static let size = 256
    private static let bodyOffset = 20

    /// The memory of the slot. Nothing checks the bounds, so each write must first make sure that there is space.
    private let memory: UnsafeMutableRawPointer
    private var end = bodyOffset
    private var isTruncated = false

    /// - Parameter memory: A pointer to ``size`` bytes, which the caller owns.
    init(_ memory: UnsafeMutableRawPointer) { self.memory = memory }

    /// Writes the level and the time, and marks the slot as incomplete.
    mutating func begin(level: TraceLevel, time: UInt64) {
        memory.storeBytes(of: 0, as: UInt64.self)
        memory.storeBytes(of: time.littleEndian, toByteOffset: 8, as: UInt64.self)
        memory.storeBytes(of: UInt32(level.rawValue).littleEndian, toByteOffset: 16, as: UInt32.self)
    }

    /// Writes the number, which marks the slot as complete.
    mutating func finish(number: UInt64) {
        if end < Self.size { store(0, at: end) }
        if isTruncated { store(1, at: 18) }
        memory.storeBytes(of: number.littleEndian, as: UInt64.self)
    }

    /// The maximum number of bytes of a name, so that there is space for the fields.
    static let maximumNameLength = 64

    /// Appends a text, which is cut if it does not fit.
    @inline(__always)
    mutating func append(_ text: String, maximumLength: Int = 255) {
        let space = min(Self.size - end - 1, maximumLength)
        guard space >= 0 else {
            isTruncated = true
            return
        }
        let target = memory + end
        let length =
            text.utf8.withContiguousStorageIfAvailable { Self.write($0, to: target, space: space) }
            // All native Swift strings have contiguous storage, so that this does not happen on Linux.
            ?? Array(text.utf8).withUnsafeBufferPointer { Self.write($0, to: target, space: space) }
        let count = min(length, space)
        if count < length { isTruncated = true }
        end += 1 + count
    }

    /// Writes a length and at most `space` bytes, and returns the number of bytes before cutting.
    @inline(__always)
    private static func write(
        _ bytes: UnsafeBufferPointer<UInt8>, to target: UnsafeMutableRawPointer, space: Int
    ) -> Int {
        let count = min(bytes.count, space)
        target.storeBytes(of: UInt8(truncatingIfNeeded: count), as: UInt8.self)
        guard count > 0, let base = bytes.baseAddress else { return bytes.count }
        copy(from: UnsafeRawPointer(base), to: target + 1, count: count)
        return bytes.count
    }

    /// Copies bytes. For short texts, two overlapping integers are faster than a call of `memcpy`.
    @inline(__always)
    private static func copy(from source: UnsafeRawPointer, to target: UnsafeMutableRawPointer, count: Int) {
        @inline(__always)
        func copyBothEnds<Piece: BitwiseCopyable>(_ piece: Piece.Type) {
            let last = count - MemoryLayout<Piece>.size
            let first = source.loadUnaligned(as: piece)
            let second = (source + last).loadUnaligned(as: piece)
            target.storeBytes(of: first, as: piece)
            (target + last).storeBytes(of: second, as: piece)
        }
        switch count {
        case 8...16: copyBothEnds(UInt64.self)
        case 4...7: copyBothEnds(UInt32.self)
        case 2...3: copyBothEnds(UInt16.self)
        case 1: target.storeBytes(of: source.load(as: UInt8.self), as: UInt8.self)
        default: target.copyMemory(from: source, byteCount: count)
        }
    }

    /// Appends the event's fields and those fields of the context that the event does not replace.
    @inline(__always)
    mutating func append(_ fields: Span<TraceField>, context: [TraceField], keys: borrowing KeyBlocks) {
        var count: UInt8 = 0
        for field in context where !fields.indices.contains(where: { fields[$0].key == field.key }) {
            append(field.key, field.value, count: &count)
        }
        for index in fields.indices {
            // Most keys are in `KeyBlocks`. They are copied without a loop and without reference counting.
            let position = fields[index].position
            let lastStart = Self.size - MemoryLayout<KeyBlocks.Block>.size - 9
            guard position != 0, end <= lastStart else {
                append(fields[index].key, fields[index].value, count: &count)
                continue
            }
            let block = keys[position]
            // Read before the copy. Otherwise it would be read from the slot, whose memory is rarely in a cache.
            let length = Int(block[0])
            memory.storeBytes(of: block, toByteOffset: end, as: KeyBlocks.Block.self)
            end &+= 1 &+ length
            if let (type, bits) = fields[index].value.number {
                append(type, bits)
            } else {
                append(fields[index].value)
            }
            count &+= 1
        }
        store(count, at: 17)
    }

    /// Appends a field and increases `count`. Omits the field if there is no space for its key, its type and a number.
    private mutating func append(_ key: String, _ value: TraceValue, count: inout UInt8) {
        let length = key.utf8.count
        guard end + 1 + length + 1 + 8 <= Self.size, length < 64, count < 255 else {
            isTruncated = true
            return
        }
        append(key)
        append(value)
        count += 1
    }

    /// Appends a type and a value. The caller makes sure that there is space for a type and a number.
    @inline(__always)
    private mutating func append(_ value: TraceValue) {
        switch value {
        case .int(let value): append(TraceValue.intType, UInt64(bitPattern: value))
        case .uint(let value): append(TraceValue.uintType, value)
        case .string(let value):
            store(2, at: end)
            end &+= 1
            append(value)
        case .bool(let value):
            store(3, at: end)
            store(value ? 1 : 0, at: end &+ 1)
            end &+= 2
        }
    }

    @inline(__always)
    private mutating func append(_ type: UInt8, _ value: UInt64) {
        store(type, at: end)
        memory.storeBytes(of: value.littleEndian, toByteOffset: end &+ 1, as: UInt64.self)
        end &+= 9
    }

    @inline(__always)
    private func store(_ byte: UInt8, at offset: Int) {
        memory.storeBytes(of: byte, toByteOffset: offset, as: UInt8.self)
    }
}

extension TraceValue {
    fileprivate static var intType: UInt8 { 0 }
    fileprivate static var uintType: UInt8 { 1 }

    /// The type and the eight bytes of a number, or nil for other values.
    @inline(__always)
    fileprivate var number: (type: UInt8, bits: UInt64)? {
        switch self {
        case .int(let value): (Self.intType, UInt64(bitPattern: value))
        case .uint(let value): (Self.uintType, value)
        case .string, .bool: nil
        }
    }
}
