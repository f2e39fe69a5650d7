package import RaftCore

/// Makes the bytes of a backup file from the body of a snapshot.
package struct BackupEncoder {
    package let header: BackupHeader
    /// The bytes of the file that were not returned yet.
    private var output: [UInt8]
    /// The number of bytes of the body so far, including those in `chunk`.
    private var bodyBytes: UInt64 = 0
    private var chunk: [UInt8] = []
    private var bodyChecksum: UInt32 = 0
    private var fileChecksum: UInt32 = 0

    /// - Throws: `StorageError` code `corrupt` for a snapshot without a state.
    package init(_ header: BackupHeader) throws(StorageError) {
        guard header.snapshot.size > 0 else {
            throw StorageError(.corrupt, "snapshot \(header.snapshot.id) of node \(header.node) has no state")
        }
        self.header = header
        output = header.encoded()
    }

    /// Takes bytes of the body, in pieces of any size, and returns the next bytes of the file.
    package mutating func encode(_ bytes: [UInt8]) throws(StorageError) -> [UInt8] {
        guard bodyBytes + UInt64(bytes.count) <= header.snapshot.size else {
            throw StorageError(.corrupt, "received more than the expected \(header.snapshot.size) bytes")
        }
        bodyBytes += UInt64(bytes.count)
        bodyChecksum = BackupFile.checksum(bodyChecksum, bytes)
        var rest = bytes[...]
        while !rest.isEmpty {
            let part = rest.prefix(header.chunkBytes - chunk.count)
            chunk += part
            rest = rest.dropFirst(part.count)
            if chunk.count == header.chunkBytes { endChunk() }
        }
        return drainOutput()
    }

    /// Returns the last bytes of the file.
    /// - Throws: `StorageError` code `corrupt` if the body does not match the header.
    package mutating func finish() throws(StorageError) -> [UInt8] {
        guard bodyBytes == header.snapshot.size, bodyChecksum == header.snapshot.checksum else {
            throw StorageError(
                .corrupt,
                "the received data is not snapshot \(header.snapshot.id): it has \(bodyBytes) bytes and another "
                    + "checksum")
        }
        if !chunk.isEmpty { endChunk() }
        output += BackupHeader.endMagic
        let last = drainOutput()
        var end = ByteWriter(capacity: 4)
        end.write(fileChecksum)
        return last + end.bytes
    }

    private mutating func endChunk() {
        var head = ByteWriter(capacity: BackupHeader.chunkHeadBytes)
        head.write(UInt32(chunk.count))
        head.write(BackupFile.checksum(chunk))
        output += head.bytes
        output += chunk
        chunk.removeAll(keepingCapacity: true)
    }

    private mutating func drainOutput() -> [UInt8] {
        defer { output = [] }
        fileChecksum = BackupFile.checksum(fileChecksum, output)
        return output
    }
}
