#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// A view of one row of a tree or of the history: a key and a payload.
///
/// It owns nothing. It is valid only while its rows are alive and unchanged.
///
/// The bytes are the length of the key (2), the length of the payload (2), the flags (1), the key and the payload.
/// Numbers are little-endian, so segments and snapshots contain rows as they are.
struct Row {
    struct Flags: OptionSet {
        let rawValue: UInt8

        /// The key is deleted. A tree does not count such a row.
        static var tombstone: Flags { Flags(rawValue: 1) }
        /// The row is a change in the history that has deleted its key.
        static var deletion: Flags { Flags(rawValue: 2) }
    }

    static var headerBytes: Int { 5 }

    let start: UnsafeRawPointer

    private var keyBytes: Int { Int(start.number(at: 0, as: UInt16.self)) }
    var flags: Flags { Flags(rawValue: start.load(fromByteOffset: 4, as: UInt8.self)) }
    var isTombstone: Bool { flags.rawValue & Flags.tombstone.rawValue != 0 }
    var key: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start + Self.headerBytes, count: keyBytes) }
    var payload: UnsafeRawPointer { start + Self.headerBytes + keyBytes }
    var payloadBytes: Int { Int(start.number(at: 2, as: UInt16.self)) }
    var bytes: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: start, count: Self.headerBytes + keyBytes + payloadBytes)
    }

    /// Writes the header and the key of a row, and returns the place of its payload.
    @inline(__always)
    static func write(
        at start: UnsafeMutableRawPointer, key: UnsafeRawBufferPointer, flags: Flags, payloadBytes: Int
    ) -> UnsafeMutableRawPointer {
        start.store(UInt16(key.count), at: 0)
        start.store(UInt16(payloadBytes), at: 2)
        start.store(flags.rawValue, at: 4)
        start.store(key, at: headerBytes)
        return start + headerBytes + key.count
    }
}

extension UnsafeRawPointer {
    /// Reads a little-endian number at any alignment.
    @inline(__always)
    func number<Number: FixedWidthInteger & BitwiseCopyable>(at offset: Int, as type: Number.Type = Number.self)
        -> Number
    {
        Number(littleEndian: loadUnaligned(fromByteOffset: offset, as: Number.self))
    }
}

extension UnsafeMutableRawPointer {
    /// Writes a little-endian number at any alignment.
    @inline(__always)
    func store<Number: FixedWidthInteger & BitwiseCopyable>(_ number: Number, at offset: Int) {
        storeBytes(of: number.littleEndian, toByteOffset: offset, as: Number.self)
    }

    @inline(__always)
    func store(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
        if let source = bytes.baseAddress { (self + offset).copyMemory(from: source, byteCount: bytes.count) }
    }
}

extension UnsafeRawBufferPointer {
    /// Returns a number below, equal to or above 0 if these bytes sort before, with or after `other`.
    @inline(__always)
    func compare(to other: UnsafeRawBufferPointer) -> Int {
        guard let left = baseAddress, let right = other.baseAddress else { return count - other.count }
        let common = count < other.count ? count : other.count
        // Most keys differ in their first words, and a call of `memcmp` costs more than comparing those.
        var offset = 0
        while offset < 32, offset &+ 8 <= common {
            let a: UInt64 = left.number(at: offset)
            let b: UInt64 = right.number(at: offset)
            if a != b { return a.byteSwapped < b.byteSwapped ? -1 : 1 }
            offset &+= 8
        }
        let order = offset == common ? 0 : memcmp(left + offset, right + offset, common &- offset)
        return order != 0 ? Int(order) : count &- other.count
    }

    func compare(to other: [UInt8]) -> Int { other.withUnsafeBytes { compare(to: $0) } }
}
