import RaftCore
import RaftPlatform

/// Appends to a file in whole blocks that bypass the page cache (`O_DIRECT`).
///
/// The kernel clears each new page of the cache, which costs more than the rest of a write. A large file
/// would also displace more useful pages. The first block goes through the cache, so small files are not affected.
///
/// `@unchecked Sendable`: it cannot be copied, owns its block, and changes it only in mutating functions.
struct DirectAppender: ~Copyable, @unchecked Sendable {
    static let blockBytes = 1 << 20

    private let block = UnsafeMutableRawBufferPointer.allocate(byteCount: blockBytes, alignment: 1 << 16)
    /// The size of the file, and the number of further bytes in `block`.
    private var written: UInt64 = 0
    private var waiting = 0
    /// Whether the file system has accepted every direct write so far.
    private var isDirect = true

    deinit { block.deallocate() }

    /// Appends to a file that was empty at first. After an error its content is unknown.
    mutating func append(_ bytes: UnsafeRawBufferPointer, to file: borrowing StorageFile) throws(StorageError) {
        let start = bytes.prefix(max(0, Self.blockBytes - Int(written)))
        try file.write(UnsafeRawBufferPointer(rebasing: start), at: written)
        written += UInt64(start.count)
        var rest = bytes.dropFirst(start.count)
        while !rest.isEmpty {
            let piece = UnsafeRawBufferPointer(rebasing: rest.prefix(Self.blockBytes - waiting))
            UnsafeMutableRawBufferPointer(rebasing: block[waiting...]).copyMemory(from: piece)
            waiting += piece.count
            rest = rest.dropFirst(piece.count)
            if waiting == Self.blockBytes { try flush(to: file) }
        }
    }

    /// Writes the bytes that wait. Call it after the last `append`.
    mutating func flush(to file: borrowing StorageFile) throws(StorageError) {
        let bytes = UnsafeRawBufferPointer(rebasing: block[..<waiting])
        isDirect = isDirect && waiting == Self.blockBytes && writeDirectly(bytes, to: file)
        // If the disk has a real fault, this write or the next sync reports it.
        if !isDirect { try file.write(bytes, at: written) }
        written += UInt64(waiting)
        waiting = 0
    }

    /// Returns whether `bytes` were written.
    private func writeDirectly(_ bytes: UnsafeRawBufferPointer, to file: borrowing StorageFile) -> Bool {
        Platform.bypassingCache(of: file.number) { (try? file.write(bytes, at: written)) != nil }
    }
}
