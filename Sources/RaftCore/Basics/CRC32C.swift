import CRaftChecksum

/// The CRC-32C (Castagnoli) checksum, which detects corruption in files and messages. It is hardware-accelerated.
public enum CRC32C {
    /// Returns the checksum of `bytes`.
    /// - Parameter seed: The checksum of the bytes before these, to compute that of both.
    public static func checksum(_ bytes: UnsafeRawBufferPointer, after seed: UInt32 = 0) -> UInt32 {
        guard let base = bytes.baseAddress else { return seed }
        return raft_crc32c(seed, base, bytes.count)
    }

    /// Returns the checksum of an array.
    /// - Parameter seed: The checksum of the bytes before these, to compute that of both.
    public static func checksum(_ bytes: [UInt8], after seed: UInt32 = 0) -> UInt32 {
        bytes.withUnsafeBytes { checksum($0, after: seed) }
    }
}

// Records on disk contain their own checksum, because no lower layer provides one (rule D3): CRC-32C over every byte
// except the four bytes of the checksum.

extension ByteWriter {
    /// Writes the checksum of all bytes at `offset`, where four bytes were reserved for it.
    package mutating func writeChecksum(at offset: Int) {
        replace(at: offset, with: bytes.withUnsafeBytes { recordChecksum($0, at: offset) })
    }
}

extension ByteReader {
    /// Reads the checksum of the record, which fills the whole `buffer`, and returns whether it matches.
    package mutating func readChecksum() throws(WireError) -> Bool {
        let expected = recordChecksum(buffer, at: offset)
        return try read() == expected
    }
}

/// Returns the checksum of a record; 0 if the bytes are too short for a checksum at `offset`.
private func recordChecksum(_ record: UnsafeRawBufferPointer, at offset: Int) -> UInt32 {
    let rest = record.count - offset - 4
    guard rest >= 0, let base = record.baseAddress else { return 0 }
    return raft_crc32c(raft_crc32c(0, base, offset), base + offset + 4, rest)
}
