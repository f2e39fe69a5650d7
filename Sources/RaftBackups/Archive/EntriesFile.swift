package import RaftCore
package import RaftMembership
import RaftPlatform

/// The entries that an archiver has received at one time. Without entries, it shows that nothing has changed.
package struct ArchiveRecord: Hashable, Sendable {
    /// The archiver's wall clock, in milliseconds since 1970. All entries were committed before.
    package var time: UInt64
    /// The index of the first entry; without entries, that of the next one.
    package var firstIndex: LogIndex
    package var entries: EntryBatch

    package init(time: UInt64, firstIndex: LogIndex, entries: EntryBatch) {
        self.time = time
        self.firstIndex = firstIndex
        self.entries = entries
    }

    /// The index of the last entry; without entries, that of the one before.
    package var lastIndex: LogIndex { (firstIndex + entries.count).previous }
}

/// Finds the entries that end a switch of the library (rule C17). No single program can apply those on both sides.
package struct LibrarySwitches {
    /// The first entry of the last switch that has completed. A member that is behind may end it again, without effect.
    private var lastBegin = LogIndex.zero

    package init() {}

    package mutating func find(in entries: EntryBatch) -> [LogIndex] {
        var found: [LogIndex] = []
        for position in 0..<entries.count where entries.kind(at: position) == .session {
            guard case .library(.end(let begin)) = entries.controlCommand(at: position), begin > lastBegin else {
                continue
            }
            lastBegin = begin
            found.append(entries.firstIndex + position)
        }
        return found
    }
}

/// A file `INDEX.entries` of an archive, which is read record by record. The guide *Disk format* has the layout.
final class EntriesFile {
    /// The fields before the entries of a record.
    struct Head {
        var length: Int
        var count: Int
        var checksum: UInt32
        var firstIndex: LogIndex
        var time: UInt64
    }

    private static let magic = [UInt8]("SRAE".utf8)
    private static let version: UInt32 = 1
    static let headerSize = 28
    /// The size of a record without its entries.
    static let headSize = 36

    private let path: String
    private let file: BackupFile
    /// The size at the opening. Records that an archiver adds later are not read.
    private let size: Int
    private var offset = EntriesFile.headerSize
    /// A line about the incomplete last record that `next` has ignored; nil if there is none.
    private(set) var tornTail: String?

    // MARK: Encoding

    static func header(of cluster: ClusterID, version: UInt32 = EntriesFile.version) -> [UInt8] {
        var writer = ByteWriter(appendingTo: magic)
        writer.write(version)
        writer.write(UInt32(0))
        writer.write(cluster.high)
        writer.write(cluster.low)
        writer.writeChecksum(at: 8)
        return writer.bytes
    }

    /// Returns the bytes of a record. They include its offset, by which a reader finds the next record after
    /// corruption.
    static func encode(_ record: ArchiveRecord, at offset: Int) -> [UInt8] {
        let body = record.entries.withUnsafeBytes { [UInt8]($0) }
        var writer = ByteWriter(capacity: Self.headSize + body.count)
        writer.write(UInt32(offset))
        writer.write(UInt32(0))
        writer.write(UInt32(body.count))
        writer.write(UInt32(record.entries.count))
        writer.write(BackupFile.checksum(body))
        writer.write(record.firstIndex.rawValue)
        writer.write(record.time)
        writer.writeChecksum(at: 4)
        writer.write(body)
        return writer.bytes
    }

    // MARK: Reading

    /// - Throws: `StorageError`: `corrupt`, `tooNew` or `io`.
    init(_ file: BackupFile, at path: String, of cluster: ClusterID) throws(StorageError) {
        self.path = path
        self.file = file
        size = Int(try file.size())
        let header = try file.read(at: 0, count: Self.headerSize)
        let version = header.count >= 8 ? Self.number(in: header, at: 4) : 0
        if version > Self.version, header == Self.header(of: cluster, version: UInt32(version)) {
            throw StorageError.laterFormat(of: path, version: version, known: Int(Self.version))
        }
        guard header == Self.header(of: cluster), size > Self.headerSize else {
            throw StorageError(.corrupt, "\(path) is corrupt at its start, or does not belong to cluster \(cluster)")
        }
    }

    /// Returns the next record; nil at the end, and for a last record that a crash may have torn.
    /// - Throws: `StorageError` code `corrupt`, after which the next call resumes after the corruption; `tooNew`; `io`.
    func next() throws(StorageError) -> ArchiveRecord? {
        let start = offset
        guard start < size else { return nil }
        var tornBytes = Self.headSize
        if let head = try head(at: start) {
            tornBytes += head.length
            offset += tornBytes
            if offset <= size, let record = try record(head, at: start) { return record }
        } else {
            offset = try findHead(after: start)
        }
        // The first record was synced before the file got its name. Each other head was synced before its entries were
        // written, and those before the next head.
        guard start > Self.headerSize, size - start <= tornBytes else {
            throw StorageError(.corrupt, "\(path) is corrupt between bytes \(start) and \(offset - 1)")
        }
        offset = max(offset, size)
        tornTail =
            "the last \(size - start) bytes of \(path) were dropped: they are one record that is being written, was "
            + "torn by a crash, or is corrupt"
        return nil
    }

    /// Returns the next intact head without reading its entries; nil at the end.
    func nextHead() throws(StorageError) -> Head? {
        while offset < size {
            if let head = try head(at: offset) {
                offset += Self.headSize + head.length
                return offset <= size ? head : nil
            }
            offset = try findHead(after: offset)
        }
        return nil
    }

    private func head(at offset: Int) throws(StorageError) -> Head? {
        let bytes = try file.read(at: UInt64(offset), count: Self.headSize)
        return try? bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            guard try reader.read(UInt32.self) == offset, try reader.readChecksum() else { return nil }
            let head = Head(
                length: Int(try reader.read(UInt32.self)), count: Int(try reader.read(UInt32.self)),
                checksum: try reader.read(), firstIndex: LogIndex(try reader.readBounded()), time: try reader.read())
            let isPossible =
                head.length <= MessageCodec.maximumMessageBytes && head.firstIndex > .zero
                && head.time <= UInt64.max / 1_000_000
            return isPossible ? head : nil
        }
    }

    private func record(_ head: Head, at offset: Int) throws(StorageError) -> ArchiveRecord? {
        let body = try file.read(at: UInt64(offset + Self.headSize), count: head.length)
        guard BackupFile.checksum(body) == head.checksum else { return nil }
        do {
            let entries = try EntryBatch(verifying: body, firstIndex: head.firstIndex, count: head.count)
            return ArchiveRecord(time: head.time, firstIndex: head.firstIndex, entries: entries)
        } catch {
            throw StorageError(error.code, "cannot read an entry of \(path) after byte \(offset): \(error)")
        }
    }

    /// Returns the offset of the next intact head, or else the size of the file.
    private func findHead(after corrupt: Int) throws(StorageError) -> Int {
        let step = 64 << 10
        for start in stride(from: corrupt + 1, to: size, by: step) {
            let bytes = try file.read(at: UInt64(start), count: step + 3)
            for position in 0..<max(0, bytes.count - 3) where Self.number(in: bytes, at: position) == start + position {
                if try head(at: start + position) != nil { return start + position }
            }
        }
        return size
    }

    private static func number(in bytes: [UInt8], at offset: Int) -> Int {
        bytes.withUnsafeBytes { Int(UInt32(littleEndian: $0.loadUnaligned(fromByteOffset: offset, as: UInt32.self))) }
    }
}
