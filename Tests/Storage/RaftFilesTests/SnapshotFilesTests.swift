import Glibc
import RaftCore
import RaftCrashRecorder
import RaftMembership
import RaftPlatform
import Testing

@testable import RaftFiles
@testable import RaftTesting

@Suite("Files with the bodies of snapshots")
struct SnapshotFilesTests {
    let place: TestDirectory

    init() throws { place = try TestDirectory() }

    // MARK: Names

    @Test("The name of a file identifies its snapshot")
    func names() {
        let id = SnapshotID(last: LogID(term: 3, index: 255), size: 4096, checksum: 0xBEEF)
        let body = "snapshot-00000001-00000000000000ff-0000000000000003-0000000000001000-0000beef"
        let table: [(SnapshotFile, String)] = [
            (SnapshotFile.finished(id), body),
            (SnapshotFile.part(id), body + ".part"),
            (.building, "snapshot-00000001.building"),
        ]
        for (file, name) in table {
            #expect(file.name == name)
            #expect(SnapshotFile(named: name) == file)
        }
    }

    static let otherNames: [String] = [
        "snapshot", "snapshot-", "snapshot-1", "snapshot-00000001", "snapshot-00000001.build", "snapshot-1.building",
        "snapshot-00000001-00000000000000FF-0000000000000003-0000000000001000-0000beef",
        "snapshot-00000001-00000000000000ff-0000000000000003-0000000000001000-0000beef.old",
        "snapshot-00000001-00000000000000ff-0000000000000003-0000000000001000-0000beef.part.part",
        "snapshot-00000001-ff-3-1000-beef", "SNAPSHOT-00000001.building", "notes.txt",
    ]

    @Test("A file with a similar name does not count as a body", arguments: otherNames)
    func otherName(name: String) {
        #expect(SnapshotFile(named: name) == nil)
    }

    // MARK: Removal

    @Test("A start removes bodies that no commit names, and keeps unfinished parts and other files (S8)")
    func leftovers() throws {
        let named = try StorageSamples.snapshot(at: 10)
        let storage = try place.open()
        try storage.commit([StorageBatch(entries: StorageSamples.commands(1, 20, term: 2))])
        try write(named, to: storage)
        try storage.commit([StorageBatch(snapshot: named)])
        let later = try StorageSamples.snapshot(at: 15)
        let other = try StorageSamples.snapshot(at: 7)
        try write(later, to: storage)
        _ = try storage.bodies.create()
        _ = try storage.bodies.resume(other)
        storage.close()
        for name in Self.otherNames { try TestDirectory.write([], to: place.data + "/" + name) }

        let next = try place.open()
        #expect(try next.recover().snapshot == named)
        #expect(place.exists(SnapshotFile.finished(named.id).name))
        #expect(place.exists(SnapshotFile.part(other.id).name))
        #expect(!place.exists(SnapshotFile.finished(later.id).name))
        #expect(!place.exists(SnapshotFile.building.name))
        for name in Self.otherNames { #expect(place.exists(name), "\(name)") }
        // A snapshot that was finished later is kept, even if the log is read several times.
        try write(later, to: next)
        _ = try next.recover()
        #expect(place.exists(SnapshotFile.finished(later.id).name))
        next.close()
    }

    @Test("A commit that names a snapshot removes parts of older ones")
    func uselessParts() throws {
        let storage = try place.open()
        defer { storage.close() }
        try storage.commit([StorageBatch(entries: StorageSamples.commands(1, 20, term: 2))])
        let earlier = try StorageSamples.snapshot(at: 5)
        let named = try StorageSamples.snapshot(at: 10)
        _ = try storage.bodies.resume(earlier)
        try write(named, to: storage)
        try storage.commit([StorageBatch(snapshot: named)])
        #expect(!place.exists(SnapshotFile.part(earlier.id).name))
    }

    // MARK: Writing

    @Test("A body is synced while it is written, and other users cannot read it (S7)")
    func large() throws {
        let storage = try place.open()
        defer { storage.close() }
        let recording = try #require(CrashRecorder.systemCalls.start(place.data))
        defer { recording.stop() }
        let writer = try storage.bodies.create()
        let piece = [UInt8](repeating: 7, count: 1 << 20)
        for _ in 0..<40 { try piece.withUnsafeBytes { try writer.append($0) } }
        #expect(writer.size == 40 << 20)
        #expect(recording.calls().count { $0.kind == .sync } == 2)
        var status = stat()
        #expect(stat(place.data + "/snapshot-00000001.building", &status) == 0)
        #expect(status.st_mode & 0o777 == 0o600)
        writer.discard()
        #expect(!place.exists("snapshot-00000001.building"))
        #expect(storageError { try piece.withUnsafeBytes { try writer.append($0) } }?.code == .misuse)
    }

    @Test(
        "A body that bypasses the page cache is complete, wherever its pieces and blocks end",
        arguments: [(1 << 20, 1 << 20), (3 << 20, 1 << 20), (3_500_001, 300_007), (3_500_001, 3_500_001)])
    func direct(size: Int, piece: Int) throws {
        let storage = try place.open()
        defer { storage.close() }
        // The length of the pattern is prime, so that no two blocks are equal.
        var body = (0..<251).map { UInt8($0) }
        while body.count < size { body += body }
        body.removeLast(body.count - size)
        let writer = try storage.bodies.create()
        for start in stride(from: 0, to: size, by: piece) {
            try body[start...].prefix(piece).withUnsafeBytes { try writer.append($0) }
        }
        var snapshot = try StorageSamples.snapshot(at: 10)
        snapshot.size = UInt64(size)
        try writer.finish(as: snapshot)
        let written = try TestDirectory.bytes(of: place.data + "/" + SnapshotFile.finished(snapshot.id).name)
        let isEqual = written.count == size && memcmp(written, body, size) == 0
        #expect(isEqual)
    }

    @Test("A part that is longer than its snapshot is truncated")
    func longPart() throws {
        let storage = try place.open()
        defer { storage.close() }
        let wanted = try StorageSamples.snapshot(at: 10)
        let part = place.data + "/" + SnapshotFile.part(wanted.id).name
        try StorageFile(opening: part, O_RDWR | O_CREAT).resize(to: 9000)
        #expect(try storage.bodies.resume(wanted).size == 3000)
        #expect(try StorageFile(opening: part, O_RDONLY).size() == 3000)
    }

    @Test("Finishing a body with the description of another snapshot throws 'misuse' (S1)")
    func wrongIdentity() throws {
        let storage = try place.open()
        defer { storage.close() }
        let first = try StorageSamples.snapshot(at: 10)
        let second = try StorageSamples.snapshot(at: 11)
        let received = try storage.bodies.resume(first)
        #expect(storageError { try received.finish(as: first) }?.code == .misuse)
        try StorageSamples.body(of: first.id).withUnsafeBytes { try received.append($0) }
        #expect(storageError { try received.finish(as: second) }?.code == .misuse)
        try received.finish(as: first)
        #expect(storageError { try received.finish(as: first) }?.code == .misuse)
        received.discard()
        let body = try storage.bodies.open(first.id).read(at: 0, count: .max)
        #expect(body == StorageSamples.body(of: first.id))
    }

    @Test("A closed storage opens no bodies, because another process may use the directory")
    func closed() throws {
        let snapshot = try StorageSamples.snapshot(at: 10)
        let storage = try place.open()
        try write(snapshot, to: storage)
        storage.close()
        #expect(storageError { _ = try storage.bodies.open(snapshot.id) }?.code == .misuse)
        #expect(storageError { _ = try storage.bodies.create() }?.code == .misuse)
        #expect(storageError { _ = try storage.bodies.resume(snapshot) }?.code == .misuse)
    }

    private func write(_ snapshot: Snapshot, to storage: any LogStorage) throws {
        let writer = try storage.bodies.create()
        try StorageSamples.body(of: snapshot.id).withUnsafeBytes { try writer.append($0) }
        try writer.finish(as: snapshot)
    }
}
