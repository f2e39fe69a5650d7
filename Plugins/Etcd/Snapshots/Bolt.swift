#if Etcd
import RaftCore

/// The file format of bbolt, the database in which etcd keeps its state: named buckets, each a B+ tree of rows.
///
/// Numbers are little-endian. Their sizes are in parentheses.
///
/// | part | |
/// |---|---|
/// | page | its number (8), ``Kind`` (2), number of elements (2), further pages that belong to it (4); the elements |
/// | pages 0 and 1 | a ``Meta`` in place of elements. The valid one with the higher transaction counts |
/// | element of a branch | offset of the key (4), its size (4), page of the child (8) |
/// | element of a leaf | 1 for a bucket (4), offset of the key (4), its size (4), size of the value after it (4) |
/// | value of a bucket | root page (8), sequence (8). If the root is 0, the only page of the bucket follows |
///
/// Offsets count from their element. In a snapshot, the SHA-256 of all pages follows them.
enum Bolt {
    enum Kind: UInt16 {
        case branch = 1
        case leaf = 2
        case meta = 4
        case freeList = 16
    }

    /// The description of a database after a transaction.
    struct Meta {
        var pageBytes: UInt32
        /// The root page of the tree whose rows are the buckets.
        var root: UInt64
        var freeList: UInt64
        var pages: UInt64
        var transaction: UInt64
    }

    static var headerBytes: Int { 16 }
    static var elementBytes: Int { 16 }
    static var digestBytes: Int { 32 }
}

extension Bolt.Meta {
    static var bytes: Int { 64 }
    /// The magic number, and the version 2.
    static var signature: [UInt8] { [0xED, 0xDA, 0x0C, 0xED, 2, 0, 0, 0] }

    /// Returns nil unless the bytes have the signature and the right checksum.
    static func decode(_ bytes: UnsafeRawBufferPointer) throws(WireError) -> Self? {
        var reader = ByteReader(bytes)
        guard try reader.readRaw(signature.count).elementsEqual(signature) else { return nil }
        let pageBytes = try reader.read(UInt32.self)
        _ = try reader.read(UInt32.self)  // flags
        let root = try reader.read(UInt64.self)
        _ = try reader.read(UInt64.self)  // sequence
        let meta = Self(
            pageBytes: pageBytes, root: root, freeList: try reader.read(), pages: try reader.read(),
            transaction: try reader.read())
        let expected = checksum(of: bytes[..<reader.offset])
        return try reader.read(UInt64.self) == expected ? meta : nil
    }

    var encoded: [UInt8] {
        var writer = ByteWriter(appendingTo: Self.signature)
        for number in [pageBytes, 0] { writer.write(number) }
        for number in [root, 0, freeList, pages, transaction] { writer.write(number) }
        writer.write(Self.checksum(of: writer.bytes))
        return writer.bytes
    }

    /// Returns the hash FNV-1a.
    private static func checksum(of bytes: some Sequence<UInt8>) -> UInt64 {
        bytes.reduce(0xCBF2_9CE4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 }
    }
}
#endif
