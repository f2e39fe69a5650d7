#if SQLite
import RaftCore

/// The destination of the rows of a running query: first its result, and then the pages of a cursor.
final class RowPager {
    private let cursor: SQLCursor
    private let cursors: OpenCursors
    /// The encoded rows that are in no page yet, and the memory that they take when decoded.
    private var page = ByteWriter()
    private var rowBytes = 0

    init(filling cursor: SQLCursor, among cursors: OpenCursors) {
        self.cursor = cursor
        self.cursors = cursors
    }

    /// Adds a row that takes `bytes` of memory.
    func add(_ row: [SQLValue], bytes: Int, to result: inout SQLResult) throws(SQLError) {
        guard !cursor.admitsToResult(bytes: bytes) else { return result.rows.append(row) }
        page.write(row: row)
        rowBytes += bytes
        if rowBytes >= SQLCursor.pageBytes { try finishPage(of: &result) }
    }

    /// Appends the remaining rows as a page. Call it at the end of each statement: a page belongs to one result.
    func finishPage(of result: inout SQLResult) throws(SQLError) {
        guard rowBytes > 0 else { return }
        try cursor.append(page.bytes, rowBytes: rowBytes, among: cursors)
        let end = cursor.pageCount
        result.pages = (end - result.pages.count - 1)..<end
        page = ByteWriter(capacity: min(page.count, SQLCursor.pageBytes))
        rowBytes = 0
    }
}
#endif
