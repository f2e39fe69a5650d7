/// The order of the contents of an encoded container, which makes the bytes independent of the order of writing.
enum ContentOrder {
    /// Fields, by the bytes of their names. If a name was written twice, the later value counts.
    case fields
    /// The entries of a set or a dictionary, by their bytes.
    case entries(valuesPerEntry: Int)

    /// A field or an entry.
    private struct Item {
        let whole: Range<Int>
        let key: Range<Int>
        /// The first eight bytes of the key after those that all keys share. They decide most comparisons, which would
        /// otherwise miss the cache in a large container.
        var abbreviation: UInt64 = 0
    }

    /// Sorts the contents that begin at `start` and end with `bytes`, and returns their new end.
    func sort(_ bytes: UnsafeMutableRawBufferPointer, from start: Int, state: StateCoding?) throws -> Int {
        let source = BinarySource(buffer: UnsafeRawBufferPointer(bytes))
        var count = 0
        var shared: UnsafeRawBufferPointer?
        try forEachItem(of: source, from: start) { item in
            let key = source.slice(item.key)
            shared = UnsafeRawBufferPointer(rebasing: key.prefix(BinarySource.sharedCount(shared ?? key, key)))
            count += 1
        }
        let sharedCount = shared?.count ?? 0
        return try withUnsafeTemporaryAllocation(of: Item.self, capacity: count) { memory in
            var items = UnsafeMutableBufferPointer(rebasing: memory[..<count])
            var position = 0
            try forEachItem(of: source, from: start) { item in
                var item = item
                let key = source.slice(item.key)
                for index in 0..<min(8, key.count - sharedCount) {
                    item.abbreviation |= UInt64(key[sharedCount + index]) &<< (56 - 8 * index)
                }
                items.initializeElement(at: position, to: item)
                position += 1
            }
            // The sort is stable, so fields of one name stay in the order of writing.
            try items.sort { lhs, rhs in
                try state?.recordStep()
                guard lhs.abbreviation == rhs.abbreviation else { return lhs.abbreviation < rhs.abbreviation }
                return source.precedes(lhs.key, rhs.key)
            }
            return rewrite(bytes, from: start, as: UnsafeBufferPointer(items))
        }
    }

    @inline(__always)
    private func forEachItem(
        of source: BinarySource, from start: Int, _ body: (Item) -> Void
    ) throws(BinaryCodingError) {
        let limit = source.buffer.count
        var offset = start
        while offset < limit {
            let start = offset
            switch self {
            case .fields:
                let field = try source.field(at: start, limit: limit)
                offset = field.end
                body(Item(whole: start..<offset, key: field.name))
            case .entries(let valuesPerEntry):
                for _ in 0..<valuesPerEntry { offset = try source.end(ofValueAt: offset, limit: limit) }
                body(Item(whole: start..<offset, key: start..<offset))
            }
        }
    }

    /// Overwrites `bytes` from `start` with these parts of them, and returns the new end.
    private func rewrite(
        _ bytes: UnsafeMutableRawBufferPointer, from start: Int, as items: UnsafeBufferPointer<Item>
    ) -> Int {
        let source = BinarySource(buffer: UnsafeRawBufferPointer(bytes))
        return withUnsafeTemporaryAllocation(byteCount: bytes.count - start, alignment: 1) { sorted in
            var count = 0
            for index in 0..<items.count {
                let item = items[index]
                if case .fields = self, index + 1 < items.count, item.abbreviation == items[index + 1].abbreviation,
                    !source.precedes(item.key, items[index + 1].key)
                {
                    continue
                }
                UnsafeMutableRawBufferPointer(rebasing: sorted[count...]).copyMemory(from: source.slice(item.whole))
                count += item.whole.count
            }
            UnsafeMutableRawBufferPointer(rebasing: bytes[start...])
                .copyMemory(from: UnsafeRawBufferPointer(rebasing: sorted[..<count]))
            return start + count
        }
    }
}
