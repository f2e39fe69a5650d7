#if SQLite
import GRDBSQLite
import RaftCore

/// A set of page numbers, such as those in a snapshot. The others are free, and the receiver rebuilds the free list.
struct UsedPages {
    private var words: [UInt64] = []
    private(set) var count = 0
    /// The highest number that was inserted.
    private(set) var last = 0

    init() {}

    /// Finds the pages of all tables and indexes in the commit that `connection` has pinned.
    ///
    /// Returns nil if SQLite was built without `dbstat`, or if there are pages of other kinds, as with
    /// `auto_vacuum`. All pages must be copied then.
    init?(of connection: RawConnection, check: () throws -> Void) throws {
        let free = Int(try connection.run("PRAGMA freelist_count"))
        guard free > 0, sqlite3_compileoption_used("ENABLE_DBSTAT_VTAB") != 0 else { return nil }
        // A table of the application may have the name `dbstat`.
        try connection.execute("CREATE VIRTUAL TABLE IF NOT EXISTS temp._raft_pages USING dbstat(main)")
        let rows = try RawStatement("SELECT pageno FROM temp._raft_pages", on: connection.handle)
        while try rows.step() {
            try check()
            guard insert(Int(rows.integer(at: 0))) else { return nil }
        }
        let size = try connection.run("PRAGMA page_size")
        let total = try connection.run("PRAGMA page_count")
        guard count + free == Self.count(through: Int(total), pageSize: Int(size)) else { return nil }
    }

    /// Returns the number of the page at 1 GiB. SQLite keeps its locks there, so it is neither used nor free.
    static func lockPage(pageSize: Int) -> Int { (1 << 30) / pageSize + 1 }

    /// Returns the number of pages up to `last` that are used or free.
    static func count(through last: Int, pageSize: Int) -> Int {
        last >= lockPage(pageSize: pageSize) ? last - 1 : last
    }

    func contains(_ page: Int) -> Bool { page <= last && words[page / 64] >> (page % 64) & 1 == 1 }

    /// Adds a page, and returns whether it is new.
    mutating func insert(_ page: Int) -> Bool {
        guard page > 0, !contains(page) else { return false }
        words += repeatElement(0, count: max(0, page / 64 + 1 - words.count))
        words[page / 64] |= 1 << (page % 64)
        count += 1
        last = max(last, page)
        return true
    }

    mutating func remove(_ page: Int) {
        guard contains(page) else { return }
        words[page / 64] &= ~(1 << (page % 64))
        count -= 1
    }

    /// Makes SQLite's list of free pages from the missing ones. The file ends with the last used page.
    /// - Parameters:
    ///   - first: The first page, whose header is changed.
    ///   - write: Stores a page of the list.
    func listFreePages(in first: inout Page, write: (Page, _ number: Int) throws -> Void) throws {
        let size = first.bytes.count
        // SQLite itself leaves the last six slots empty.
        let slots = (size - Int(first.bytes[20])) / 4 - 8
        var trunk = 0
        var free = 0
        var group: [Int] = []
        // From the end, so that the first pages are used first.
        for number in (1...last).reversed() {
            if !contains(number), number != Self.lockPage(pageSize: size) { group.append(number) }
            guard group.count > slots || number == 1, let own = group.first else { continue }
            var page = Page(bytes: [UInt8](repeating: 0, count: size))
            let numbers = [trunk, group.count - 1] + group.dropFirst().reversed()
            for (slot, value) in numbers.enumerated() { page.set(value, at: 4 * slot) }
            try write(page, own)
            trunk = own
            free += group.count
            group = []
        }
        first.set(last, at: 28)
        first.set(trunk, at: 32)
        first.set(free, at: 36)
    }
}
#endif
