import RaftMembership

/// A store for the bodies of snapshots, separate from the log.
///
/// `StorageProvider.durable(in:named:)` keeps them in files. An implementation is plain synchronous code that may block
/// as long as a disk does; the framework calls it on separate queues. At most one body is written by this node, and at
/// most one is received, at a time. Several threads may read bodies meanwhile.
///
/// A body becomes valid when a commit names it (`StorageBatch.snapshot`). After a crash before that commit it is
/// garbage, unless it was being received: then the transfer resumes where it stopped. After that commit, remove the
/// bodies of earlier positions as soon as they are no longer read. Keep later ones: the next commit may name them.
package protocol SnapshotStore: AnyObject, Sendable {
    /// Starts the body of a snapshot that this node takes. Removes the rest of an earlier attempt.
    /// - Throws: `StorageError`.
    func create() throws -> any SnapshotWriter

    /// Starts or continues the body of `snapshot`, which another node sends. Removes the received part of any other
    /// snapshot (rule S1).
    /// - Throws: `StorageError`.
    func resume(_ snapshot: Snapshot) throws -> any SnapshotWriter

    /// Opens a finished body. It stays readable when a newer one replaces it.
    /// - Throws: `StorageError` code `missing` if there is no such body.
    func open(_ snapshot: SnapshotID) throws -> any SnapshotReader
}

/// The body of a snapshot while it is written. Used by one thread at a time. Closes its file when it is deallocated.
package protocol SnapshotWriter: AnyObject, Sendable {
    /// The number of bytes written. A continued transfer starts with more than zero.
    var size: UInt64 { get }

    /// Appends bytes.
    /// - Throws: `StorageError`; code `full` if there is no space. After any other error the body is rewritten from the
    ///   start.
    func append(_ bytes: UnsafeRawBufferPointer) throws

    /// Announces that the body will be read soon, so that it is worth keeping in a cache. Default: does nothing.
    func expectReader()

    /// Completes the body. When this returns, the body is durable and `open` finds it.
    func finish(as snapshot: Snapshot) throws

    /// Removes the body, unless it is finished.
    func discard()
}

extension SnapshotWriter {
    package func expectReader() {}
}

/// The finished body of a snapshot. Used by several threads at once.
package protocol SnapshotReader: AnyObject, Sendable {
    /// Returns `count` bytes from `offset` on; fewer only at the end.
    /// - Throws: `StorageError`.
    func read(at offset: UInt64, count: Int) throws -> [UInt8]
}

/// A temporary file with the unsent part of a snapshot. It is deleted when it is released, or when the process exits.
package protocol SnapshotSpool: SnapshotReader {
    /// Appends bytes. Used by the thread that reads.
    /// - Throws: `StorageError`.
    func append(_ bytes: UnsafeRawBufferPointer) throws
}

extension Snapshot {
    /// Verifies a body by reading it from beginning to end.
    /// - Parameter progressed: Called after each piece.
    /// - Returns: The first eight bytes, which name the format.
    /// - Throws: `StorageError` code `corrupt` if size or checksum differ from this snapshot's.
    @discardableResult
    package func verify(_ reader: any SnapshotReader, progressed: () throws -> Void = {}) throws -> [UInt8] {
        var header: [UInt8] = []
        var offset: UInt64 = 0
        var found: UInt32 = 0
        while offset < size {
            let bytes = try reader.read(at: offset, count: Int(min(1 << 20, size - offset)))
            guard !bytes.isEmpty else { break }
            header += bytes.prefix(8 - header.count)
            offset += UInt64(bytes.count)
            try progressed()
            found = bytes.withUnsafeBytes { CRC32C.checksum($0, after: found) }
        }
        guard offset == size, found == checksum else { throw corrupt }
        return header
    }

    var corrupt: StorageError {
        StorageError(.corrupt, "snapshot \(id) is corrupt: its checksum does not match its bytes")
    }
}
