import RaftCore

/// A part of a mutated input, whose checksums and lengths are repaired in place.
///
/// Without that, nearly every input would fail at its first checksum. A field beyond the end reads as zero, and writing
/// it has no effect.
struct Repair {
    let bytes: UnsafeMutableRawBufferPointer
    private let includesLengths: Bool

    /// Mutates an input and repairs it. Some keep wrong lengths, and a few also wrong checksums.
    static func mutate(_ input: [UInt8], _ repair: (Repair) -> Void) -> [UInt8] {
        var result = input.mutated()
        let choice = Int.random(in: 0..<32)
        if choice > 0 {
            result.withUnsafeMutableBytes { repair(Repair(bytes: $0, includesLengths: choice >= 8)) }
        }
        return result
    }

    var count: Int { bytes.count }

    /// The little-endian number of four bytes at `offset`.
    subscript(offset: Int) -> Int {
        get { offset + 4 > count ? 0 : Int(bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self).littleEndian) }
        nonmutating set {
            guard offset + 4 <= count else { return }
            bytes.storeBytes(of: UInt32(newValue).littleEndian, toByteOffset: offset, as: UInt32.self)
        }
    }

    func part(from offset: Int, count length: Int = .max) -> Repair {
        let start = min(offset, count)
        let part = UnsafeMutableRawBufferPointer(rebasing: bytes[start..<start + min(max(0, length), count - start)])
        return Repair(bytes: part, includesLengths: includesLengths)
    }

    func checksum(after seed: Int = 0) -> Int {
        Int(CRC32C.checksum(UnsafeRawBufferPointer(bytes), after: UInt32(seed)))
    }

    func setLength(_ length: Int, at offset: Int) {
        guard includesLengths, length >= 0 else { return }
        self[offset] = length
    }

    /// Writes the checksum of all other bytes at `offset`.
    func setChecksum(at offset: Int) {
        self[offset] = part(from: offset + 4).checksum(after: part(from: 0, count: offset).checksum())
    }

    /// Repairs one frame. Members and clients have the same ones.
    func repairFrame() {
        setLength(count - 4, at: 0)
        self[4] = part(from: 8, count: self[0] - 4).checksum()
    }

    /// Repairs consecutive log entries. The last one takes the remaining bytes.
    func repairEntries() {
        var rest = self
        while rest.count >= EntryHeader.size {
            let payloadStart = EntryHeader.size + rest[24]
            if payloadStart + rest[28] + EntryHeader.size > rest.count {
                rest.setLength(rest.count - payloadStart, at: 28)
            }
            let entry = rest.part(from: 0, count: payloadStart + rest[28])
            entry.setChecksum(at: 4)
            rest = rest.part(from: entry.count)
        }
    }
}
