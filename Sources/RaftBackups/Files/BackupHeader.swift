package import RaftCore
import RaftFiles
package import RaftMembership

/// The header of a backup file: the cluster, the node, and the position of the state in it.
///
/// Encoded little-endian: magic `SRBK` (4 bytes), version (4, 1), CRC-32C of bytes 0–7 and 12 to the header's end (4),
/// length of the header (4), time of writing in milliseconds since 1970 (8), size of each chunk but the last (4),
/// reserved (4, zero), the node that took the snapshot (8), name of the cluster (2-byte length and UTF-8), kind of the
/// state machine (2-byte length and UTF-8; empty if unknown), the snapshot (4-byte length and `Snapshot.encoded()`).
package struct BackupHeader: Hashable, Sendable {
    /// The snapshot's position, configuration and cluster identity, and the size and checksum of its body.
    package var snapshot: Snapshot
    /// The operator's name for the cluster.
    package var clusterName: String
    /// The kind of state machine, as named in the node's settings. Empty if unknown.
    package var machine: String
    /// The node that took the snapshot.
    package var node: NodeID
    /// The time of writing in milliseconds since 1970, on the writer's clock.
    package var taken: UInt64
    /// The size of each chunk in bytes, except the last.
    package var chunkBytes: Int

    package static let version: UInt32 = 1
    /// The size of the chunks that this release writes.
    package static let defaultChunkBytes = 256 << 10
    /// The maximum size of a header or a chunk.
    static let maximumLength = 32 << 20
    static let maximumChunkBytes = 16 << 20
    static let magic: [UInt8] = [UInt8]("SRBK".utf8)
    static let endMagic: [UInt8] = [UInt8]("SRBE".utf8)
    /// The size of a chunk's own header, and of the end of the file.
    static let chunkHeadBytes = 8
    static let endBytes = 8
    /// The number of bytes up to and including the length field.
    static let fixedBytes = 16

    package init(
        snapshot: Snapshot, clusterName: String, machine: String, node: NodeID, taken: UInt64,
        chunkBytes: Int = BackupHeader.defaultChunkBytes
    ) {
        self.snapshot = snapshot
        self.clusterName = clusterName
        self.machine = machine
        self.node = node
        self.taken = taken
        self.chunkBytes = chunkBytes
    }

    package func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: 256)
        writer.write(Self.magic)
        writer.write(Self.version)
        writer.write(UInt32(0))
        writer.write(UInt32(0))
        writer.write(taken)
        writer.write(UInt32(chunkBytes))
        writer.write(UInt32(0))
        writer.write(node.rawValue)
        writer.writeString(clusterName)
        writer.writeString(machine)
        writer.writeBlock(snapshot.encoded())
        writer.replace(at: 12, with: UInt32(writer.count))
        writer.writeChecksum(at: 8)
        return writer.bytes
    }

    /// Returns the length of the header.
    /// - Parameter bytes: The first `fixedBytes` of the file, or fewer if it is shorter.
    static func length(beginning bytes: [UInt8], _ path: String) throws(StorageError) -> Int {
        guard bytes.starts(with: magic) else {
            try rejectCompressed(bytes, path)
            throw StorageError(.corrupt, "\(path) is not a backup file: use a file that raftctl backup has written")
        }
        guard bytes.count >= fixedBytes else {
            throw StorageError(.corrupt, "\(path) is truncated: it ends at byte \(bytes.count), within its header")
        }
        let length = bytes.withUnsafeBytes {
            Int(UInt32(littleEndian: $0.loadUnaligned(fromByteOffset: 12, as: UInt32.self)))
        }
        guard length > fixedBytes, length <= maximumLength else {
            throw StorageError(.corrupt, "\(path) is corrupt at byte 12: its header cannot be \(length) bytes long")
        }
        return length
    }

    /// Throws if the first bytes of a file are those of a compressed one.
    static func rejectCompressed(_ bytes: [UInt8], _ path: String) throws(StorageError) {
        guard case .compressed(let name, let command) = BinaryFormat(of: bytes) else { return }
        throw StorageError(
            .foreign,
            "\(path) is compressed with \(name): decompress it with '\(command)', and pipe the "
                + "output into the command restore, with - as the file name")
    }

    /// - Parameter bytes: Exactly the header.
    init(decoding bytes: [UInt8], _ path: String) throws(StorageError) {
        do {
            self = try bytes.withUnsafeBytes { raw in try Self(raw) }
        } catch let error as StorageError where error.code == .tooNew {
            throw StorageError(.tooNew, "\(path): \(error)")
        } catch {
            throw StorageError(
                .corrupt, "\(path) is corrupt within its header, bytes 0 to \(bytes.count - 1): \(error)")
        }
    }

    private init(_ bytes: UnsafeRawBufferPointer) throws {
        var reader = ByteReader(bytes)
        _ = try reader.readRaw(4)
        let version: UInt32 = try reader.read()
        guard version > 0, try reader.readChecksum() else {
            throw StorageError(.corrupt, "the checksum does not match its bytes")
        }
        guard version == Self.version else {
            throw StorageError.laterFormat(of: "the backup", version: Int(version), known: Int(Self.version))
        }
        _ = try reader.read(UInt32.self)
        taken = try reader.read()
        chunkBytes = Int(try reader.read(UInt32.self))
        _ = try reader.read(UInt32.self)
        node = NodeID(try reader.read())
        clusterName = try reader.readString()
        machine = try reader.readString()
        let length = Int(try reader.read(UInt32.self))
        snapshot = try Snapshot(decoding: try reader.readRaw(length))
        try reader.finish()
        guard (1...Self.maximumChunkBytes).contains(chunkBytes) else {
            throw StorageError(.corrupt, "chunks of \(chunkBytes) bytes are not allowed")
        }
        // Limits the size, so that calculations with the size of the file cannot overflow.
        guard snapshot.size > 0, snapshot.size < 1 << 58 else {
            throw StorageError(.corrupt, "a state of \(snapshot.size) bytes is not allowed")
        }
    }

    // MARK: Where things are

    var chunkCount: UInt64 { (snapshot.size + UInt64(chunkBytes) - 1) / UInt64(chunkBytes) }

    /// The size of the whole file in bytes.
    package var fileBytes: UInt64 { fileBytes(headerBytes: encoded().count) }

    /// Returns the size of the whole file if its header has `length` bytes.
    func fileBytes(headerBytes length: Int) -> UInt64 {
        UInt64(length) + snapshot.size + chunkCount * UInt64(Self.chunkHeadBytes) + UInt64(Self.endBytes)
    }
}
