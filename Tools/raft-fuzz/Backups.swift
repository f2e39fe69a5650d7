import RaftFiles
import RaftKeyValue
import RaftMembership
import RaftPlatform

@testable import RaftBackups
@testable import RaftCore

/// The folder for the files of the current input.
private let scratch = getenv("SCRATCH").map { String(cString: $0) } ?? "."

/// A backup file, which is verified and then restored into the key-value store.
struct Backups: FuzzTarget {
    func mutate(_ input: [UInt8]) -> [UInt8] { Repair.mutate(input, Self.repair) }

    /// Repairs the layout that `BackupHeader` and `BackupEncoder` write.
    static func repair(_ file: Repair) {
        let afterName = 42 + (file[40] & 0xFFFF)
        let afterNames = afterName + 2 + (file[afterName] & 0xFFFF)
        let snapshot = file.part(from: afterNames + 4, count: file[afterNames])
        let header = file.part(from: 0, count: afterNames + 4 + snapshot.count)
        let end = max(0, file.count - BackupHeader.endBytes)
        var rest = file.part(from: header.count, count: end - header.count)
        var size = 0
        var checksum = 0
        while rest.count > BackupHeader.chunkHeadBytes {
            let chunk = rest.part(from: BackupHeader.chunkHeadBytes, count: header[24])
            rest.setLength(chunk.count, at: 0)
            rest[4] = chunk.checksum()
            size += chunk.count
            checksum = chunk.checksum(after: checksum)
            rest = rest.part(from: BackupHeader.chunkHeadBytes + chunk.count)
        }
        snapshot.setLength(size, at: 24)
        snapshot[32] = checksum
        snapshot.setChecksum(at: 4)
        header.setLength(header.count, at: 12)
        header.setChecksum(at: 8)
        file.setChecksum(at: end + 4)
    }

    func decode(_ input: [UInt8]) throws {
        try input.write(to: "\(scratch)/backup")
        let backup = try BackupFileReader("\(scratch)/backup")
        try backup.verify()
        let beginning = ClusterRecovery.Beginning(
            cluster: ClusterID(high: 1, low: 2), addresses: [], wallClock: .seconds(1_800_000_000))
        try WorkingCopy.use(KeyValueMachine()) { work in
            try work.restore(backup.header.snapshot, from: backup)
            _ = try work.view(beginningAt: beginning)
            _ = try work.digest()
        }
    }
}

/// The files of an archive, which are checked and then replayed into the key-value store.
///
/// An input has for each file the word `FILE`, the index in its name (8 bytes), and its content.
struct Archives: FuzzTarget {
    /// Returns the index and the place of each file.
    private func files(in input: UnsafeRawBufferPointer) -> [(index: LogIndex, range: Range<Int>)] {
        var starts: [Int] = []
        var offset = 0
        // A search in unoptimised Swift would take longer than the decoders.
        while let base = input.baseAddress, let found = memchr(base + offset, 0x46, input.count - offset) {
            let start = UnsafeRawPointer(found) - base
            if input[start...].starts(with: "FILE".utf8) { starts.append(start) }
            offset = start + 1
        }
        return zip(starts, starts.dropFirst() + [input.count]).filter { $0 + 12 <= $1 }.map { start, end in
            (LogIndex(input.loadUnaligned(fromByteOffset: start + 4, as: UInt64.self).littleEndian), start + 12..<end)
        }
    }

    func mutate(_ input: [UInt8]) -> [UInt8] {
        Repair.mutate(input) { archive in
            for (_, range) in files(in: UnsafeRawBufferPointer(archive.bytes)) {
                let file = archive.part(from: range.lowerBound, count: range.count)
                if file.bytes.starts(with: BackupHeader.magic) {
                    Backups.repair(file)
                } else {
                    repair(entries: file)
                }
            }
        }
    }

    /// Repairs the layout that `EntriesFile` writes.
    private func repair(entries file: Repair) {
        file.part(from: 0, count: EntriesFile.headerSize).setChecksum(at: 8)
        var offset = EntriesFile.headerSize
        while offset + EntriesFile.headSize <= file.count {
            let head = file.part(from: offset, count: EntriesFile.headSize)
            let entries = file.part(from: offset + head.count, count: head[8])
            entries.repairEntries()
            head.setLength(offset, at: 0)
            head.setLength(entries.count, at: 8)
            head[16] = entries.checksum()
            head.setChecksum(at: 4)
            offset += head.count + entries.count
        }
    }

    func decode(_ input: [UInt8]) throws {
        let folder = "\(scratch)/archive"
        try File.removeDirectory(folder)
        mkdir(folder, 0o700)
        for (index, range) in input.withUnsafeBytes(files) {
            let kind: ArchiveFolder.Kind = input[range].starts(with: BackupHeader.magic) ? .backup : .entries
            try Array(input[range]).write(to: "\(folder)/\(kind.name(index))")
        }
        let archive = try RaftArchive(at: folder)
        _ = try ArchiveCheck(archive.folder)
        try? archive.commands(of: KeyValueMachine.self, since: .seconds(1)) { _ in }
        try archive.replay(KeyValueMachine())
    }
}
