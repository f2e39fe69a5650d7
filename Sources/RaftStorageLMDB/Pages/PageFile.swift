import RaftCore
import RaftFiles
import RaftPlatform

/// An environment's file, read page by page with plain reads.
///
/// LMDB maps the file into memory. There, a page that is missing or unreadable raises a signal that terminates the
/// process. A plain read returns an error instead, so every page is checked here before LMDB opens the file.
struct PageFile: ~Copyable {
    let file: StorageFile
    /// The newer of the two meta pages, which LMDB will use.
    let meta: MetaPage

    /// - Throws: `StorageError` code `corrupt` if the file is not an environment, or is shorter than its meta page
    ///   says; `tooNew` if a later LMDB has written it.
    init(opening path: String) throws {
        let file = try StorageFile(opening: path, O_RDONLY)
        let meta = try Self.newerMeta(of: file)
        self.meta = meta
        self.file = file
    }

    private static func newerMeta(of file: borrowing StorageFile) throws -> MetaPage {
        let size = try file.size()
        var metas: [MetaPage] = []
        // The second meta page starts after the first, whose size is known only once the first is read.
        var offset: UInt64 = 0
        for _ in 0..<2 {
            var bytes = [UInt8](repeating: 0, count: MetaPage.size)
            _ = try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: offset) }
            guard let meta = bytes.withUnsafeBytes({ MetaPage($0) }) else {
                if metas.isEmpty, bytes.withUnsafeBytes(MetaPage.isOfLMDB1) {
                    throw StorageError(
                        .tooNew,
                        "\(file.path) has the format of LMDB 1.0, but the storage lmdb reads only that of LMDB 0.9: "
                            + "if a first start with LMDB 1.0 has left it, remove the file; otherwise convert it with "
                            + "mdb_dump of 1.0 and mdb_load of 0.9")
                }
                throw StorageError(
                    .corrupt,
                    "\(file.path) is corrupt: page \(metas.count) is not a valid meta page")
            }
            metas.append(meta)
            offset = UInt64(meta.pageSize)
        }
        // LMDB has no checksums, but corruption does not give both pages the same later version.
        if metas[0].version == metas[1].version, metas[0].version > MetaPage.dataVersion {
            throw StorageError.laterFormat(
                of: "LMDB's file \(file.path)", version: Int(metas[0].version), known: Int(MetaPage.dataVersion))
        }
        let newer = metas[0].transaction >= metas[1].transaction ? metas[0] : metas[1]
        // Commits alternate between the two pages, so their transaction numbers differ by one and tell which page is
        // which.
        guard metas[0].pageSize == metas[1].pageSize, metas.allSatisfy({ $0.version == MetaPage.dataVersion }),
            metas[0].transaction.isMultiple(of: 2), newer.transaction % 2 == (newer == metas[0] ? 0 : 1),
            newer.transaction == 0 || newer.transaction - 1 == min(metas[0].transaction, metas[1].transaction)
        else {
            throw StorageError(.corrupt, "\(file.path) is corrupt: its two meta pages disagree")
        }
        let expected = (newer.lastPage + 1) * UInt64(newer.pageSize)
        guard size >= expected else {
            throw StorageError(
                .corrupt, "\(file.path) is corrupt: it has \(size) bytes, but must have at least \(expected)")
        }
        return newer
    }

    /// The number of bytes of the file that are in use.
    var usedBytes: UInt64 { (meta.lastPage + 1) * UInt64(meta.pageSize) }

    /// Fills `buffer` with the pages that start at `page`.
    func read(_ page: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(StorageError) {
        let count = try file.read(into: buffer, at: page * UInt64(meta.pageSize))
        guard count == buffer.count else {
            throw StorageError(.corrupt, "\(file.path) is corrupt: it ends before page \(page)")
        }
    }

    /// Writes both meta pages again with their present content, and syncs them.
    ///
    /// If the previous process died or failed between writing a meta page and syncing it, the page cache differs from
    /// the disk. Trusting the cache could lose later acknowledged writes (rule D1), and overwriting pages that the meta
    /// page on disk still refers to would destroy the file. Afterwards disk and cache agree, and everything that the
    /// meta pages refer to was synced before they were first written.
    func settleMetaPages() throws {
        let target = try StorageFile(opening: file.path, O_RDWR | O_DSYNC)
        for page in 0..<UInt64(2) {
            var bytes = [UInt8](repeating: 0, count: meta.pageSize)
            try bytes.withUnsafeMutableBytes { try read(page, into: $0) }
            try bytes.withUnsafeBytes { try target.write($0, at: page * UInt64(meta.pageSize)) }
        }
    }

    /// Copies all pages in use to a new file at `path`, and syncs it.
    /// - Parameter progressed: Called after each piece.
    func copy(to path: String, progressed: () -> Void) throws {
        let target = try StorageFile(opening: path, O_RDWR | O_CREAT | O_TRUNC)
        target.disableCopyOnWrite()
        var buffer = [UInt8](repeating: 0, count: 1 << 20)
        var offset: UInt64 = 0
        while offset < usedBytes {
            let count = Int(min(usedBytes - offset, UInt64(buffer.count)))
            try buffer.withUnsafeMutableBytes { raw in
                let piece = UnsafeMutableRawBufferPointer(rebasing: raw[..<count])
                try read(offset / UInt64(meta.pageSize), into: piece)
                try target.write(UnsafeRawBufferPointer(piece), at: offset)
            }
            offset += UInt64(count)
            progressed()
        }
        try target.synchronize()
        // Drops the cache, so that verifying the copy reads the device if the system permits.
        Platform.dropCachedPages(of: target.number, from: 0, count: 0)
    }
}
