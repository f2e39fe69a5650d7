package import RaftCore

extension RaftClient {
    /// The maximum number of bytes of a backup in one response.
    package static var largestBackupChunk: Int { 1 << 20 }

    /// Takes a snapshot to be read with `backupChunk`. The leader takes it after confirming its leadership, so it
    /// contains everything acknowledged before this call. The node keeps it until it has not been read for a minute.
    /// - Parameter stale: Whether any node may take the snapshot, of what it has applied.
    /// - Throws: `RaftError`, with code `snapshotFailed` if no snapshot could be taken, and `overloaded` if too many
    ///   are being read.
    package func beginBackup(stale: Bool = false) async throws(RaftError) -> BackupOffer {
        try await perform(.backup(stale: stale)) { $0.backup }
    }

    /// Reads a part of a snapshot that `beginBackup` offered. Returns at most `count` bytes and at most
    /// `largestBackupChunk`, and fewer only at the end.
    /// - Throws: `RaftError`, with code `snapshotFailed` if the node no longer has the snapshot, and `connectionLost`
    ///   if it cannot be reached. In both cases begin a new backup.
    package func backupChunk(
        of snapshot: SnapshotID, at offset: UInt64, count: Int
    ) async throws(RaftError) -> [UInt8] {
        try await perform(.backupChunk(of: snapshot, at: offset, count: count)) { $0.bytes }
    }

    /// Writes a backup of the cluster to a file. The file gets its name only when it is complete, verified and synced.
    /// - Parameters:
    ///   - stale: See `beginBackup`.
    ///   - taken: The time for the file's header, in milliseconds since 1970.
    ///   - progress: Gets the bytes of the snapshot that are written, and its size.
    /// - Returns: The header, and the size of the file in bytes.
    /// - Throws: `RaftError`, or `StorageError` for errors of the file. The incomplete file is removed.
    package func backup(
        to file: BackupFileWriter, stale: Bool = false, taken: UInt64,
        progress: (UInt64, UInt64) -> Void = { _, _ in }
    ) async throws -> (header: BackupHeader, fileBytes: UInt64) {
        do {
            let offer = try await beginBackup(stale: stale)
            let header = BackupHeader(
                snapshot: offer.snapshot, clusterName: offer.clusterName, machine: offer.machine, node: offer.node,
                taken: taken)
            try file.begin(header)
            var offset: UInt64 = 0
            while offset < offer.snapshot.size {
                progress(offset, offer.snapshot.size)
                for bytes in try await chunks(of: offer.snapshot, from: offset) {
                    try file.append(bytes)
                    offset += UInt64(bytes.count)
                }
            }
            return (header, try file.finish())
        } catch {
            file.discard()
            throw error
        }
    }

    /// Returns the next few chunks, requested together. The client never receives more than it requested.
    private func chunks(of snapshot: Snapshot, from offset: UInt64) async throws -> [[UInt8]] {
        let size = BackupHeader.standardChunkBytes
        let offsets = stride(from: offset, to: min(snapshot.size, offset + UInt64(4 * size)), by: size)
        return try await withThrowingTaskGroup(of: (UInt64, [UInt8]).self) { group in
            for offset in offsets {
                group.addTask {
                    let wanted = Int(min(UInt64(size), snapshot.size - offset))
                    let bytes = try await self.backupChunk(of: snapshot.id, at: offset, count: wanted)
                    guard bytes.count == wanted else {
                        throw RaftError(
                            .protocolBroken, "received \(bytes.count) bytes instead of \(wanted)")
                    }
                    return (offset, bytes)
                }
            }
            var found: [(UInt64, [UInt8])] = []
            for try await chunk in group { found.append(chunk) }
            return found.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }
}
