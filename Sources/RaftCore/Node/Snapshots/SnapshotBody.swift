import RaftCoding
import RaftMembership

/// The binary format of a snapshot.
///
/// All numbers are little-endian. A snapshot has the magic number `RSNP` (4 bytes), the version (4 bytes, value 1), the
/// length of the framework's record (4 bytes), the record with the client sessions, and the state machine's data.
package enum SnapshotBody {
    private static let magic: UInt32 = 0x504E_5352

    /// Writes a snapshot and makes it durable.
    /// - Parameters:
    ///   - onYield: Called while the view works without output. It cancels by an error.
    ///   - willWrite: Called before each piece, with its size. It may block, and cancels by an error.
    /// - Returns: `snapshot` with its size and checksum.
    package static func write(
        _ view: any SnapshotView, record: [UInt8] = [], as snapshot: Snapshot, to writer: any SnapshotWriter,
        onYield: @escaping () throws -> Void = {}, willWrite: (Int) throws -> Void = { _ in }
    ) throws -> Snapshot {
        let snapshot = try encode(view, record: record, as: snapshot, onYield: onYield) { piece in
            try willWrite(piece.count)
            try writer.append(piece)
        }
        try writer.finish(as: snapshot)
        return snapshot
    }

    /// Passes the body of a snapshot to `output`, in pieces.
    /// - Parameter onYield: Called while the view works without output. It cancels by an error.
    /// - Returns: `snapshot` with its size and checksum.
    static func encode(
        _ view: any SnapshotView, record: [UInt8], as snapshot: Snapshot, onYield: @escaping () throws -> Void = {},
        to output: (UnsafeRawBufferPointer) throws -> Void
    ) throws -> Snapshot {
        var snapshot = snapshot
        try withoutActuallyEscaping(output) { output in
            let sink = SnapshotSink(version: snapshot.configuration.membership.machineVersion) { bytes in
                // A view may pass its whole state at once.
                for start in stride(from: 0, to: bytes.count, by: SnapshotThrottle.pieceBytes) {
                    let piece = UnsafeRawBufferPointer(rebasing: bytes[start...].prefix(SnapshotThrottle.pieceBytes))
                    snapshot.checksum = CRC32C.checksum(piece, after: snapshot.checksum)
                    snapshot.size += UInt64(piece.count)
                    try output(piece)
                }
            }
            sink.onYield = onYield
            try sink.write(magic)
            try sink.write(UInt32(1))
            guard let length = UInt32(exactly: record.count) else {
                throw StorageError(.misuse, "the record of client sessions is too large: \(record.count) bytes")
            }
            try sink.write(length)
            try sink.write(record)
            try view.write(to: sink)
            try sink.flush()
        }
        return snapshot
    }

    /// Verifies the checksum of a body, and then that this release knows its format.
    /// - Throws: `StorageError` code `corrupt` or `tooNew`, or the error of the reader.
    package static func verify(_ snapshot: Snapshot, from reader: any SnapshotReader, progressed: () -> Void) throws {
        try snapshot.verify(reader, progressed: progressed).withUnsafeBytes { bytes in
            var header = ByteReader(bytes)
            guard bytes.count == 8, try header.read(UInt32.self) == magic else { return }
            try check(format: header.read(UInt32.self), of: snapshot)
        }
    }

    private static func check(format: UInt32, of snapshot: Snapshot) throws {
        guard format == 1 else {
            throw StorageError.laterFormat(of: "snapshot \(snapshot.id)", version: Int(format), known: 1)
        }
    }

    /// Passes the state machine's data to `consume`, and verifies the checksum of the whole snapshot.
    package static func read(
        _ snapshot: Snapshot, from reader: any SnapshotReader, isCancelled: () -> Bool,
        _ consume: (SnapshotSource) throws -> Void
    ) throws {
        try withoutActuallyEscaping(isCancelled) { isCancelled in
            try readState(snapshot, from: reader) { _ in
                if isCancelled() { throw StorageError(.io, "the node is shutting down") }
            } consume: {
                try consume($1)
            }
        }
    }

    /// Reads a snapshot as `read` does, and also passes the framework's record to `consume`.
    /// - Parameter onProgress: Called regularly, with the number of bytes that are left. It cancels by an error.
    package static func readState(
        _ snapshot: Snapshot, from reader: any SnapshotReader, onProgress: @escaping (UInt64) throws -> Void,
        consume: ([UInt8], SnapshotSource) throws -> Void
    ) throws {
        var offset: UInt64 = 0
        var found: UInt32 = 0
        let version = snapshot.configuration.membership.machineVersion
        let source = SnapshotSource(count: snapshot.size, version: version) { count in
            let bytes = try reader.read(at: offset, count: count)
            offset += UInt64(bytes.count)
            found = bytes.withUnsafeBytes { CRC32C.checksum($0, after: found) }
            // An on-disk state must learn of corruption before it commits.
            guard offset < snapshot.size || found == snapshot.checksum else { throw snapshot.corrupt }
            return bytes
        }
        source.onProgress = onProgress
        guard try source.read(UInt32.self) == magic else {
            throw StorageError(.corrupt, "snapshot \(snapshot.id) is corrupt: it has no valid header")
        }
        try check(format: source.read(UInt32.self), of: snapshot)
        let record = try source.read(Int(try source.read(UInt32.self)))
        do {
            try consume(record, source)
        } catch let error as StorageError where error.code == .tooNew {
            throw StorageError(.tooNew, "snapshot \(snapshot.id): \(error)")
        } catch let error as BinaryCodingError where offset == snapshot.size {
            // The checksum is verified, so another release has written this.
            throw StorageError(.tooNew, error.reasonToHalt(at: "snapshot \(snapshot.id)"))
        } catch {
            throw StorageError(.corrupt, "snapshot \(snapshot.id) cannot be read by the state machine: \(error)")
        }
        guard source.remaining == 0 else {
            throw StorageError(
                .corrupt,
                "snapshot \(snapshot.id): `restore(from:)` did not read the last \(source.remaining) bytes")
        }
        guard found == snapshot.checksum else { throw snapshot.corrupt }
    }
}
