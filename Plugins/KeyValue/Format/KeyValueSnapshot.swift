public import RaftCore

/// A snapshot of the key-value state machine, which writes its keys and values as the body.
///
/// Taking a snapshot costs one reference, whatever the size of the state. Writing and restoring need no memory beyond
/// the state itself. Measured with 1,048,576 keys and values of 1 KiB (1,158 MiB) in a release build: written in 1.4 s
/// without the disk, restored in 1.6 s, each with less than 1 MiB of extra memory.
///
/// ## Format, version 1
///
/// Numbers are little-endian.
///
/// | bytes | |
/// |---|---|
/// | 1 | version: `01` |
/// | 8 | number of entries |
/// | | each entry, in byte order of the keys, without duplicates: |
/// | 2 | length of the key (1…4,096) |
/// | | the key |
/// | 4 | length of the value (0…1,048,576) |
/// | | the value |
///
/// Nothing follows the last entry. The same entries have the same bytes on every node.
///
/// ## Format, version 2
///
/// Written by a state machine that remembers a restore (see `KeyValueRestoration`). Has another version byte, and after
/// the last entry:
///
/// | bytes | |
/// |---|---|
/// | 1 | flags: 1 for a running restore, 2 for a completed one |
/// | | running: number (8 bytes), next chunk (4 bytes), number of entries (8 bytes), the entries |
/// | | completed: number (8 bytes), keys before (8 bytes), keys after (8 bytes) |
public struct KeyValueSnapshot: SnapshotView {
    typealias Tree = PersistentTree<[UInt8]>

    let tree: Tree
    let restoration: KeyValueRestoration

    static var version: UInt8 { 2 }
    /// The size of the shortest entry: a key of one byte and an empty value.
    private static var leastEntryBytes: UInt64 { 7 }

    /// Writes all entries.
    /// - Throws: `KeyValueCodingError` for a key or a value over the limits, which no logged command can contain, or
    ///   the error that the sink throws.
    public func write(to sink: SnapshotSink) throws {
        try sink.write(restoration.isEmpty ? 1 : Self.version)
        try Self.write(tree, to: sink)
        guard !restoration.isEmpty else { return }
        try sink.write(UInt8((restoration.pending == nil ? 0 : 1) | (restoration.ended == nil ? 0 : 2)))
        if let pending = restoration.pending {
            try sink.write(pending.id)
            try sink.write(pending.next)
            try Self.write(pending.tree, to: sink)
        }
        if let ended = restoration.ended {
            try sink.write(ended.id)
            try sink.write(ended.before)
            try sink.write(ended.after)
        }
    }

    private static func write(_ tree: Tree, to sink: SnapshotSink) throws {
        try sink.write(UInt64(tree.count))
        for (key, value) in tree {
            try KeyValueFormat.check(key: key.bytes)
            try KeyValueFormat.check(value: value)
            try sink.write(UInt16(key.bytes.count))
            try sink.write(key.bytes)
            try sink.write(UInt32(value.count))
            try sink.write(value)
        }
    }

    /// Reads a body. Builds the trees meanwhile, so that nothing is in memory twice.
    /// - Throws: `StorageError`: `tooNew` for a version above 2; `damaged`, with the number of the entry, for invalid
    ///   bytes; or the error that the source throws.
    static func read(from source: SnapshotSource) throws -> (Tree, KeyValueRestoration) {
        let version: UInt8 = try source.read()
        guard (1...Self.version).contains(version) else {
            throw StorageError(
                version > Self.version ? .tooNew : .damaged,
                "the snapshot has format version \(version), but this release reads only 1 and \(Self.version)")
        }
        let tree = try readTree(source)
        var restoration = KeyValueRestoration()
        if version > 1 {
            let flags: UInt8 = try source.read()
            guard (1...3).contains(flags) else {
                throw StorageError(
                    .damaged,
                    "the snapshot has unknown flags, "
                        + "\(flags)")
            }
            if flags & 1 != 0 {
                restoration.pending = KeyValueRestoration.Pending(id: try source.read(), next: try source.read())
                restoration.pending?.tree = try readTree(source)
            }
            if flags & 2 != 0 {
                restoration.ended = KeyValueRestoration.Ended(
                    id: try source.read(), before: try source.read(), after: try source.read())
            }
        }
        guard source.remaining == 0 else {
            throw StorageError(
                .damaged, "\(source.remaining) bytes follow entry \(tree.count), the snapshot's last")
        }
        return (tree, restoration)
    }

    private static func readTree(_ source: SnapshotSource) throws -> Tree {
        let count: UInt64 = try source.read()
        guard count <= source.remaining / leastEntryBytes else {
            throw StorageError(.damaged, "\(count) entries do not fit into the snapshot's \(source.remaining) bytes")
        }
        var builder = Tree.Builder()
        for number in 0..<count {
            do {
                let key = try source.read(length(of: "key", UInt16.self, in: 1...KeyValueLimits.keyBytes, source))
                let value = try source.read(length(of: "value", UInt32.self, in: 0...KeyValueLimits.valueBytes, source))
                guard builder.append(value, forKey: ByteKey(key)) else {
                    throw StorageError(.damaged, "its key is not greater than the key before")
                }
            } catch let error as StorageError where error.code == .damaged {
                throw StorageError(.damaged, "entry \(number + 1) of \(count) of the snapshot: \(error.message)")
            }
        }
        return builder.finish()
    }

    private static func length<Number: FixedWidthInteger>(
        of part: String, _ type: Number.Type, in range: ClosedRange<Int>, _ source: SnapshotSource
    ) throws -> Int {
        let length = Int(try source.read(type))
        guard range.contains(length) else {
            throw StorageError(
                .damaged, "a \(part) of \(length) bytes; \(range.lowerBound) to \(range.upperBound) are allowed")
        }
        return length
    }
}
