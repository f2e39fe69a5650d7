/// An item on a page: 8 bytes of header, the key, and on a leaf the value or its location.
///
/// The header has the low and the high half of the value's length (2 bytes each), flags (2) and the key's length (2).
/// On a branch, the first three fields hold the number of the child page, lowest bits first.
struct PageNode {
    static let size = 8
    /// Flag: the value is the number of the first page in a run of overflow pages.
    static let big: UInt16 = 0x01
    /// Flag: the value is the root of a named table.
    static let table: UInt16 = 0x02

    var key: UnsafeRawBufferPointer
    /// The part of the value that is on this page.
    var value: UnsafeRawBufferPointer
    /// The length of the whole value, even if it is on overflow pages.
    var valueSize: Int
    var flags: UInt16
    /// The number of the child page. Only on a branch.
    var child: UInt64

    /// Returns nil if the node does not lie wholly within `page`.
    init?(_ page: UnsafeRawBufferPointer, at offset: Int, isLeaf: Bool) {
        guard offset + Self.size <= page.count else { return nil }
        let low = UInt64(page.number(offset, UInt16.self))
        let middle = UInt64(page.number(offset + 2, UInt16.self))
        flags = page.number(offset + 4, UInt16.self)
        let keySize = Int(page.number(offset + 6, UInt16.self))
        let keyStart = offset + Self.size
        child = isLeaf ? 0 : low | middle << 16 | UInt64(flags) << 32
        valueSize = isLeaf ? Int(low | middle << 16) : 0
        let onPage = isLeaf ? (flags & Self.big != 0 ? 8 : valueSize) : 0
        guard keyStart + keySize + onPage <= page.count else { return nil }
        key = UnsafeRawBufferPointer(rebasing: page[keyStart..<keyStart + keySize])
        value = UnsafeRawBufferPointer(rebasing: page[(keyStart + keySize)..<(keyStart + keySize + onPage)])
    }
}
