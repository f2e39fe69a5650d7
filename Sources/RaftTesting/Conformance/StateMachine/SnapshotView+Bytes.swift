package import RaftCore

extension SnapshotView {
    /// Returns everything that the view writes.
    /// - Parameters:
    ///   - pieceSize: the number of bytes that the sink collects before it passes them on.
    ///   - version: the version of the state machine that is in use. By default the latest one is.
    package func bytes(pieceSize: Int = 256 << 10, version: Int = .max) throws -> [UInt8] {
        var bytes: [UInt8] = []
        let sink = SnapshotSink(pieceSize: pieceSize, version: version) { bytes.append(contentsOf: $0) }
        try write(to: sink)
        try sink.flush()
        return bytes
    }

    /// Returns the bytes from which the digest is computed.
    func bytesForDigest(version: Int = .max) throws -> [UInt8] {
        var bytes: [UInt8] = []
        let sink = SnapshotSink(pieceSize: 4096, version: version) { bytes.append(contentsOf: $0) }
        try writeForDigest(to: sink)
        try sink.flush()
        return bytes
    }
}

extension SnapshotSource {
    /// Creates a source that gives `bytes`, at most `pieceSize` at a time.
    /// - Parameter limit: the number of bytes after which reading fails; nil if it does not.
    package convenience init(
        _ bytes: [UInt8], pieceSize: Int = .max, version: Int = .max, failingAfter limit: Int? = nil
    ) {
        var offset = 0
        self.init(count: UInt64(bytes.count), version: version) { count in
            let end = min(offset + min(count, pieceSize), limit ?? bytes.count)
            guard end > offset || limit == nil else {
                throw StorageError(.io, "the body cannot be read at byte \(offset)")
            }
            defer { offset = end }
            return Array(bytes[offset..<end])
        }
    }
}
