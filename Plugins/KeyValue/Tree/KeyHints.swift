/// An index of the sorted rows of one node: four bytes of each key, from behind the prefix that all keys share.
///
/// Rows are long, so each key that a search compares costs a cache miss. With the hints it usually compares one.
struct KeyHints {
    static var capacity: Int { 32 }

    /// The first row that is indexed.
    private var first = 0
    /// The length of a prefix that all indexed keys share.
    private var prefix = 0
    /// The hint of each row. They never fall from one row to the next.
    private var hints = InlineArray<32, UInt32>(repeating: 0)

    init() {}

    /// Indexes the rows from `first` on. With more than ``capacity`` rows, the hints must not be used.
    init(of rows: borrowing PackedRows, from first: Int) {
        self.first = first
        guard first < rows.count, rows.count <= Self.capacity else { return }
        prefix = zip(rows[first].key, rows[rows.count - 1].key).prefix { $0 == $1 }.count
        for index in first..<rows.count { hints[index] = hint(of: rows[index].key) }
    }

    /// Returns the index of the first indexed row whose key is not below `key`, and whether it is equal.
    func search(_ key: UnsafeRawBufferPointer, in rows: borrowing PackedRows) -> (index: Int, isFound: Bool) {
        let (count, wanted) = (rows.count, hint(of: key))
        guard first < count else { return (first, false) }
        var (low, high) = (first, count)
        while low < high {
            let middle = (low &+ high) &>> 1
            if hints[middle] < wanted { low = middle &+ 1 } else { high = middle }
        }
        while high < count, hints[high] == wanted { high &+= 1 }
        let found = rows.search(key, in: low..<high)
        if found.isFound { return found }
        // The hints say nothing about a key with another prefix. It sorts before or after all rows.
        let order = comparePrefixes(key, rows[min(found.index, count - 1)].key)
        return order == 0 ? found : (order < 0 ? first : count, false)
    }

    /// Indexes the row that was just inserted into a leaf.
    mutating func insert(at index: Int, of rows: borrowing PackedRows) {
        let key = rows[index].key
        guard rows.count > 1, rows.count <= Self.capacity, comparePrefixes(key, rows[index == 0 ? 1 : 0].key) == 0
        else { return self = KeyHints(of: rows, from: 0) }
        for later in stride(from: rows.count - 1, to: index, by: -1) { hints[later] = hints[later - 1] }
        hints[index] = hint(of: key)
    }

    /// Forgets the row that was just removed from a leaf.
    mutating func remove(at index: Int, of rows: borrowing PackedRows) {
        for later in index..<rows.count { hints[later] = hints[later + 1] }
    }

    /// Returns the four bytes behind the prefix, filled up with zeros, as a number that sorts as they do.
    @inline(__always)
    private func hint(of key: UnsafeRawBufferPointer) -> UInt32 {
        if prefix + 4 <= key.count { return key.loadUnaligned(fromByteOffset: prefix, as: UInt32.self).bigEndian }
        var hint: UInt32 = 0
        for place in prefix..<prefix + 4 { hint = hint &<< 8 | (place < key.count ? UInt32(key[place]) : 0) }
        return hint
    }

    @inline(__always)
    private func comparePrefixes(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Int {
        UnsafeRawBufferPointer(start: left.baseAddress, count: min(prefix, left.count))
            .compare(to: UnsafeRawBufferPointer(start: right.baseAddress, count: min(prefix, right.count)))
    }
}
