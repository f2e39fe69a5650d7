package import RaftClient
public import RaftCore
import RaftPlatform

extension RaftBackup {
    /// The size of the backup file in bytes.
    package var fileSize: UInt64 { header(taken: 0).fileBytes }

    /// Streams the backup file to `output`, in chunks of about 256 KiB. It has the format of `raftctl backup`.
    ///
    /// ```swift
    /// try await node.backup().write { bytes in try await upload(bytes) }
    /// ```
    ///
    /// No more than four chunks are read ahead of `output`.
    /// - Throws: `RaftError` of code `snapshotFailed` or `cancelled`, the client's error if it loses its connection to
    ///   the node, or the error of `output`. The file is then incomplete, and `restore` rejects it.
    public func write(to output: ([UInt8]) async throws -> Void) async throws {
        var encoder = try BackupEncoder(header(taken: WallClock.nanoseconds() / 1_000_000))
        try await readBody { body in
            let bytes = try verified { try encoder.encode(body) }
            if !bytes.isEmpty { try await output(bytes) }
        }
        try await output(try verified { try encoder.finish() })
        didComplete()
    }

    /// Writes the backup to a file. The file gets its name only when it is complete, verified and synced.
    /// - Parameters:
    ///   - taken: The time for the file's header, in milliseconds since 1970.
    ///   - progress: Gets the bytes of the snapshot that are written, and its size.
    /// - Returns: The header, and the size of the file in bytes.
    /// - Throws: `RaftError`, or `StorageError` for errors of the file.
    package func write(
        to file: BackupFileWriter, taken: UInt64, progress: (UInt64, UInt64) -> Void
    ) async throws -> (header: BackupHeader, fileBytes: UInt64) {
        let header = header(taken: taken)
        try file.begin(header)
        var written: UInt64 = 0
        try await readBody { bytes in
            progress(written, snapshot.size)
            try file.append(bytes)
            written += UInt64(bytes.count)
        }
        let fileBytes = try file.finish()
        didComplete()
        return (header, fileBytes)
    }

    /// Passes the body to `output`, chunk by chunk. Reads a few chunks at once, because each may need a round trip.
    private func readBody(to output: ([UInt8]) async throws -> Void) async throws {
        let read = makeReader()
        let size = BackupHeader.defaultChunkBytes
        for start in stride(from: 0, to: snapshot.size, by: 4 * size) {
            if Task.isCancelled { throw RaftError(.cancelled, "the task that wrote the backup was cancelled") }
            let chunks = try await withThrowingTaskGroup(of: (offset: UInt64, bytes: [UInt8]).self) { group in
                for offset in stride(from: start, to: min(snapshot.size, start + UInt64(4 * size)), by: size) {
                    let wanted = Int(min(UInt64(size), snapshot.size - offset))
                    group.addTask { (offset, try checked(try await read(offset, wanted), has: wanted)) }
                }
                return try await group.reduce(into: []) { $0.append($1) }
            }
            for chunk in chunks.sorted(by: { $0.offset < $1.offset }) { try await output(chunk.bytes) }
        }
    }

    /// Returns a function that reads the body without blocking the calling task. It may go back 4 MiB at most.
    package func makeReader() -> @Sendable (_ offset: UInt64, _ count: Int) async throws -> [UInt8] {
        switch body {
        case .remote(let read): return read
        case .file(let file):
            return { [checkState] offset, count in
                try checkState()
                return try await file.read(at: offset, count: count)
            }
        case .stream(let body):
            return { [checkState] offset, count in
                try checkState()
                return try await withCheckedContinuation { continuation in
                    body.stream.read(at: offset, count: count) { continuation.resume(returning: $0) }
                }.mapError(RaftError.snapshotUnavailable).get()
            }
        }
    }

    private func header(taken: UInt64) -> BackupHeader {
        BackupHeader(snapshot: snapshot, clusterName: clusterName, machine: machine, node: node, taken: taken)
    }

    private func checked(_ chunk: [UInt8], has count: Int) throws(RaftError) -> [UInt8] {
        guard chunk.count != count else { return chunk }
        throw RaftError(.snapshotFailed, "snapshot \(snapshot.id) gave \(chunk.count) bytes instead of \(count)")
    }

    private func verified(_ encode: () throws -> [UInt8]) throws(RaftError) -> [UInt8] {
        do { return try encode() } catch { throw RaftError(.snapshotFailed, "\(error)") }
    }
}

extension RaftClient {
    /// Writes a backup of the cluster to a file, as `raftctl backup` does. After an error the file is removed.
    package func backup(
        to file: BackupFileWriter, stale: Bool = false, taken: UInt64,
        progress: (UInt64, UInt64) -> Void = { _, _ in }
    ) async throws -> (header: BackupHeader, fileBytes: UInt64) {
        do {
            return try await backup(stale ? .stale : .linearizable).write(to: file, taken: taken, progress: progress)
        } catch {
            file.discard()
            throw error
        }
    }
}
