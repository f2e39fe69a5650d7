import RaftCore

/// The environment's record about the write-ahead log in front of it (rule D9).
///
/// Encoded in 24 bytes: the number of the environment (8), the number of the last write-ahead log record that the
/// environment contains (8), flags (4: bit 0 if the write-ahead log is in use), CRC-32C (4).
struct WriteAheadLogMarker: Hashable, Sendable {
    /// A random number that the write-ahead log also has, so that no environment takes the write-ahead log of another
    /// one.
    var environment: UInt64
    /// The number of the last write-ahead log record that the environment contains.
    var record: UInt64 = 0
    /// Whether the write-ahead log may have later records. False after a shutdown, which copies everything.
    var isInUse = false

    init(environment: UInt64) { self.environment = environment }

    func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: 24)
        writer.write(environment)
        writer.write(record)
        writer.write(UInt32(isInUse ? 1 : 0))
        writer.write(UInt32(0))
        writer.writeChecksum(at: 20)
        return writer.bytes
    }

    /// - Throws: `StorageError` code `corrupt`.
    init(decoding bytes: UnsafeRawBufferPointer, path: String) throws(StorageError) {
        do {
            var reader = ByteReader(bytes)
            environment = try reader.read()
            record = try reader.readBounded()
            let flags: UInt32 = try reader.read()
            guard flags <= 1, try reader.readChecksum() else { throw WireError.outOfBounds(16) }
            isInUse = flags == 1
            try reader.finish()
        } catch {
            throw StorageError(.corrupt, "\(path): the record about the write-ahead log has a wrong checksum")
        }
    }
}
