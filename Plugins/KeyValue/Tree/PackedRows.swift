/// Up to 64 rows of bytes, side by side in one allocation. It is the content of a tree's node.
///
/// A copy is one `memcpy`, and a search touches no other object.
struct PackedRows: ~Copyable {
    static var maximumCount: Int { 64 }
    /// The size of the table at the start of `memory`: where each row begins, and where the last one ends.
    private static var tableBytes: Int { 4 * (maximumCount + 1) }

    private var memory: UnsafeMutableRawPointer
    /// The capacity for rows, in bytes.
    private var capacity: Int
    private(set) var count = 0

    init(capacity: Int = 0) {
        self.capacity = capacity
        memory = .allocate(byteCount: Self.tableBytes + capacity, alignment: 4)
        memory.initializeMemory(as: UInt32.self, repeating: 0, count: Self.maximumCount + 1)
    }

    /// Copies some rows of `other`.
    init(_ range: Range<Int>, of other: borrowing PackedRows) {
        self.init(capacity: other.bytes(of: range).count)
        append(range, of: other)
    }

    deinit { memory.deallocate() }

    private var offsets: UnsafeMutablePointer<UInt32> { memory.assumingMemoryBound(to: UInt32.self) }
    private var base: UnsafeMutableRawPointer { memory + Self.tableBytes }

    // MARK: Reading

    var byteCount: Int { Int(offsets[count]) }

    subscript(index: Int) -> Row {
        precondition(index >= 0 && index < count)
        return Row(start: base + Int(offsets[index]))
    }

    /// Returns the bytes of some rows.
    func bytes(of range: Range<Int>) -> UnsafeRawBufferPointer {
        precondition(range.lowerBound >= 0 && range.upperBound <= count)
        let start = Int(offsets[range.lowerBound])
        return UnsafeRawBufferPointer(start: base + start, count: Int(offsets[range.upperBound]) - start)
    }

    /// Returns the index of the first row from `first` on whose key is not below `key`, and whether it is equal. The
    /// rows must be sorted.
    func search(_ key: UnsafeRawBufferPointer, from first: Int = 0) -> (index: Int, isFound: Bool) {
        var low = first
        var high = count
        while low < high {
            let middle = (low &+ high) &>> 1
            let order = Row(start: base + Int(offsets[middle])).key.compare(to: key)
            if order == 0 { return (middle, true) }
            if order < 0 { low = middle &+ 1 } else { high = middle }
        }
        return (low, false)
    }

    // MARK: Prefetching

    /// Starts to load the places of the rows into the processor's cache.
    func prefetchTable() { UnsafeRawBufferPointer(start: memory, count: 4 * (count + 1)).prefetch() }

    /// Starts to load the first bytes of a row, which have a short key whole.
    func prefetchKey(at index: Int) { UnsafeRawBufferPointer(start: self[index].start, count: 32).prefetch() }

    /// Starts to load a row.
    func prefetchRow(at index: Int) { bytes(of: index..<index + 1).prefetch() }

    // MARK: Writing

    /// Inserts or replaces a row. `key` must not point into these rows.
    /// - Returns: The place of the payload, which the caller fills.
    @discardableResult
    mutating func write(
        at index: Int, replacing: Bool = false, key: UnsafeRawBufferPointer, flags: Row.Flags = [],
        payloadBytes: Int = 0
    ) -> UnsafeMutableRawPointer {
        if !replacing { insertEmptyRow(at: index) }
        resizeRow(at: index, to: Row.headerBytes + key.count + payloadBytes)
        return Row.write(at: base + Int(offsets[index]), key: key, flags: flags, payloadBytes: payloadBytes)
    }

    mutating func remove(at index: Int) {
        resizeRow(at: index, to: 0)
        (offsets + index).update(from: offsets + index + 1, count: count - index)
        count -= 1
    }

    mutating func append(_ range: Range<Int>, of other: borrowing PackedRows) {
        precondition(count + range.count <= Self.maximumCount)
        let added = other.bytes(of: range)
        reserve(byteCount + added.count)
        base.store(added, at: byteCount)
        let shift = offsets[count] &- other.offsets[range.lowerBound]
        let target = offsets + count + 1
        let source = other.offsets + range.lowerBound + 1
        for index in 0..<range.count { target[index] = source[index] &+ shift }
        count += range.count
    }

    private mutating func insertEmptyRow(at index: Int) {
        precondition(index >= 0 && index <= count && count < Self.maximumCount)
        if index < count { (offsets + index + 2).update(from: offsets + index + 1, count: count - index) }
        offsets[index + 1] = offsets[index]
        count += 1
    }

    private mutating func resizeRow(at index: Int, to size: Int) {
        precondition(index >= 0 && index < count)
        let end = Int(offsets[index + 1])
        let growth = size - (end - Int(offsets[index]))
        guard growth != 0 else { return }
        reserve(byteCount + growth)
        if end < byteCount { (base + end + growth).copyMemory(from: base + end, byteCount: byteCount - end) }
        let later = offsets + index + 1
        let shift = UInt32(truncatingIfNeeded: growth)
        for step in 0..<count - index { later[step] &+= shift }
    }

    private mutating func reserve(_ bytes: Int) {
        guard bytes > capacity else { return }
        capacity = bytes + bytes / 4
        let larger = UnsafeMutableRawPointer.allocate(byteCount: Self.tableBytes + capacity, alignment: 4)
        larger.initializeMemory(as: UInt32.self, from: offsets, count: Self.maximumCount + 1)
        (larger + Self.tableBytes).copyMemory(from: base, byteCount: byteCount)
        memory.deallocate()
        memory = larger
    }
}
