import Foundation
import RaftCore
import RaftCrashRecorder
import RaftMembership
import TestHelpers
import Testing

@testable import RaftBackups
@testable import ClientTestHelpers
@testable import RaftClient
@testable import RaftTesting

extension Samples {
    /// Returns entries that depend only on their index and term.
    static func entries(_ range: Range<UInt64>, term: Term = 1, bytes: Int = 5) -> EntryBatch {
        var builder = EntryBatchBuilder(firstIndex: LogIndex(range.lowerBound))
        for index in range {
            builder.append(.command, term: term, payload: Array(repeating: UInt8(index % 256), count: bytes))
        }
        return builder.finish()
    }

    /// Returns a record with one entry, which ends a switch of the library.
    static func librarySwitch(at index: LogIndex) -> ArchiveRecord {
        var builder = EntryBatchBuilder(firstIndex: index)
        builder.append(.session, term: 1, payload: ControlCommand.library(.end(1)).encode())
        return ArchiveRecord(time: 1, firstIndex: index, entries: builder.finish())
    }
}

@Suite("The files of an archive")
struct ArchiveFileTests {
    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    private func open(_ path: String? = nil, fileBytes: Int = 300, freeBytes: Int = 0) throws -> ArchiveWriter {
        var limits = ArchiveWriter.Limits()
        limits.fileBytes = fileBytes
        limits.freeBytes = freeBytes
        return try ArchiveWriter(in: path ?? directory.path, for: Samples.cluster, limits: limits)
    }

    private func record(_ range: Range<UInt64>, bytes: Int = 5) -> ArchiveRecord {
        ArchiveRecord(
            time: range.upperBound, firstIndex: LogIndex(range.lowerBound),
            entries: Samples.entries(range, bytes: bytes))
    }

    private func backup(_ index: UInt64) -> RaftBackup {
        var snapshot = Samples.backup.snapshot
        snapshot.last = LogID(term: 1, index: LogIndex(index))
        snapshot.configuration.id = LogID(term: 1, index: 1)
        snapshot.size = 1
        snapshot.checksum = BackupFile.checksum([7])
        return RaftBackup(snapshot: snapshot, clusterName: "test", node: 1, body: .remote { _, _ in [7] })
    }

    /// Writes the entries 1 to 18 in three files of three records, and backups whose time is their index.
    @discardableResult
    private func filled(backups: [UInt64] = [1, 10]) async throws -> ArchiveWriter {
        let writer = try open()
        for first in stride(from: 1 as UInt64, to: 19, by: 2) { try writer.append(record(first..<first + 2)) }
        for index in backups { try await writer.add(backup(index), taken: index) }
        return writer
    }

    private func check() throws -> (spans: [ClosedRange<LogIndex>], problems: [String]) {
        let check = try ArchiveCheck(ArchiveFolder(directory.path))
        return (check.spans.map { $0.first...$0.last }, check.problems)
    }

    /// Reads as a restore does, requires that all entries are right, and returns the last index that it has reached.
    private func reach(from index: LogIndex, in folder: ArchiveFolder, bytes: Int = 5) throws -> LogIndex {
        let reader = folder.records(after: index)
        var last = index
        while let record = try? reader.next() {
            try #require(
                record.entries == Samples.entries(last.next.rawValue..<record.lastIndex.next.rawValue, bytes: bytes))
            last = record.lastIndex
        }
        return last
    }

    @Test("Records come back from any index on, and only their owner can read the files")
    func roundTrip() async throws {
        let writer = try await filled()
        try writer.append(record(19..<19))
        let folder = try ArchiveFolder(writer.path)
        #expect(folder.files == [1, 7, 13, 19] && folder.backups == [1, 10])
        for index in 0...18 { #expect(try reach(from: .zero + index, in: folder) == 18) }
        #expect(try folder.records(after: 18).next() == record(19..<19))
        #expect(try folder.lastEntry() == Samples.entries(18..<19))
        #expect(try check() == ([1...18], []))
        for path in [folder.path(of: .entries, 1), folder.path(of: .backup, 1)] {
            #expect(try FileManager.default.attributesOfItem(atPath: path)[.posixPermissions] as? NSNumber == 0o600)
        }
    }

    @Test("A later format gets one clear error, and a corrupt version is not taken for one (L13)")
    func laterFormat() async throws {
        let file = URL(filePath: try await ArchiveFolder(filled().path).path(of: .entries, 13))
        var header = ByteWriter(appendingTo: EntriesFile.header(of: Samples.cluster))
        header.replace(at: 4, with: UInt32(2))
        try Data(header.bytes + Data(contentsOf: file).dropFirst(header.count)).write(to: file)
        #expect(try check().problems.map { $0.contains("is corrupt at its start") } == [true])

        header.writeChecksum(at: 8)
        try Data(header.bytes).write(to: file)
        let error = #expect(throws: StorageError.self) { try ArchiveFolder(directory.path).lastEntry() }
        #expect(
            error?.message
                == "\(file.path) has format version 2, but this release reads only up to 1: upgrade this program")
        #expect(try check().problems.map { $0.hasSuffix("upgrade this program") } == [true])
    }

    @Test("Only a later backup leads past a gap, or past a switch of the library (C17)")
    func spans() async throws {
        let writer = try await filled(backups: [2, 20, 33])
        // Entry 22 ends the same switch again.
        for record in [Samples.librarySwitch(at: 19), record(20..<22), Samples.librarySwitch(at: 22), record(30..<36)] {
            try writer.append(record)
        }
        #expect(try check() == ([2...18, 20...22, 33...35], ["\(writer.path) has a gap: it lacks entries 23 to 29"]))
    }

    @Test("After any corruption of a file, all entries that are read are right, and the check agrees", .slow)
    func corruption() async throws {
        let intact = try await ArchiveFolder(filled().path)
        let paths =
            intact.backups.map { intact.path(of: .backup, $0) } + intact.files.map { intact.path(of: .entries, $0) }
        // `Tests/EndToEnd/check-archive.py` has more rounds, with real restores.
        for seed in 1...240 as ClosedRange<UInt64> {
            var random = SeededRandom(seed: seed)
            let file = URL(filePath: paths[random.index(below: paths.count)])
            let original = try Data(contentsOf: file)
            var bytes = original
            let position = random.index(below: bytes.count)
            let isFlip = seed % 8 > 3
            switch seed % 8 {
            case 0: bytes = Data()
            case 1, 2: bytes = bytes.prefix(position)
            case 3: bytes.insert(contentsOf: original.suffix(1 + random.index(below: 200)), at: position)
            default: bytes[position] ^= UInt8.random(in: 1...255, using: &random)
            }
            // Some file systems write a file to the disk at once if it is overwritten.
            try FileManager.default.removeItem(at: file)
            if !bytes.isEmpty { try bytes.write(to: file) }
            defer {
                try? FileManager.default.removeItem(at: file)
                try? original.write(to: file)
            }

            let folder = try ArchiveFolder(directory.path)
            var restorable: Set<UInt64> = []
            for index in folder.backups where (try? folder.openBackup(at: index).verify()) != nil {
                restorable.formUnion(index.rawValue...(try reach(from: index, in: folder).rawValue))
            }
            let found = try check()
            let listed = found.spans.flatMap { $0.lowerBound.rawValue...$0.upperBound.rawValue }
            try #require(listed == restorable.sorted(), "seed \(seed)")
            // Nothing shows that an archive once had another backup, or a later end.
            let mayPass =
                bytes.isEmpty && file.pathExtension == "backup"
                || file.path == paths.last && (!isFlip || position >= original.count - 110)
                || seed % 8 == 3 && restorable.count == 18
            try #require(mayPass || !found.problems.isEmpty, "seed \(seed)")
        }
    }

    @Test("A zeroed tail is reported, and is corruption if it is longer than one record", arguments: [1, 2])
    func zeroedTail(records: Int) async throws {
        let file = URL(filePath: try await ArchiveFolder(filled().path).path(of: .entries, 13))
        var bytes = try Data(contentsOf: file)
        let recordBytes = (bytes.count - EntriesFile.headerSize) / 3
        // A crash can leave the last record with its head, but without its entries.
        let count = records * recordBytes - (records == 1 ? EntriesFile.headSize : 0)
        bytes.resetBytes(in: bytes.count - count..<bytes.count)
        try bytes.write(to: file)
        let check = try ArchiveCheck(ArchiveFolder(directory.path))
        #expect(check.spans.map(\.last) == [records == 1 ? 16 : 14])
        #expect(check.problems.count == records - 1)
        #expect(check.notes.contains { $0.hasPrefix("the last \(recordBytes) bytes") } == (records == 1))
    }

    @Test("A clock that has stepped back, or is in the future, is a problem")
    func wrongClock() async throws {
        let writer = try await filled()
        try writer.append(ArchiveRecord(time: Archiver.now + 86_400_000, firstIndex: 19, entries: .empty))
        #expect(try check().problems.map { $0.contains("ends in the future") } == [true])
        try writer.append(record(19..<20))
        #expect(try check().problems.map { $0.contains("stepped back") && $0.contains("before entry 19") } == [true])
    }

    @Test("Several histories are listed with their sizes and their numbers of entries")
    func histories() async throws {
        try await filled()
        try FileManager.default.createDirectory(
            atPath: "\(directory.path)/\(ClusterID(high: 9, low: 9))", withIntermediateDirectories: false)
        let message = #expect(throws: StorageError.self) { try ArchiveFolder(directory.path) }?.message ?? ""
        #expect(message.contains("KiB with 18 entries; last full backup ") && message.contains("(0B with 0 entries;"))
    }

    @Test("A record with any fields and right checksums does not crash the reader")
    func fuzzing() async throws {
        let folder = try await ArchiveFolder(filled().path)
        let file = URL(filePath: folder.path(of: .entries, 7))
        for seed in 1...250 as ClosedRange<UInt64> {
            var random = SeededRandom(seed: seed)
            var bytes = EntriesFile.encode(record(7..<7 + seed % 3), at: EntriesFile.headerSize)
            let start = random.index(below: bytes.count)
            let value = [0, 255, 63, UInt8.random(in: 0...255, using: &random)][random.index(below: 4)]
            for position in start..<min(bytes.count, start + 1 + random.index(below: 8)) { bytes[position] = value }
            let body = Array(bytes[36...])
            var head = ByteWriter(appendingTo: Array(bytes[..<36]))
            head.replace(at: 16, with: BackupFile.checksum(body))
            head.writeChecksum(at: 4)
            try FileManager.default.removeItem(at: file)
            try Data(EntriesFile.header(of: folder.cluster) + head.bytes + body).write(to: file)
            try #require((6...8).contains(try reach(from: 1, in: folder)), "seed \(seed)")
            try #require(try !check().problems.isEmpty, "seed \(seed)")
        }
    }

    @Test("A power cut at any system call loses at most the record that is being written, and the archive goes on")
    func powerCut() throws {
        let writer = try open(fileBytes: 2000)
        var random = SeededRandom(seed: 1)
        for first in [1, 3, 5] as [UInt64] {
            let states = try CrashStates.record(in: directory.path, with: .systemCalls, ignoring: []) {
                try writer.append(record(first..<first + 2, bytes: 700))
            }.states
            func visit(_ state: CrashStates.State) throws {
                let copy = try TemporaryDirectory()
                defer { withExtendedLifetime(copy) {} }
                try state.image.write(to: copy.path + "/archive")
                let next = try open(copy.path + "/archive")
                let last = try ArchiveFolder(next.path).lastEntry()?.lastIndex.rawValue ?? 0
                #expect(last == first + 1 || last == first - 1 && !state.isAfterReturn, "\(state.crash)")
                try next.append(record(last + 1..<10, bytes: 700))
                let folder = try ArchiveFolder(next.path)
                #expect(try reach(from: .zero, in: folder, bytes: 700) == 9, "\(state.crash)")
                #expect(
                    try ArchiveCheck(folder).problems == ["\(next.path) has no intact full backup"], "\(state.crash)")
            }
            try states.killed(visit)
            try states.powerLost(most: 4, using: &random, visit)
        }
    }

    @Test(
        "Pruning keeps a number of backups and a span of time, with their entries, and waits for readers",
        arguments: [
            (2, 99, [14, 18], [13]), (1, 10, [9, 14, 18], [7, 13]), (1, 0, [1, 9, 14, 18], [1, 7, 13]),
            (5, 99, [1, 9, 14, 18], [1, 7, 13]),
        ]
            as [(Int, UInt64, [LogIndex], [LogIndex])])
    func pruning(count: Int, time: UInt64, backups: [LogIndex], files: [LogIndex]) async throws {
        let writer = try await filled(backups: [1, 9, 14, 18])
        let isPruned = try withExtendedLifetime(ArchiveFolder(writer.path)) { try writer.prune(keeping: 1, backTo: 99) }
        #expect(!isPruned)
        // A child process of another test has a copy of the reader's descriptor for a moment.
        #expect(try await eventually { try writer.prune(keeping: count, backTo: time) })
        let folder = try ArchiveFolder(writer.path)
        #expect(folder.backups == backups && folder.files == files)
        #expect(try check() == ([backups[0]...18], []))
    }

    @Test(
        "A full disk costs the oldest backups, but never the last intact one, and none if that does not help",
        arguments: [(1, false, [9, 14]), (900, false, [14]), (900, true, [1, 9, 14]), (9000, false, [1, 9, 14])]
            as [(Int, Bool, [LogIndex])])
    func fullDisk(missing: Int, isNewestCorrupt: Bool, left: [LogIndex]) async throws {
        let path = try await filled(backups: [1, 9, 14]).path
        if isNewestCorrupt {
            let file = URL(filePath: try ArchiveFolder(path).path(of: .backup, 14))
            try (Data(contentsOf: file).dropLast() + [0]).write(to: file)
        }
        var limits = ArchiveWriter.Limits()
        limits.freeBytes = missing
        limits.measureFreeBytes = { _ in 0 }
        // A child process of another test may have a copy of a descriptor with a lock for a moment.
        let isExpected = try await eventually { [limits] in
            do {
                try ArchiveWriter(in: directory.path, for: Samples.cluster, limits: limits).append(record(19..<19))
                return left.count < 3
            } catch let error as StorageError {
                return error.code == .full && left.count == 3
            }
        }
        #expect(try isExpected && ArchiveFolder(path).backups == left)
    }

    @Test("A backup may use the reserve if it makes enough entries needless", arguments: [400, 9000])
    func backupInReserve(missing: Int) async throws {
        try await filled(backups: [1])
        var limits = ArchiveWriter.Limits()
        limits.measureFreeBytes = { _ in (1 << 30) - missing }
        let isExpected = try await eventually { [limits] in
            do {
                try await ArchiveWriter(in: directory.path, for: Samples.cluster, limits: limits).add(
                    backup(18), taken: 18)
                return missing == 400
            } catch let error as StorageError {
                return error.code == .full && missing > 400
            }
        }
        #expect(isExpected)
    }

    @Test("A writer refuses a second one, a disk that is nearly full, and a file that was removed")
    func refusals() async throws {
        let writer = try open()
        #expect(throws: StorageError.self) { try open() }
        #expect(throws: StorageError.self) { try open(writer.path) }
        try writer.append(record(1..<2))
        try FileManager.default.removeItem(atPath: writer.path)
        #expect(throws: StorageError.self) { try writer.append(record(2..<3)) }

        let full = try open(directory.path + "/full", freeBytes: 1 << 61)
        #expect(throws: StorageError.self) { try full.append(record(1..<2)) }
        await #expect(throws: StorageError.self) { try await full.add(backup(1), taken: 1) }
    }
}
