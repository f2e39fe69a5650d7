/// The order of the contents of an encoded container, which makes the bytes independent of the order of writing.
enum ContentOrder {
    /// Fields, by the bytes of their names. If a name was written twice, the later value counts.
    case fields
    /// The entries of a set or a dictionary, by their bytes.
    case entries(valuesPerEntry: Int)

    /// A field or an entry that is being sorted.
    private struct Item {
        /// The first eight bytes of the key after those that all keys share. They decide most comparisons, which would
        /// otherwise miss the cache in a large container.
        let abbreviation: UInt64
        /// The position in the order of writing.
        let position: Int
    }

    /// The size up to which contents are rearranged in one pass.
    private static var smallestWindow: Int { 1 << 20 }
    /// The number of passes for larger contents, which need only that fraction of their size as extra memory.
    private static var passes: Int { 8 }

    /// Sorts the contents that begin at `start` and end with `bytes`, and returns their new end.
    func sort(_ bytes: UnsafeMutableRawBufferPointer, from start: Int, state: StateCoding?) throws -> Int {
        let contents = UnsafeMutableRawBufferPointer(rebasing: bytes[start...])
        let source = BinarySource(buffer: UnsafeRawBufferPointer(contents))
        var count = 0
        var offset = 0
        while offset < contents.count {
            offset = try end(ofItemAt: offset, in: source)
            count += 1
        }
        guard count > 1 else { return bytes.count }
        return try withUnsafeTemporaryAllocation(of: Range<Int>.self, capacity: count) { memory in
            let ranges = UnsafeMutableBufferPointer(rebasing: memory[..<count])
            var offset = 0
            for position in 0..<count {
                ranges.initializeElement(at: position, to: offset..<(try end(ofItemAt: offset, in: source)))
                offset = ranges[position].upperBound
            }
            let size = try assignDestinations(to: ranges, of: source, state: state)
            try Self.rearrange(contents, to: UnsafeBufferPointer(ranges), state: state)
            return start + size
        }
    }

    @inline(__always)
    private func end(ofItemAt start: Int, in source: BinarySource) throws(BinaryCodingError) -> Int {
        let limit = source.buffer.count
        guard case .entries(let valuesPerEntry) = self else { return try source.field(at: start, limit: limit).end }
        var offset = start
        for _ in 0..<valuesPerEntry {
            offset = try source.end(ofValueAt: offset, limit: limit)
        }
        return offset
    }

    @inline(__always)
    private func key(of item: Range<Int>, in source: BinarySource) throws(BinaryCodingError) -> UnsafeRawBufferPointer {
        guard case .fields = self else { return source.slice(item) }
        return source.slice(try source.block(at: item.lowerBound, limit: item.upperBound))
    }

    /// Replaces the range of each item with its range in the sorted contents, and returns the size of these.
    ///
    /// A field that a later one overrides gets a range beyond that size.
    private func assignDestinations(
        to ranges: UnsafeMutableBufferPointer<Range<Int>>, of source: BinarySource, state: StateCoding?
    ) throws -> Int {
        var shared = try key(of: ranges[0], in: source)
        for range in ranges where !shared.isEmpty {
            let count = BinarySource.sharedCount(shared, try key(of: range, in: source))
            shared = UnsafeRawBufferPointer(start: shared.baseAddress, count: count)
        }
        let sharedCount = shared.count
        return try withUnsafeTemporaryAllocation(of: Item.self, capacity: ranges.count) { memory in
            var items = UnsafeMutableBufferPointer(rebasing: memory[..<ranges.count])
            for position in 0..<ranges.count {
                let abbreviation = Self.abbreviate(try key(of: ranges[position], in: source), after: sharedCount)
                items.initializeElement(at: position, to: Item(abbreviation: abbreviation, position: position))
            }
            // The sort is stable, so fields of one name stay in the order of writing.
            try items.sort { lhs, rhs in
                try state?.recordStep()
                guard lhs.abbreviation == rhs.abbreviation else { return lhs.abbreviation < rhs.abbreviation }
                return try precedes(ranges[lhs.position], ranges[rhs.position], in: source)
            }
            var size = 0
            var overriddenStart = source.buffer.count
            for index in 0..<items.count {
                let item = items[index]
                let range = ranges[item.position]
                if case .fields = self, index + 1 < items.count, item.abbreviation == items[index + 1].abbreviation,
                    try !precedes(range, ranges[items[index + 1].position], in: source)
                {
                    overriddenStart -= range.count
                    ranges[item.position] = overriddenStart..<overriddenStart + range.count
                } else {
                    ranges[item.position] = size..<size + range.count
                    size += range.count
                }
            }
            assert(size == overriddenStart)
            return size
        }
    }

    @inline(never)
    private func precedes(_ lhs: Range<Int>, _ rhs: Range<Int>, in source: BinarySource) throws -> Bool {
        BinarySource.order(try key(of: lhs, in: source), try key(of: rhs, in: source)) < 0
    }

    @inline(__always)
    private static func abbreviate(_ key: UnsafeRawBufferPointer, after start: Int) -> UInt64 {
        if key.count - start >= 8 {
            return UInt64(bigEndian: key.loadUnaligned(fromByteOffset: start, as: UInt64.self))
        }
        var abbreviation: UInt64 = 0
        for index in start..<key.count {
            abbreviation |= UInt64(key[index]) &<< (56 &- 8 &* (index &- start))
        }
        return abbreviation
    }

    /// Moves the consecutive parts of `bytes` to their `destinations`, which cover all of them.
    ///
    /// A sorted copy would double the memory that a snapshot needs. So each pass collects only the bytes for the next
    /// window of the result, and pushes the others to the end, which frees that window. Between two passes, the bytes
    /// before `done` are final, and what is left of each part follows them in the original order.
    private static func rearrange(
        _ bytes: UnsafeMutableRawBufferPointer, to destinations: UnsafeBufferPointer<Range<Int>>, state: StateCoding?
    ) throws {
        let size = min(bytes.count, max(smallestWindow, bytes.count / passes + 1))
        try withUnsafeTemporaryAllocation(byteCount: size, alignment: 1) { window in
            guard let window = window.baseAddress, let base = bytes.baseAddress else { return }
            var done = 0
            while done < bytes.count {
                let windowEnd = min(done + size, bytes.count)
                var read = bytes.count
                var write = bytes.count
                for destination in destinations.reversed() where destination.upperBound > done {
                    try state?.recordStep()
                    let start = max(destination.lowerBound, done)
                    let due = max(0, min(destination.upperBound, windowEnd) - start)
                    let later = destination.upperBound - start - due
                    read -= due + later
                    write -= later
                    if due > 0 {
                        (window + (start - done)).copyMemory(from: base + read, byteCount: due)
                    }
                    if later > 0, write != read + due {
                        (base + write).copyMemory(from: base + read + due, byteCount: later)
                    }
                }
                assert(read == done && write == windowEnd)
                (base + done).copyMemory(from: window, byteCount: windowEnd - done)
                done = windowEnd
            }
        }
    }
}
