import CRaftChecksum
import Glibc
import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform
import TestHelpers
import Testing

@testable import RaftStorageLMDB

@Suite("Snapshots of the LMDB storage")
struct SnapshotTests {
    let place: TemporaryDirectory

    init() throws { place = try TemporaryDirectory() }

    @Test(
        "A missing body or one of another size is detected when it is read, and an inspection names its file (D3)",
        arguments: [true, false])
    func missingBody(isMissing: Bool) throws {
        let named = try filled()
        let file = body(of: named)
        if isMissing { unlink(file) } else { try StorageFile(opening: file, O_WRONLY).resize(to: 5) }
        let storage = try place.open()
        #expect(try storage.recover().snapshot == named)
        let error = storageError { try named.verify(try storage.bodies.open(named.id)) }
        #expect(error?.code == (isMissing ? .missing : .corrupt))
        // Another node may send the same snapshot again.
        try write(named, to: storage)
        try named.verify(try storage.bodies.open(named.id))
        if isMissing { unlink(file) } else { try StorageFile(opening: file, O_WRONLY).resize(to: 5) }
        storage.close()
        let log = try #require(try LMDBInspection(directory: place.data).log)
        #expect(!log.isSnapshotIntact && log.corruption.first?.reason.contains(file) == true)
    }

    @Test("A changed byte in the record of a snapshot is corruption (D3)")
    func corruptRecord() throws {
        let named = try filled()
        var bytes = try place.bytes()
        try CorruptionTests.spoil(&bytes, named.encoded(), at: 30)
        try place.replace(with: bytes)
        let error = storageError { _ = try place.open() }
        #expect(error?.code == .corrupt)
        #expect(error?.message.contains("raft.mdb, snapshot: ") == true)
        let log = try #require(try LMDBInspection(directory: place.data).log)
        #expect(log.snapshot == nil)
        #expect(log.corruption.count == 1)
        #expect(log.entryCount == 10)
    }

    @Test("After a failed write, the snapshot is recovered too (D2)")
    func repaired() throws {
        let named = try filled()
        _ = try StorageFile(opening: place.data + "/DIRTY", O_RDWR | O_CREAT)
        #expect(try place.recovered().snapshot == named)
        #expect(!place.exists("DIRTY"))
    }

    @Test("Of two snapshots at one index that wait in the write-ahead log, the later one keeps its body (D9)")
    func sameIndex() throws {
        let storage = try place.open(
            TemporaryDirectory.options {
                $0.writeAheadLogBytes = 1 << 16
                $0.copyStep = 1000
            })
        try storage.commit([StorageBatch(entries: commands(1, 20))])
        let (first, second) = try (snapshot(at: 10), snapshot(at: 10, size: 2000))
        for named in [first, second] {
            try write(named, to: storage)
            try storage.commit([StorageBatch(snapshot: named)])
        }
        storage.close()
        #expect(access(body(of: first), F_OK) != 0 && access(body(of: second), F_OK) == 0)
    }

    // MARK: Inspection

    @Test("An inspection reads the whole body and changes nothing")
    func inspected() throws {
        let named = try filled()
        let inspection = try LMDBInspection(directory: place.data)
        let log = try #require(inspection.log)
        #expect(inspection.isIntact)
        #expect(log.snapshot == named)
        #expect(log.isSnapshotIntact)
        #expect(log.base == named.last)
        #expect(place.exists(SnapshotFile.finished(named.id).name))
    }

    @Test("An inspection reports a corrupt or missing body", arguments: ["changed", "cut", "missing"])
    func inspectedCorruption(what: String) throws {
        let file = body(of: try filled())
        switch what {
        case "changed": try [1].withUnsafeBytes { try StorageFile(opening: file, O_WRONLY).write($0, at: 1234) }
        case "cut": try StorageFile(opening: file, O_WRONLY).resize(to: 1234)
        default: unlink(file)
        }
        let inspection = try LMDBInspection(directory: place.data)
        let log = try #require(inspection.log)
        #expect(!inspection.isIntact)
        #expect(log.snapshot != nil && !log.isSnapshotIntact)
        #expect(log.corruption.count == 1)
        #expect(log.corruption.first?.reason.contains(file) == true)
        #expect(log.entryCount == 10)
    }

    // MARK: Samples

    /// Writes a directory with a snapshot of ten entries and ten more entries, and closes it.
    private func filled() throws -> Snapshot {
        let named = try snapshot(at: 10)
        let storage = try place.open()
        defer { storage.close() }
        try storage.commit([StorageBatch(entries: commands(1, 20))])
        try write(named, to: storage)
        try storage.commit([StorageBatch(snapshot: named, purgeThrough: named.last)])
        return named
    }

    private func body(of snapshot: Snapshot) -> String {
        place.data + "/" + SnapshotFile.finished(snapshot.id).name
    }

    private func snapshot(at index: LogIndex, size: UInt64 = 3000) throws -> Snapshot {
        let membership = try Membership(
            members: [Membership.Record(member: member, addresses: ["memory:1"])], voters: [member.id])
        var snapshot = Snapshot(
            last: LogID(term: 1, index: index), cluster: ClusterID(high: 1, low: 2),
            configuration: LoggedMembership(id: LogID(term: 1, index: 1), membership: membership), size: size)
        snapshot.checksum = bytes(of: snapshot).withUnsafeBytes { raft_crc32c(0, $0.baseAddress, $0.count) }
        return snapshot
    }

    private func bytes(of snapshot: Snapshot) -> [UInt8] {
        (0..<Int(snapshot.size)).map { UInt8(truncatingIfNeeded: UInt64($0) &* 37 &+ snapshot.last.index.rawValue) }
    }

    private func write(_ snapshot: Snapshot, to storage: any LogStorage) throws {
        let writer = try storage.bodies.create()
        try bytes(of: snapshot).withUnsafeBytes { try writer.append($0) }
        try writer.finish(as: snapshot)
    }
}
