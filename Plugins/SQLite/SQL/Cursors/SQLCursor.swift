#if SQLite
import Dispatch
import RaftCore
import RaftFiles
import Synchronization

/// The rows of queries that are too many for one reply, which a member keeps in pages for its client to fetch.
///
/// A query runs to its end before the first page is fetched, and the pages go to a temporary file, as for a cursor
/// `WITH HOLD` in PostgreSQL. Pausing the statement instead would save that disk space. But a slow reader would then
/// hold a snapshot, which blocks checkpoints, or within a transaction the write lock, which blocks all writers.
///
/// Pass it to ``ReplicatedConnection/setCursor(_:)``, run statements, and call ``finish()``. The first 1 MiB of rows
/// stays in the results, so small queries use no pages. ``SQLResult/pages`` names those with the further rows.
public final class SQLCursor: Sendable {
    /// The name under which a member keeps the pages. It is random, because whoever knows it can read them.
    public typealias ID = String

    private enum Content {
        case file(Range<Int>)
        case memory([UInt8])
    }

    private struct State {
        /// The memory that the results may still use for rows.
        var allowance = SQLCursor.resultBytes
        /// The member's cursors; nil until this one has a page, and so takes one of their slots.
        var owner: OpenCursors?
        /// Each page, with the memory of its decoded rows.
        var pages: [(content: Content, rowBytes: Int)] = []
        var file: File?
        /// The size of the file, which is all granted by the ``QueryQuota``.
        var fileBytes = 0
        /// The sum of `rowBytes` of the pages that are in memory.
        var unwrittenBytes = 0
    }

    /// The memory of the rows that stay in the results of all queries together.
    static let resultBytes = 1 << 20
    /// The memory of the decoded rows at which a page is full. It bounds what a gateway and a client hold at a time.
    static let pageBytes = 512 << 10

    private let state = Mutex(State())

    /// Creates a cursor. It holds no resources until it has a page.
    public init() {}

    deinit {
        let (owner, file, bytes) = state.withLock { ($0.owner, $0.file.take(), $0.fileBytes) }
        owner?.releaseSlot(freeing: bytes)
        // Closing a large file blocks, and this may be an event loop.
        if let file { DispatchQueue.global().async { withExtendedLifetime(file) {} } }
    }

    /// Hands the pages over to the member, which keeps them until they are closed, or idle for a minute.
    ///
    /// - Returns: The name for `rows(onPage:ofCursor:guarantee:)`; nil if there are no pages.
    public func finish() -> ID? { state.withLock { $0.owner }?.add(self) }

    var usesDisk: Bool { state.withLock { $0.fileBytes > 0 } }
    var pageCount: Int { state.withLock { $0.pages.count } }

    /// Returns whether a row may stay in its result. After the first one that may not, none may.
    func admitsToResult(bytes: Int) -> Bool {
        state.withLock { state in
            state.allowance -= bytes
            return state.allowance >= 0
        }
    }

    /// Appends an encoded page.
    ///
    /// Without disk space, pages stay in memory up to the limit of a whole reply. So a member that is low on space
    /// still answers every query that needs no cursor.
    func append(_ page: [UInt8], rowBytes: Int, among cursors: OpenCursors) throws(SQLError) {
        try state.withLock { state throws(SQLError) in
            if state.owner == nil {
                try cursors.takeSlot()
                state.owner = cursors
            }
            do throws(StorageError) {
                state.pages.append((.file(try Self.write(page, in: &state, among: cursors)), rowBytes))
            } catch {
                state.unwrittenBytes += rowBytes
                guard state.unwrittenBytes <= cursors.maximumResultBytes else {
                    let reason = "the rows need more than \(state.fileBytes >> 20) MiB of temporary disk space"
                    throw SQLError(.limit, "\(reason): \(error.message); select fewer rows, or free disk space")
                }
                state.pages.append((.memory(page), rowBytes))
            }
        }
    }

    private static func write(_ page: [UInt8], in state: inout State, among cursors: OpenCursors) throws(StorageError)
        -> Range<Int>
    {
        let file = if let file = state.file { file } else { try cursors.makeFile() }
        state.file = file
        guard cursors.quota.take(page.count, in: cursors.path) else {
            throw StorageError(.full, "the queries of a node share half of what is free beyond raft.diskReserve")
        }
        let start = state.fileBytes
        state.fileBytes += page.count
        try page.withUnsafeBytes { bytes in Result { () throws(StorageError) in try file.write(bytes, at: start) } }
            .get()
        return start..<state.fileBytes
    }

    /// Returns an encoded page. Blocks on disk I/O.
    func page(_ number: Int) throws(SQLError) -> [UInt8] {
        let (content, file) = state.withLock { ($0.pages.indices.contains(number) ? $0.pages[number] : nil, $0.file) }
        switch content?.content {
        case nil: throw SQLError(.invalid, "the cursor has no page \(number)")
        case .memory(let bytes): return bytes
        case .file(let range):
            do {
                return try [UInt8](unsafeUninitializedCapacity: range.count) { buffer, count in
                    let bytes = UnsafeMutableRawBufferPointer(start: buffer.baseAddress, count: range.count)
                    count = try file?.read(into: bytes, at: range.lowerBound) ?? 0
                }
            } catch {
                throw SQLError(.aborted, "the cursor's rows cannot be read: \(error); run the query again")
            }
        }
    }

    /// Returns a result with the rows of its pages; nil if they exceed the limit of a whole reply.
    func whole(_ result: SQLResult) throws(SQLError) -> SQLResult? {
        let fits = state.withLock { state in
            state.pages[result.pages].reduce(0) { $0 + $1.rowBytes } <= state.owner?.maximumResultBytes ?? 0
        }
        guard fits else { return nil }
        var whole = result
        whole.pages = 0..<0
        for number in result.pages { whole.rows += try SQLFormat.rows(inPage: try page(number)) }
        return whole
    }
}
#endif
