import RaftCore

/// One of the two pages at the start of an LMDB file that locate all tables. Commits alternate between them.
///
/// This is the format of liblmdb 0.9 (data version 1) on 64-bit little-endian hosts. A page starts with 16 bytes:
/// page number (8), padding (2), flags (2), then either the two bounds of its free space (2, 2) or the length of a run
/// of overflow pages (4). A meta page continues with magic (4), data version (4), address (8), map size (8), the roots
/// of the table of free pages and of the main table (48 each), last page (8), transaction (8).
struct MetaPage: Hashable, Sendable {
    static let magic: UInt32 = 0xBEEF_C0DE
    static let dataVersion: UInt32 = 1
    /// The number of bytes of a page that hold these fields.
    static let size = PageHeader.size + 136

    var pageSize: Int
    var mapSize: UInt64
    var free: TableRoot
    var main: TableRoot
    var lastPage: UInt64
    var transaction: UInt64
    /// The version of LMDB's own format.
    var version: UInt32

    /// Returns whether the bytes begin like a file of LMDB 1.0, whose page header is 8 bytes longer.
    ///
    /// In the format of 0.9, that place has an address which this storage leaves zero.
    static func isOfLMDB1(_ page: UnsafeRawBufferPointer) -> Bool {
        page.count >= size && page.number(PageHeader.size + 8, UInt32.self) == magic
    }

    /// Returns nil if the bytes are not a meta page.
    init?(_ page: UnsafeRawBufferPointer) {
        guard page.count >= Self.size else { return nil }
        let body = UnsafeRawBufferPointer(rebasing: page[PageHeader.size..<Self.size])
        guard PageHeader(page).flags & PageHeader.meta != 0, body.number(0, UInt32.self) == Self.magic
        else { return nil }
        version = body.number(4, UInt32.self)
        mapSize = body.number(16, UInt64.self)
        free = TableRoot(UnsafeRawBufferPointer(rebasing: body[24..<72]))
        main = TableRoot(UnsafeRawBufferPointer(rebasing: body[72..<120]))
        lastPage = body.number(120, UInt64.self)
        transaction = body.number(128, UInt64.self)
        // The root of the free table has the page size where other roots have padding.
        pageSize = Int(free.padding)
        guard (512...65536).contains(pageSize), pageSize & (pageSize - 1) == 0 else { return nil }
        guard lastPage >= 1, lastPage < 1 << 46 else { return nil }
    }
}

/// The position and size of a table.
struct TableRoot: Hashable, Sendable {
    static let size = 48
    static let nowhere = UInt64.max

    var padding: UInt32
    var flags: UInt16
    var depth: UInt16
    var branchPages: UInt64
    var leafPages: UInt64
    var overflowPages: UInt64
    var entries: UInt64
    var root: UInt64

    /// - Parameter bytes: The 48 bytes of the root.
    init(_ bytes: UnsafeRawBufferPointer) {
        padding = bytes.number(0, UInt32.self)
        flags = bytes.number(4, UInt16.self)
        depth = bytes.number(6, UInt16.self)
        branchPages = bytes.number(8, UInt64.self)
        leafPages = bytes.number(16, UInt64.self)
        overflowPages = bytes.number(24, UInt64.self)
        entries = bytes.number(32, UInt64.self)
        root = bytes.number(40, UInt64.self)
    }
}

/// The fields at the start of a page.
struct PageHeader: Sendable {
    static let size = 16
    static let branch: UInt16 = 0x01
    static let leaf: UInt16 = 0x02
    static let overflow: UInt16 = 0x04
    static let meta: UInt16 = 0x08

    var number: UInt64
    var flags: UInt16
    /// The offset where the node offsets end.
    var lower: Int
    /// The offset where the nodes begin.
    var upper: Int
    /// The length of a run of overflow pages. It is stored in place of `lower` and `upper`.
    var run: UInt64

    /// - Parameter page: At least 16 bytes.
    init(_ page: UnsafeRawBufferPointer) {
        number = page.number(0, UInt64.self)
        flags = page.number(10, UInt16.self)
        lower = Int(page.number(12, UInt16.self))
        upper = Int(page.number(14, UInt16.self))
        run = UInt64(page.number(12, UInt32.self))
    }
}

extension UnsafeRawBufferPointer {
    /// Returns the little-endian number at `offset`. The caller has checked that it lies within the buffer.
    @inline(__always)
    func number<Value: FixedWidthInteger>(_ offset: Int, _ type: Value.Type) -> Value {
        Value(littleEndian: loadUnaligned(fromByteOffset: offset, as: type))
    }
}
