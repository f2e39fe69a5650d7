#if Etcd
import Crypto
import RaftCore

/// Makes a snapshot in the format ``Bolt``, piece by piece.
///
/// The first pages name the root and the size. So each row is made twice: to plan the pages, and to write them.
struct BoltWriter: Sendable {
    struct Row {
        var key: [UInt8]
        var value: [UInt8]
    }

    /// Rows in the order of their keys, which are made on demand.
    struct Rows {
        let count: Int
        let make: @Sendable (Int) throws -> Row
    }

    /// The meaning of the values in a node.
    private enum Content { case data, buckets, children }

    /// A page of a tree, with the further pages that it needs.
    private struct Node {
        let content: Content
        let rows: Rows
        let range: Range<Int>
    }

    /// The nodes that are not written yet, in the order of their pages.
    private var nodes: ArraySlice<Node> = []
    private var meta = Bolt.Meta(pageBytes: UInt32(Self.pageBytes), root: 0, freeList: 2, pages: 3, transaction: 0)
    private var writtenPages = 0
    /// The digest of the written pages; nil after the last piece.
    private var digest: SHA256? = SHA256()

    private static var pageBytes: Int { 4096 }

    /// The size of the pages that are not written yet.
    var remainingBytes: Int { (Int(meta.pages) - writtenPages) * Self.pageBytes }

    // MARK: Planning

    init(buckets: [String: Rows]) throws {
        var roots: [Row] = []
        for (name, rows) in buckets.sorted(by: { $0.key < $1.key }) {
            var value = ByteWriter()
            value.write(try planTree(of: rows, as: .data))
            value.write(0 as UInt64)  // sequence
            roots.append(Row(key: [UInt8](name.utf8), value: value.bytes))
        }
        meta.root = try planTree(of: Rows(sorting: roots), as: .buckets)
    }

    /// Plans one level of a tree and those above it, and returns the root page.
    private mutating func planTree(of rows: Rows, as content: Content) throws -> UInt64 {
        var children: [(firstRow: Int, page: UInt64)] = []
        var first = 0
        var bytes = Bolt.headerBytes
        func endNode(before end: Int) {
            children.append((first, meta.pages))
            nodes.append(Node(content: content, rows: rows, range: first..<end))
            meta.pages += UInt64(Self.pages(for: bytes))
            first = end
            bytes = Bolt.headerBytes
        }
        for index in 0..<rows.count {
            let row = try rows.make(index)
            let added = Bolt.elementBytes + row.key.count + (content == .children ? 0 : row.value.count)
            // bbolt panics when it deletes below a branch that has only one child.
            let canEnd = index - first >= 2 && rows.count - index >= 2
            if canEnd, Self.pages(for: bytes + added) > Self.pages(for: bytes) { endNode(before: index) }
            bytes += added
        }
        endNode(before: rows.count)
        guard children.count > 1 else { return children[0].page }
        let branches = Rows(count: children.count) { [children] index in
            let page = withUnsafeBytes(of: children[index].page.littleEndian) { [UInt8]($0) }
            return Row(key: try rows.make(children[index].firstRow).key, value: page)
        }
        return try planTree(of: branches, as: .children)
    }

    private static func pages(for bytes: Int) -> Int { (bytes + pageBytes - 1) / pageBytes }

    // MARK: Writing

    /// Returns the next pages, of at least 256 KiB unless they are the last; then the digest; then nil.
    mutating func next() throws -> [UInt8]? {
        guard remainingBytes > 0 else { return digest.take().map { [UInt8]($0.finalize()) } }
        var output = ByteWriter()
        if writtenPages == 0 {
            writePage(.meta, body: meta.encoded, to: &output)
            meta.transaction = 1
            writePage(.meta, body: meta.encoded, to: &output)
            writePage(.freeList, body: [], to: &output)
        }
        while output.count < 256 << 10, let node = nodes.popFirst() {
            let kind: Bolt.Kind = node.content == .children ? .branch : .leaf
            writePage(kind, count: node.range.count, body: try Self.body(of: node), to: &output)
        }
        output.bytes.withUnsafeBytes { digest?.update(bufferPointer: $0) }
        return output.bytes
    }

    private mutating func writePage(_ kind: Bolt.Kind, count: Int = 0, body: [UInt8], to output: inout ByteWriter) {
        let bytes = Bolt.headerBytes + body.count
        let pages = Self.pages(for: bytes)
        output.write(UInt64(writtenPages))
        output.write(kind.rawValue)
        output.write(UInt16(count))
        output.write(UInt32(pages - 1))
        output.write(body)
        output.write([UInt8](repeating: 0, count: pages * Self.pageBytes - bytes))
        writtenPages += pages
    }

    private static func body(of node: Node) throws -> [UInt8] {
        var elements = ByteWriter()
        var data: [UInt8] = []
        for index in node.range {
            let row = try node.rows.make(index)
            if node.content != .children { elements.write(UInt32(node.content == .buckets ? 1 : 0)) }
            elements.write(UInt32((node.range.upperBound - index) * Bolt.elementBytes + data.count))
            elements.write(UInt32(row.key.count))
            data += row.key
            if node.content == .children {
                elements.write(row.value)
            } else {
                elements.write(UInt32(row.value.count))
                data += row.value
            }
        }
        return elements.bytes + data
    }
}

extension BoltWriter.Rows {
    init(sorting rows: [BoltWriter.Row]) {
        let sorted = rows.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        self.init(count: sorted.count) { sorted[$0] }
    }
}
#endif
