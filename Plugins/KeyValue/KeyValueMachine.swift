/// An ordered map from keys to values, both of bytes, as a replicated state machine.
///
/// The state machine is a value type: equal commands give equal outputs and states on every node. A copy costs one
/// reference. Another thread may read it while the state machine changes, and the next write copies only the path to
/// one leaf.
public struct KeyValueMachine: Sendable {
    var tree = PersistentTree<[UInt8]>()
    var restoration = KeyValueRestoration()

    /// Creates a state machine without keys.
    public init() {}

    /// Creates a state machine with these entries. If a key occurs twice, the later value is used.
    public init(entries: some Sequence<KeyValueEntry>) {
        for entry in entries { tree.updateValue(entry.value, forKey: ByteKey(entry.key)) }
    }

    /// The number of keys.
    public var count: Int { tree.count }

    /// All entries in the order of the keys. Later changes of the state machine have no effect on them.
    public var entries: KeyValueEntries { KeyValueEntries(tree: tree) }

    /// Applies a command.
    public mutating func apply(_ command: KeyValueCommand) -> KeyValueOutput {
        switch command {
        case .put(let key, let value):
            return .ok(existed: tree.updateValue(value, forKey: ByteKey(key)) != nil)
        case .delete(let key):
            return tree.removeValue(forKey: ByteKey(key)) != nil ? .ok(existed: true) : .notFound
        case .compareAndSet(let key, let expected, let new):
            let key = ByteKey(key)
            let current = tree[key]
            guard current == expected else { return .mismatch(current: current) }
            tree.updateValue(new, forKey: key)
            return .ok(existed: current != nil)
        case .beginRestore(let id): return restoration.begin(id)
        case .restore(let id, let chunk, let entries): return restoration.add(entries, chunk: chunk, of: id)
        case .endRestore(let id, let chunks, let keys):
            return restoration.end(id, chunks: chunks, keys: keys, replacing: &tree)
        case .abandonRestore(let id): return restoration.abandon(id)
        }
    }

    /// Returns the answer to a query from the present state.
    public func answer(_ query: KeyValueQuery) -> KeyValueAnswer {
        switch query {
        case .get(let key): .value(tree[ByteKey(key)])
        case .list(let prefix, let limit, let after): list(prefix: prefix, limit: limit, after: after)
        }
    }

    private func list(prefix: [UInt8], limit: UInt32, after: [UInt8]?) -> KeyValueAnswer {
        let first = ByteKey(prefix)
        let last = after.map { ByteKey($0) }
        var iterator = tree.makeIterator(from: last.map { max($0, first) } ?? first)
        let limit = min(Int(limit), KeyValueLimits.listEntries)
        var found: [KeyValueEntry] = []
        var size = 0
        while let (key, value) = iterator.next(), key.hasPrefix(prefix) {
            if key == last { continue }
            size += key.bytes.count + value.count
            guard found.count < limit, found.isEmpty || size <= KeyValueLimits.listBytes else {
                return .entries(found, more: true)
            }
            found.append(KeyValueEntry(key: key.bytes, value: value))
        }
        return .entries(found, more: false)
    }
}
