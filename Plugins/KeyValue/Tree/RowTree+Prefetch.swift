import CPrefetch

extension RowTree {
    /// The state of the search for one key within one node.
    private struct Search {
        let key: UnsafeRawBufferPointer
        /// Not retained, because a retain would wait for the memory. The tree keeps its nodes alive.
        var node: Unmanaged<TreeNode>
        /// The rows that are not compared yet. The keys of earlier rows are at most `key`.
        var low = 0
        var high = 0

        var middle: Int { (low &+ high) &>> 1 }
    }

    /// Loads the memory that edits of some keys will need into the processor's cache. Changes nothing.
    ///
    /// One search waits for the memory about twenty times, and each wait depends on the one before. Here all searches
    /// take each step together, so their waits overlap.
    /// - Parameters:
    ///   - key: Returns the key for a number below `count`, or nil if there is none.
    ///   - found: Gets the row of each key, or the row before its place in a leaf. Only tests need it.
    func prefetch(count: Int, key: (Int) -> UnsafeRawBufferPointer?, found: (Row) -> Void = { _ in }) {
        withUnsafeTemporaryAllocation(of: Search.self, capacity: count) { buffer in
            var used = 0
            for number in 0..<count {
                guard let key = key(number) else { continue }
                buffer.initializeElement(at: used, to: Search(key: key, node: .passUnretained(root)))
                used += 1
            }
            let searches = UnsafeMutableBufferPointer(rebasing: buffer[..<used])
            // All leaves have the same depth.
            while let first = searches.first {
                Self.search(searches)
                if first.node._withUnsafeGuaranteedRef({ $0.isLeaf }) { break }
                Self.descend(searches)
            }
            for search in searches where search.low > 0 {
                search.node._withUnsafeGuaranteedRef { leaf in
                    leaf.rows.prefetchRow(at: search.low - 1)
                    found(leaf.rows[search.low - 1])
                }
            }
        }
    }

    /// Finds for each search the first row of its node whose key is higher.
    private static func search(_ searches: UnsafeMutableBufferPointer<Search>) {
        for index in searches.indices {
            searches[index].node._withUnsafeGuaranteedRef { node in
                searches[index].low = 0
                searches[index].high = node.rows.count
                node.rows.prefetchTable()
                node.children.withUnsafeBytes { $0.prefetch() }
            }
        }
        var isOpen = true
        while isOpen {
            for search in searches where search.low < search.high {
                search.node._withUnsafeGuaranteedRef { $0.rows.prefetchKey(at: search.middle) }
            }
            isOpen = false
            for index in searches.indices where searches[index].low < searches[index].high {
                var search = searches[index]
                let order = search.node._withUnsafeGuaranteedRef { $0.rows[search.middle].key.compare(to: search.key) }
                (search.low, search.high) = order <= 0 ? (search.middle + 1, search.high) : (search.low, search.middle)
                searches[index] = search
                if search.low < search.high { isOpen = true }
            }
        }
    }

    /// Moves each search to the child that it has found.
    private static func descend(_ searches: UnsafeMutableBufferPointer<Search>) {
        for index in searches.indices {
            let position = max(0, searches[index].low - 1)
            let child = searches[index].node._withUnsafeGuaranteedRef { node in
                node.children.withUnsafeBytes {
                    $0.load(fromByteOffset: position * MemoryLayout<TreeNode>.stride, as: Unmanaged<TreeNode>.self)
                }
            }
            searches[index].node = child
            UnsafeRawBufferPointer(start: child.toOpaque(), count: TreeNode.objectBytes).prefetch()
        }
    }
}

extension UnsafeRawBufferPointer {
    /// Starts to load these bytes into the processor's cache.
    @inline(__always)
    func prefetch() {
        guard let start = baseAddress, count > 0 else { return }
        var offset = 0
        while offset < count {
            raft_prefetch(start + offset)
            offset &+= 64
        }
        raft_prefetch(start + count - 1)
    }
}
