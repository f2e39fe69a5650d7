#if SQLite
import GRDBSQLite
import RaftCore
import RaftFiles

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The checksum at the end of each page of a database file, in bytes that SQLite reserves (rule C18).
///
/// | bytes, little-endian | content |
/// |---|---|
/// | 4 | the CRC-32C of the rest of the page |
/// | 4 | the *stamp*: the page's offset in the file divided by 8, plus 1, with the highest bit set |
///
/// Only the file has them. SQLite sees zeros there, and so do its write-ahead log and snapshots.
enum PageChecksums {
    static let pageSize = 4096
    static let size = 8
    /// The place in the first page of the number of reserved bytes.
    static let reserveField = 20

    /// Makes an empty database, or the copy that `VACUUM` writes, have pages with space for a checksum.
    static func reserveSpace(on connection: RawConnection) throws {
        // The first pragma would reset the reserved bytes.
        try connection.execute("PRAGMA page_size = \(pageSize)")
        var bytes = Int32(size)
        sqlite3_file_control(connection.handle, "main", SQLITE_FCNTL_RESERVE_BYTES, &bytes)
        try connection.execute("PRAGMA auto_vacuum = NONE")
    }

    /// Stores the checksum of the page that belongs at `offset`.
    static func seal(_ page: UnsafeMutableRawPointer, at offset: Int) {
        page.storeBytes(of: checksum(of: page, at: offset), toByteOffset: pageSize - size, as: UInt64.self)
    }

    /// Returns whether the page that was read at `offset` is intact, and replaces its checksum by zeros if so.
    static func unseal(_ page: UnsafeMutableRawPointer, at offset: Int) -> Bool {
        guard page.loadUnaligned(fromByteOffset: pageSize - size, as: UInt64.self) == checksum(of: page, at: offset)
        else { return false }
        page.storeBytes(of: 0, toByteOffset: pageSize - size, as: UInt64.self)
        return true
    }

    static func isBlank(_ page: UnsafeRawPointer) -> Bool {
        page.load(as: UInt8.self) == 0 && memcmp(page, page + 1, pageSize - 1) == 0
    }

    private static func checksum(of page: UnsafeRawPointer, at offset: Int) -> UInt64 {
        let content = CRC32C.checksum(UnsafeRawBufferPointer(start: page, count: pageSize - size))
        return (UInt64(content) | UInt64(stamp(at: offset)) << 32).littleEndian
    }

    private static func stamp(at offset: Int) -> UInt32 { UInt32(truncatingIfNeeded: offset / 8 + 1) | 1 << 31 }

    // MARK: Whole files

    /// Returns whether the pages of a file have checksums, even if its first page is corrupt.
    ///
    /// The header cannot decide that: release 0.1.0 reserves the bytes too, and leaves them zero, once it has installed
    /// a snapshot of a later one.
    /// - Parameter areExpected: Whether the file is known to be ours. Other programs use reserved bytes too.
    static func exist(in file: File, areExpected: Bool) throws -> Bool {
        let first = try Page(reading: file, at: 0)
        let trailer = first.bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: pageSize - size, as: UInt64.self) }
        if UInt64(littleEndian: trailer) >> 32 == stamp(at: 0) { return true }
        guard areExpected else { return false }
        if first.bytes[reserveField] >= size, trailer != 0 { return true }
        // SQLite opens a file whose first page is lost if the write-ahead log has that page.
        return try [pageSize, max(0, file.size() / pageSize - 1) * pageSize].contains { offset in
            var page = try Page(reading: file, at: offset)
            return page.bytes.withUnsafeMutableBytes { unseal($0.baseAddress.unsafelyUnwrapped, at: offset) }
        }
    }

    /// Returns whether the pages of a file have space for checksums.
    static func fit(in file: File) throws -> Bool {
        let first = try Page(reading: file, at: 0)
        return try first.number(at: 16, bytes: 2) == pageSize && first.bytes[reserveField] >= size
    }

    /// Adds the checksums to a file that has space for them, and syncs it. No connection may have it open.
    static func add(to file: File, progress: () -> Void) throws {
        // This turns the write-ahead mode on. SQLite would do that in its rollback mode, whose weak checksums let a
        // power failure put zeros over a nearly empty first page.
        try [UInt8]([2, 2]).withUnsafeBytes { try file.write($0, at: 18) }
        let free = try freePages(of: file, log: nil)
        for (number, offset) in zip(1..., stride(from: 0, to: try file.size(), by: pageSize)) {
            var page = try Page(reading: file, at: offset)
            try page.bytes.withUnsafeMutableBytes { bytes in
                // A free page that is a hole stays one, so that it takes no disk space.
                guard let start = bytes.baseAddress, !(free.contains(number) && isBlank(start)) else { return }
                seal(start, at: offset)
                try file.write(UnsafeRawBufferPointer(rebasing: bytes.suffix(size)), at: offset + pageSize - size)
            }
            if number.isMultiple(of: SQLiteSnapshot.bytesPerSync / pageSize) { try file.sync(dataOnly: true) }
            progress()
        }
        try file.sync()
    }

    /// Returns the leaves of SQLite's list of free pages. They have no content, so they may never have been written.
    ///
    /// A corrupt list gives a wrong set, and no error: SQLite's own read of that list reports it.
    static func freePages(of file: File, log: RecoveredWAL?) throws -> UsedPages {
        func read(_ number: Int) throws -> Page {
            try log?.page(number) ?? Page(reading: file, at: (number - 1) * pageSize)
        }
        let count = try file.size() / pageSize
        var leaves = UsedPages()
        var trunks = Set([0])
        var next = try read(1).number(at: 32)
        while trunks.insert(next).inserted {
            let trunk = try read(next)
            for slot in 0..<min(try trunk.number(at: 4), pageSize / 4 - 2) {
                let leaf = try trunk.number(at: 8 + 4 * slot)
                if leaf <= count { _ = leaves.insert(leaf) }
            }
            next = try trunk.number(at: 0)
        }
        return leaves
    }
}

extension Page {
    /// Reads a page as it is stored. What lies beyond the end of the file is zero.
    init(reading file: File, at offset: Int, count: Int = PageChecksums.pageSize) throws {
        var bytes = [UInt8](repeating: 0, count: count)
        _ = try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: offset) }
        self.init(bytes: bytes)
    }
}
#endif
