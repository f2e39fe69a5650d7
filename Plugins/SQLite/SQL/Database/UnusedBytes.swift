#if SQLite
import RaftCore
import RaftFiles

/// Overwrites with zeros all parts of a database file that hold no data. They may have deleted rows.
///
/// `VACUUM` would do that too, but it needs the application's functions and collations, and space for another copy.
/// <https://sqlite.org/fileformat2.html> describes the pages.
struct UnusedBytes {
    private let file: File
    private var pageSize = 512
    /// The bytes of a page without those that extensions reserve.
    private var usable = 512
    /// The number of pages that were not visited yet. It breaks a cycle in a corrupt file.
    private var remaining = 1

    /// Clears a file that no connection has open.
    /// - Parameter roots: The first page of each table and index.
    static func clear(in file: File, roots: [Int]) throws {
        var bytes = UnusedBytes(file: file)
        var firstTrunk = 0
        var size = 0
        var reserved = 0
        try bytes.edit(1) { header in
            size = try header.number(at: 16, bytes: 2)
            reserved = try header.number(at: 20, bytes: 1)
            firstTrunk = try header.number(at: 32)
        }
        bytes.pageSize = size == 1 ? 65536 : size
        bytes.usable = bytes.pageSize - reserved
        bytes.remaining = try file.size() / bytes.pageSize
        try bytes.clearFreeList(from: firstTrunk)
        var pages = [1] + roots
        while let page = pages.popLast() { pages += try bytes.clearTreePage(page) }
    }

    private mutating func clearFreeList(from first: Int) throws {
        var trunk = first
        while trunk != 0 {
            var leaves: [Int] = []
            try edit(trunk) { page in
                for leaf in 0..<(try page.number(at: 4)) { leaves.append(try page.number(at: 8 + 4 * leaf)) }
                try page.clear(from: 8 + 4 * leaves.count, to: page.bytes.count)
                trunk = try page.number(at: 0)
            }
            for leaf in leaves { try edit(leaf) { try $0.clear(from: 0, to: $0.bytes.count) } }
        }
    }

    /// Clears a page of a table or an index, and its overflow pages. Returns its children.
    private mutating func clearTreePage(_ number: Int) throws -> [Int] {
        var children: [Int] = []
        var overflows: [(first: Int, bytes: Int)] = []
        try edit(number) { [usable] page in
            let header = number == 1 ? 100 : 0
            let kind = try page.number(at: header, bytes: 1)
            let isLeaf = kind & 8 != 0
            let isTable = kind & 1 != 0
            let pointers = header + (isLeaf ? 8 : 12)
            let cells = try page.number(at: header + 3, bytes: 2)
            if !isLeaf { children.append(try page.number(at: header + 8)) }
            // Everything is cleared, and the parts in use are put back.
            let old = page
            try page.clear(from: pointers + 2 * cells, to: usable)
            for cell in 0..<cells {
                let start = try old.number(at: pointers + 2 * cell, bytes: 2)
                var end = isLeaf ? start : start + 4
                if !isLeaf { children.append(try old.number(at: start)) }
                let payload = isTable && !isLeaf ? 0 : try old.varint(at: &end)
                if isTable { _ = try old.varint(at: &end) }
                let local = Self.localBytes(of: payload, isTable: isTable, usable: usable)
                end += local
                if local < payload {
                    overflows.append((try old.number(at: end), payload - local))
                    end += 4
                }
                try page.copy(from: start, to: end, of: old)
            }
            var block = try old.number(at: header + 1, bytes: 2)
            while block != 0 {
                try page.copy(from: block, to: block + 4, of: old)
                let next = try old.number(at: block, bytes: 2)
                guard next == 0 || next > block else { throw Page.corrupt }
                block = next
            }
        }
        for var (next, bytes) in overflows {
            while bytes > 0 {
                try edit(next) { [usable] page in
                    next = try page.number(at: 0)
                    try page.clear(from: min(4 + bytes, usable), to: usable)
                }
                bytes -= usable - 4
            }
        }
        return children
    }

    /// Returns how many bytes of a row are in its cell. The others are in overflow pages.
    private static func localBytes(of payload: Int, isTable: Bool, usable: Int) -> Int {
        let most = isTable ? usable - 35 : (usable - 12) * 64 / 255 - 23
        guard payload > most else { return payload }
        let least = (usable - 12) * 32 / 255 - 23
        let local = least + (payload - least) % (usable - 4)
        return local <= most ? local : least
    }

    /// Reads a page, and writes it if `change` has changed it. So holes in the file stay holes.
    private mutating func edit(_ number: Int, _ change: (inout Page) throws -> Void) throws {
        remaining -= 1
        var page = Page(bytes: [UInt8](repeating: 0, count: pageSize))
        let offset = (number - 1) * pageSize
        guard remaining >= 0 else { throw Page.corrupt }
        let count = try? page.bytes.withUnsafeMutableBytes { try file.read(into: $0, at: offset) }
        guard count == pageSize else { throw Page.corrupt }
        let old = page.bytes
        try change(&page)
        guard page.bytes != old else { return }
        try page.bytes.withUnsafeBytes { try file.write($0, at: offset) }
    }
}

/// The bytes of a page of a database file. Its numbers are big-endian.
struct Page {
    var bytes: [UInt8]

    static var corrupt: StorageError { StorageError(.corrupt, "the database in the snapshot is corrupt") }

    func number(at offset: Int, bytes count: Int = 4) throws -> Int {
        bytes[try range(from: offset, to: offset + count)].reduce(0) { $0 << 8 | Int($1) }
    }

    mutating func set(_ number: Int, at offset: Int) {
        for byte in 0..<4 { bytes[offset + byte] = UInt8(truncatingIfNeeded: number >> (24 - 8 * byte)) }
    }

    /// Reads a number of one to nine bytes, and moves `offset` behind it. Returns only its lowest 31 bits.
    fileprivate func varint(at offset: inout Int) throws -> Int {
        var value = 0
        for count in 1...9 {
            let byte = try number(at: offset, bytes: 1)
            offset += 1
            value = count == 9 ? value << 8 | byte : value << 7 | byte & 0x7f
            if byte < 0x80 { break }
        }
        return value & 0x7fff_ffff
    }

    fileprivate mutating func clear(from start: Int, to end: Int) throws {
        let range = try range(from: start, to: end)
        bytes.replaceSubrange(range, with: [UInt8](repeating: 0, count: range.count))
    }

    fileprivate mutating func copy(from start: Int, to end: Int, of other: Page) throws {
        let range = try range(from: start, to: end)
        bytes.replaceSubrange(range, with: other.bytes[range])
    }

    private func range(from start: Int, to end: Int) throws -> Range<Int> {
        guard start <= end, end <= bytes.count else { throw Self.corrupt }
        return start..<end
    }
}
#endif
