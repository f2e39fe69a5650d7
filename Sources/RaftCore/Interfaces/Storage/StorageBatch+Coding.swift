import RaftMembership

extension [StorageBatch] {
    private static var version: UInt8 { 1 }

    /// Returns the bytes of one commit, for a storage that writes each commit as a record. They have no checksum as a
    /// whole.
    public func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: encodedSize)
        write(to: &writer)
        return writer.bytes
    }

    /// Appends the result of `encoded()`.
    package func write(to writer: inout ByteWriter) {
        writer.write(Self.version)
        for batch in self { batch.write(to: &writer) }
    }

    /// The size of `encoded()` in bytes, or a little more.
    package var encodedSize: Int { reduce(1) { $0 + $1.entries.byteCount + $1.repairs.byteCount + 1024 } }

    /// Decodes the result of `encoded()`.
    /// - Throws: `StorageError` code `tooNew` for bytes of a newer release, `corrupt` for any others.
    public init(decoding bytes: UnsafeRawBufferPointer) throws(StorageError) {
        self = []
        do {
            var reader = ByteReader(bytes)
            let version: UInt8 = try reader.read()
            guard version == Self.version else {
                throw StorageError.laterFormat(of: "it", version: Int(version), known: Int(Self.version))
            }
            while reader.remaining > 0 { append(try StorageBatch(from: &reader)) }
        } catch {
            throw StorageError((error as? StorageError)?.code ?? .corrupt, "a commit cannot be read: \(error)")
        }
    }
}

/// Format: `groupNumber` (4 bytes), truncation (8, the largest number for none), term and index of the purge (8, 8,
/// zeros for none); hard state and snapshot, each after its length (4), which is 0 for none; repairs and entries, each
/// after its first index (8), count (4) and length (4).
extension StorageBatch {
    fileprivate func write(to writer: inout ByteWriter) {
        writer.write(groupNumber)
        writer.write(truncateAfter?.rawValue ?? .max)
        writer.write(purgeThrough?.term.rawValue ?? 0)
        writer.write(purgeThrough?.index.rawValue ?? 0)
        writer.writeBlock(hardState?.encoded() ?? [])
        writer.writeBlock(snapshot?.encoded() ?? [])
        for batch in [repairs, entries] {
            writer.write(batch.firstIndex.rawValue)
            writer.write(UInt32(batch.count))
            writer.write(UInt32(batch.byteCount))
            batch.withUnsafeBytes { writer.write($0) }
        }
    }

    fileprivate init(from reader: inout ByteReader) throws {
        self.init()
        try reader.readGroupNumber()
        let cut: UInt64 = try reader.read()
        if cut != .max { truncateAfter = LogIndex(cut) }
        let purge = LogID(term: Term(try reader.readBounded()), index: LogIndex(try reader.readBounded()))
        if purge != .zero { purgeThrough = purge }
        let state = try reader.readRaw(Int(try reader.read(UInt32.self)))
        if !state.isEmpty { hardState = try HardState(decoding: state) }
        let named = try reader.readRaw(Int(try reader.read(UInt32.self)))
        if !named.isEmpty { snapshot = try Snapshot(decoding: named) }
        repairs = try Self.readEntries(&reader)
        entries = try Self.readEntries(&reader)
    }

    private static func readEntries(_ reader: inout ByteReader) throws -> EntryBatch {
        let first = LogIndex(try reader.readBounded())
        let count = Int(try reader.read(UInt32.self))
        let bytes = try reader.readRaw(Int(try reader.read(UInt32.self)))
        return count == 0 ? .empty : try EntryBatch(verifying: [UInt8](bytes), firstIndex: first, count: count)
    }
}
