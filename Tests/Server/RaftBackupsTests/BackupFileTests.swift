import Glibc
import RaftCore
import RaftMembership
import TestHelpers
import Testing

@testable import RaftBackups
@testable import ClientTestHelpers
@testable import RaftClient

/// Tests that a restore returns exactly the data of the backup, or fails (rule Q1).
@Suite("A backup file")
struct BackupFileTests {
    private let directory: TemporaryDirectory
    private var path: String { directory.path + "/backup" }

    init() throws { directory = try TemporaryDirectory() }

    static let header = BackupHeader(
        snapshot: Samples.backup.snapshot, clusterName: "demo", machine: "keyvalue", node: 1, taken: 1_700_000_000_123)

    private func write(_ body: [UInt8] = Samples.backupBody, replacing: Bool = false) throws -> UInt64 {
        let writer = try BackupFileWriter(to: path, replacing: replacing)
        try writer.begin(Self.header)
        // These pieces do not match the chunks.
        for first in stride(from: 0, to: body.count, by: 99_991) {
            try writer.append(Array(body[first..<min(body.count, first + 99_991)]))
        }
        return try writer.finish()
    }

    private func bytes() throws -> [UInt8] {
        let file = try BackupFile(opening: path, O_RDONLY)
        return try file.read(at: 0, count: Int(try file.size()))
    }

    private func replace(with bytes: [UInt8]) throws {
        try BackupFile(opening: path, O_WRONLY | O_CREAT | O_TRUNC).append(bytes)
    }

    private func corruption(_ body: () throws -> Void) -> String {
        do {
            try body()
            return "nothing was found"
        } catch let error as StorageError {
            return error.code == .corrupt && !error.message.contains("\n") ? error.message : "\(error.code): \(error)"
        } catch {
            return "\(error)"
        }
    }

    @Test("An SQLite database in place of a backup names the setting that imports it")
    func database() throws {
        try replace(with: Array("SQLite format 3\0".utf8))
        let error = #expect(throws: StorageError.self) {
            try RestoreSource(backup: path, of: "keyvalue", isImporter: false)
        }
        #expect(error?.message.hasSuffix("state machine keyvalue cannot import: set machine.module to sql") == true)
    }

    @Test("It has the documented bytes, and is read back (Q1)")
    func golden() throws {
        let size = try write()
        let bytes = try bytes()
        #expect(bytes.count == Int(size))
        let headCount = bytes.count - (Samples.backupBody.count + 3 * 8 + 8)
        try HexFile("Tests/Server/RaftBackupsTests/Golden/backup-header.hex").expect(Array(bytes.prefix(headCount)))
        try HexFile("Tests/Server/RaftBackupsTests/Golden/backup-end.hex").expect(bytes.suffix(8))
        let reader = try BackupFileReader(path)
        try reader.verify()
        #expect(reader.header == Self.header && reader.fileBytes == size)
        #expect(try reader.read(at: 0, count: .max >> 1) == Samples.backupBody)
        #expect(try reader.read(at: 262_140, count: 8) == Array(Samples.backupBody[262_140..<262_148]))
        #expect(try reader.read(at: 599_999, count: 8).count == 1 && reader.read(at: 600_000, count: 1).isEmpty)
        try Self.header.snapshot.verify(reader)
    }

    @Test("A snapshot without a body, or one with an impossible size, cannot become a backup (Q1)")
    func impossibleSizes() throws {
        for size in [0, 1 << 58, UInt64.max >> 3] {
            var header = Self.header
            header.snapshot.size = size
            if size == 0 {
                let writer = try BackupFileWriter(to: path)
                #expect(throws: StorageError.self) { try writer.begin(header) }
                writer.discard()
            }
            header.chunkBytes = 1
            try replace(with: header.encoded())
            let problem = corruption { _ = try BackupFileReader(path) }
            #expect(problem.contains("a state of \(size) bytes is not allowed"), "\(problem)")
        }
    }

    @Test("An existing file is replaced only if that was requested (Q1)")
    func existing() throws {
        try replace(with: [1, 2, 3])
        #expect(throws: StorageError.self) { _ = try write() }
        #expect(try bytes() == [1, 2, 3])
        _ = try write(replacing: true)
        try BackupFileReader(path).verify()
        // A file that another process creates in the meantime is not replaced either.
        unlink(path)
        let writer = try BackupFileWriter(to: path)
        try writer.begin(Self.header)
        try writer.append(Samples.backupBody)
        try replace(with: [4])
        #expect(throws: StorageError.self) { try writer.finish() }
        writer.discard()
        #expect(try bytes() == [4])
        #expect(access("\(path).\(getpid()).partial", F_OK) != 0)
    }

    @Test("A body that differs from its description never becomes a backup file (Q1)")
    func wrongBody() throws {
        var body = Samples.backupBody
        body[300_000] ^= 1
        #expect(corruption { _ = try write(body) }.contains("checksum"))
        #expect(corruption { _ = try write(Array(body.dropLast())) }.contains("599999 bytes"))
        #expect(corruption { _ = try write(body + [0]) }.contains("received more"))
        #expect(access(path, F_OK) != 0)
        #expect(access("\(path).\(getpid()).partial", F_OK) != 0)
    }

    @Test("A shortened file is refused, and the error says where it ends (Q1)")
    func cut() throws {
        _ = try write()
        let whole = try bytes()
        for count in [0, 1, 4, 15, 16, 100, 300, 262_400, whole.count - 8, whole.count - 1] {
            try replace(with: Array(whole.prefix(count)))
            let found = corruption { try BackupFileReader(path).verify() }
            #expect(
                found.contains(count < 4 ? "not a backup" : "truncated: it ends at byte \(count)"),
                "\(count): \(found)")
        }
        try replace(with: whole + [0])
        #expect(corruption { _ = try BackupFileReader(path) }.contains("1 bytes follow its end"))
    }

    @Test("A file with any flipped bit is refused, and the error says where (Q1)")
    func flipped() throws {
        _ = try write()
        let whole = try bytes()
        let head = try HexFile("Tests/Server/RaftBackupsTests/Golden/backup-header.hex").read().count
        let places: [(Int, String)] =
            (0..<4).map { ($0, "not a backup") } + (4..<12).map { ($0, "header") } + (16..<head).map { ($0, "header") }
            + [
                (head, "chunk 1 of 3"), (head + 5, "chunk 1 of 3"), (head + 8, "chunk 1 of 3"),
                (head + 262_151, "chunk 1 of 3, between bytes \(head) and \(head + 262_151)"),
                (head + 262_152, "chunk 2 of 3"), (head + 600_023, "chunk 3 of 3"),
                (whole.count - 8, "at its end"), (whole.count - 1, "at its end"),
            ]
        for (place, words) in places {
            var bytes = whole
            bytes[place] ^= 0x10
            try replace(with: bytes)
            let found = corruption { try BackupFileReader(path).verify() }
            #expect(found.contains(words), "\(place): \(found)")
        }
        for place in 12..<16 {
            var bytes = whole
            bytes[place] ^= 0x10
            try replace(with: bytes)
            #expect(corruption { try BackupFileReader(path).verify() }.contains(path), "\(place)")
        }
        var later = ByteWriter(appendingTo: Array(whole[..<head]))
        later.replace(at: 4, with: UInt32(2))
        later.writeChecksum(at: 8)
        try replace(with: later.bytes)
        let error = #expect(throws: StorageError.self) { _ = try BackupFileReader(path) }
        #expect(error?.code == .tooNew)
    }

    private func kind(_ path: String) -> mode_t? {
        var status = stat()
        return lstat(path, &status) == 0 ? status.st_mode & S_IFMT : nil
    }

    @Test("Pipes, links and directories are never replaced (Q1)")
    func notPlain() throws {
        let makers: [(mode_t, (String) -> CInt)] = [
            (S_IFIFO, { mkfifo($0, 0o600) }), (S_IFLNK, { symlink("/dev/null", $0) }), (S_IFDIR, { mkdir($0, 0o700) }),
        ]
        for (expected, make) in makers {
            for isLate in [false, true] {
                let error = #expect(throws: StorageError.self) {
                    if !isLate { #expect(make(path) == 0) }
                    let writer = try BackupFileWriter(to: path, replacing: true)
                    try writer.begin(Self.header)
                    try writer.append(Samples.backupBody)
                    if isLate { #expect(make(path) == 0) }
                    try writer.finish()
                }
                #expect(error?.code == .foreign && kind(path) == expected)
                #expect(remove(path) == 0)
            }
        }
    }

    @Test(
        "An incomplete file has no name, so that a killed process leaves nothing behind (Q1)",
        .enabled(
            if: (try? BackupFile(unnamedIn: "/tmp", for: "backup")) != nil, "the file system has no files without names"
        ),
        arguments: [false, true])
    func unnamed(replacing: Bool) throws {
        #expect(mkdir(path, 0o700) == 0)
        let file = path + "/backup"
        let writer = try BackupFileWriter(to: file, replacing: replacing)
        try writer.begin(Self.header)
        try writer.append(Samples.backupBody)
        // `rmdir` succeeds only if the directory is empty.
        #expect(rmdir(path) == 0 && mkdir(path, 0o700) == 0)
        writer.discard()
        let whole = try BackupFileWriter(to: file, replacing: replacing)
        try whole.begin(Self.header)
        try whole.append(Samples.backupBody)
        try whole.finish()
        try BackupFileReader(file).verify()
        #expect(unlink(file) == 0 && rmdir(path) == 0)
    }

    @Test("Standard output gets the same bytes (Q1)")
    func stream() throws {
        let size = try write()
        let expected = try bytes()
        unlink(path)
        let output = open(path, O_WRONLY | O_CREAT, 0o600)
        defer { close(output) }
        let writer = try BackupFileWriter(descriptor: output, name: "standard output")
        try writer.begin(Self.header)
        try writer.append(Samples.backupBody)
        #expect(try writer.finish() == size)
        #expect(try bytes() == expected)
    }
}
