extension Snapshot {
    /// Verifies a body by reading it from beginning to end.
    /// - Parameter progressed: Called after each piece.
    /// - Throws: `StorageError` code `damaged` if size or checksum differ from this snapshot's.
    package func verify(_ reader: any SnapshotReader, progressed: () throws -> Void = {}) throws {
        var offset: UInt64 = 0
        var found: UInt32 = 0
        while offset < size {
            let bytes = try reader.read(at: offset, count: Int(min(1 << 20, size - offset)))
            guard !bytes.isEmpty else { break }
            offset += UInt64(bytes.count)
            try progressed()
            found = bytes.withUnsafeBytes { SnapshotBody.checksum(found, $0) }
        }
        guard offset == size, found == checksum else { throw damaged }
    }

    var damaged: StorageError {
        StorageError(.damaged, "snapshot \(id) is damaged: its checksum does not match its bytes")
    }
}
