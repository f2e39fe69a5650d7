#if SQLite
import GRDBSQLite

/// The disk space that one transaction takes in the write-ahead log and in temporary files, and a quota for it.
///
/// It counts below SQLite's pager, so it sees sorts and index builds too, and a page that is rewritten counts once.
/// It covers the files that were opened while a meter was current.
///
/// `@unchecked Sendable`: only the thread that uses the connection uses it.
final class WriteMeter: @unchecked Sendable {
    @TaskLocal static var current: WriteMeter?

    /// The most bytes that all files have taken at one time, with a write that was rejected.
    private(set) var peak = 0
    private let quota: Int
    /// The written part of each open file.
    private var extents: [UnsafeMutablePointer<sqlite3_file>: Range<Int>] = [:]
    private var total = 0

    /// - Parameter quota: The bytes beyond which writes fail with `SQLITE_FULL`.
    init(quota: Int) { self.quota = quota }

    var isExceeded: Bool { peak > quota }

    /// Returns the bytes that were written to the write-ahead log of a connection.
    func logBytes(of connection: RawConnection) -> Int {
        var file: UnsafeMutablePointer<sqlite3_file>?
        sqlite3_file_control(connection.handle, "main", SQLITE_FCNTL_JOURNAL_POINTER, &file)
        return file.flatMap { extents[$0]?.count } ?? 0
    }

    private func admitsWrite(of range: Range<Int>, to file: UnsafeMutablePointer<sqlite3_file>) -> Bool {
        let old = extents[file] ?? range.lowerBound..<range.lowerBound
        let new = min(old.lowerBound, range.lowerBound)..<max(old.upperBound, range.upperBound)
        extents[file] = new
        total += new.count - old.count
        peak = max(peak, total)
        return total <= quota
    }

    private func remove(_ file: UnsafeMutablePointer<sqlite3_file>) {
        total -= extents.removeValue(forKey: file)?.count ?? 0
    }

    // MARK: The methods of files

    private static let tables = MethodTables { methods in
        methods.xWrite = { file, bytes, count, offset in
            guard let file, let write = file.pointee.pMethods[1].xWrite else { return SQLITE_IOERR }
            let range = Int(offset)..<Int(offset) + Int(count)
            guard WriteMeter.current?.admitsWrite(of: range, to: file) != false else { return SQLITE_FULL }
            return write(file, bytes, count, offset)
        }
        methods.xClose = { file in
            guard let file, let close = file.pointee.pMethods[1].xClose else { return SQLITE_IOERR }
            WriteMeter.current?.remove(file)
            return close(file)
        }
    }

    /// Meters a file that has just been opened, if a meter is current.
    static func attach(to file: UnsafeMutablePointer<sqlite3_file>) {
        if current != nil { tables.install(on: file) }
    }
}
#endif
