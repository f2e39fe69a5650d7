import Foundation
import RaftCore
import RaftProcesses
import Testing

/// A change of kept data that gives one format the version 9, with correct checksums. *Disk format* has the offsets.
struct LaterFormat: Sendable, CustomTestStringConvertible {
    /// The moment at which the format is read.
    enum Stage {
        /// A start, before anything is written. The node was killed, so its write-ahead log has commits.
        case afterCrash
        /// A start after a shutdown, before anything is written.
        case afterShutdown
        /// A start after a shutdown, when LMDB has noted that its write-ahead log is in use.
        case logIsOpen
        /// The restore of the file or directory that has this in its name.
        case restore(String)
    }

    let testDescription: String
    private let module: String
    private let stage: Stage
    private let change: @Sendable (KeptData) throws -> Void

    init(
        _ name: String, of module: String = "second", _ stage: Stage,
        change: @escaping @Sendable (KeptData) throws -> Void
    ) {
        testDescription = name
        self.module = module
        self.stage = stage
        self.change = change
    }

    /// Checks that the daemon ends with the advice to upgrade, and has changed no file.
    func expectRefusal() async throws {
        var restored: String?
        if case .restore(let name) = stage { restored = name }
        let kept = try await KeptData(module, restored == nil ? .directory : restored == "archive" ? .archive : .backup)
        switch stage {
        case .afterShutdown, .logIsOpen:
            try await kept.start()
            try await kept.cluster.stop(1)
        case .afterCrash, .restore: break
        }
        try change(kept)
        let before = try kept.files()
        let source = try restored.map { $0 == "archive" ? $0 : try kept.file($0) }
        let ran = try await kept.run(source == nil ? "run" : "restore", source)
        let error = ran.error.split(separator: "\n").last ?? ""
        #expect(ran.code == 1 && error.contains("has format version 9"), "\(ran)")
        #expect(error.contains("upgrade this program") && !ran.error.contains("corrupt"), "\(ran)")

        let after = try kept.files()
        var changed = Set(before.keys).union(after.keys).filter { before[$0] != after[$0] }
        if case .logIsOpen = stage { changed.remove("1/raft.mdb") }
        // A restore may leave an empty data directory. With a cluster in it, there would be a mark.
        if source != nil { changed = changed.filter { !$0.hasPrefix("1/") } }
        #expect(changed.isEmpty)
        guard source == nil else { return }
        let inspected = try await kept.run("inspect")
        #expect(!(inspected.output + inspected.error).lowercased().contains("corrupt"), "\(inspected)")
    }
}

extension Data {
    /// A little-endian number of 4 bytes.
    subscript(number offset: Int) -> Int {
        get { self[offset..<offset + 4].reversed().reduce(0) { (sum: Int, byte: UInt8) in sum << 8 | Int(byte) } }
        set { for place in 0..<4 { self[offset + place] = UInt8(truncatingIfNeeded: newValue >> (8 * place)) } }
    }

    var checksum: Int { Int(CRC32C.checksum([UInt8](self))) }

    /// Renews the checksum of a record. The offset counts from the start of the record.
    mutating func seal(_ record: Range<Int>, checksumAt offset: Int) {
        var rest = [UInt8](self[record])
        rest.removeSubrange(offset..<offset + 4)
        self[number: record.lowerBound + offset] = Int(CRC32C.checksum(rest))
    }

    /// Sets the version of a record to 9. The offsets count from the start of the record.
    mutating func raiseVersion(at version: Int, of record: Range<Int>, checksumAt offset: Int) {
        self[record.lowerBound + version] = 9
        seal(record, checksumAt: offset)
    }

    func places(of part: Data) -> [Range<Int>] {
        var places: [Range<Int>] = []
        while let next = range(of: part, in: (places.last?.upperBound ?? 0)..<count) { places.append(next) }
        return places
    }

    /// Returns the values of a key in the pages of LMDB, also in free ones.
    func values(of key: String) -> [Range<Int>] {
        // A node has the length of its value (4), flags (2), the length of its key (2), the key and the value.
        places(of: Data([0, 0, UInt8(key.utf8.count), 0] + Array(key.utf8))).map {
            $0.upperBound..<$0.upperBound + self[number: $0.lowerBound - 4]
        }
    }
}

extension KeptData {
    /// Sets a later version at an offset in the state machine's part of the backup, whose body is one chunk.
    func raiseVersionInBackup(at offset: Int) throws {
        try change("backup") { bytes in
            let header = bytes[number: 12]
            let body = header + 8..<bytes.count - 8
            let former = Data(bytes[header + 4..<header + 8])
            bytes[body.lowerBound + 12 + bytes[number: body.lowerBound + 8] + offset] = 9
            // The record of the snapshot and the chunk both have the checksum of the body.
            let checksum = bytes[body].checksum
            for place in bytes.places(of: former) where place.lowerBound < body.lowerBound {
                bytes[number: place.lowerBound] = checksum
            }
            bytes.seal((52 + Int(bytes[46]))..<header, checksumAt: 4)
            bytes.seal(0..<header, checksumAt: 8)
            bytes.seal(0..<bytes.count, checksumAt: bytes.count - 4)
        }
    }

    /// Writes the body in the backup as a snapshot file, with a later version at an offset in the state machine's part.
    func writeSnapshotFile(versionAt offset: Int) throws {
        let backup = try read("backup")
        var body = Data([UInt8](backup.dropFirst(backup[number: 12] + 8).dropLast(8)))
        body[12 + body[number: 8] + offset] = 9
        let name = String(format: "snapshot-00000001-%016x-%016x-%016x-%08lx", 1, 1, body.count, body.checksum)
        try body.write(to: URL(filePath: cluster.path(name)))
    }
}
