import RaftClient
public import RaftCore
import RaftPlatform

extension RaftBackup {
    /// The size of the backup file in bytes.
    public var fileSize: UInt64 { header(taken: 0).fileBytes }

    /// Passes the backup file to `output`, in pieces of about 256 KiB. It has the format of `raftctl backup`.
    ///
    /// ```swift
    /// try await node.backup().write { bytes in try await upload(bytes) }
    /// ```
    ///
    /// The next piece is read only when `output` has returned.
    /// - Throws: `RaftError` of code `snapshotFailed` or `cancelled`, or what `output` throws. The file is then
    ///   incomplete, and `restore` refuses it.
    public func write(to output: ([UInt8]) async throws -> Void) async throws {
        var encoder = try BackupEncoder(header(taken: WallClock.nanoseconds() / 1_000_000))
        let count = encoder.header.chunkBytes
        let read = makeReader()
        for offset in stride(from: 0, to: snapshot.size, by: count) {
            if Task.isCancelled { throw RaftError(.cancelled, "the task that wrote the backup was cancelled") }
            let body = try await read(offset, count)
            let bytes = try verified { try encoder.encode(body) }
            if !bytes.isEmpty { try await output(bytes) }
        }
        try await output(try verified { try encoder.finish() })
    }

    /// Returns a function that reads the body in order, without blocking the calling task.
    private func makeReader() -> (_ offset: UInt64, _ count: Int) async throws -> [UInt8] {
        switch body {
        case .file(let file): return { try await file.read(at: $0, count: $1) }
        case .copy(let copy):
            let reader = CopyReader(copy)
            let thread = WorkerThread(name: "raft-backup")
            return { offset, count in
                try await withCheckedContinuation { continuation in
                    thread.schedule {
                        continuation.resume(returning: Result { try reader.read(at: offset, count: count) })
                    }
                }.mapError(RaftError.notCopied).get()
            }
        }
    }

    private func header(taken: UInt64) -> BackupHeader {
        BackupHeader(snapshot: snapshot, clusterName: clusterName, machine: machine, node: node, taken: taken)
    }

    private func verified(_ encode: () throws -> [UInt8]) throws(RaftError) -> [UInt8] {
        do { return try encode() } catch { throw RaftError(.snapshotFailed, "\(error)") }
    }
}
