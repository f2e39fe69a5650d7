/// The entries of a state machine at one moment, in byte order of their keys.
public struct KeyValueEntries: Sequence, Sendable {
    let tree: PersistentTree<[UInt8]>

    /// The number of entries.
    public var count: Int { tree.count }
    public var underestimatedCount: Int { tree.count }

    public func makeIterator() -> Iterator { Iterator(inner: tree.makeIterator()) }

    public struct Iterator: IteratorProtocol, Sendable {
        var inner: PersistentTree<[UInt8]>.Iterator

        public mutating func next() -> KeyValueEntry? {
            inner.next().map { KeyValueEntry(key: $0.key.bytes, value: $0.value) }
        }
    }
}
