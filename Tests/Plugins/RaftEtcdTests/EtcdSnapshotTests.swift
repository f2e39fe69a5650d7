#if Etcd
import Foundation
import NIOCore
import RaftBackups
import RaftCore
import RaftKeyValue
import RaftStorageLMDB
import SwiftProtobuf
import Synchronization
import TestHelpers
import Testing

@testable import RaftEtcd
@testable import RaftTesting

/// `Tests/EndToEnd/etcd/check.sh snapshots` tries both directions with real etcd.
@Suite("Snapshot files of etcd")
struct EtcdSnapshotTests {
    private typealias Row = BoltWriter.Row

    private let directory: TemporaryDirectory
    private var path: String { directory.path + "/etcd.db" }

    init() throws { directory = try TemporaryDirectory() }

    /// Returns the file of an empty store at revision 1, with these buckets replaced.
    private func file(_ rows: [String: [Row]]) throws -> [UInt8] {
        var buckets = try SnapshotExport.buckets(of: KeyValueMachine())
        for name in ["key", "meta"] + rows.keys { buckets[name] = BoltWriter.Rows(sorting: rows[name] ?? []) }
        return try file(buckets: buckets)
    }

    private func file(buckets: [String: BoltWriter.Rows]) throws -> [UInt8] {
        var writer = try BoltWriter(buckets: buckets)
        var bytes: [UInt8] = []
        while let piece = try writer.next() { bytes += piece }
        return bytes
    }

    private func read(_ bytes: [UInt8]) throws -> (state: KeyValueMachine, notes: [String])? {
        try Data(bytes).write(to: URL(filePath: path))
        guard let imported = try SnapshotImport.read(path, at: nil) else { return nil }
        var machine = KeyValueMachine()
        try machine.restore(from: SnapshotSource(try imported.view.bytes()))
        return (machine, imported.notes)
    }

    private func refusal(of bytes: [UInt8]) -> String {
        #expect(throws: StorageError.self) { try read(bytes) }?.message ?? ""
    }

    @Test("The importer accepts a snapshot and a truncated one, whose corruption it reports, but no other file (Q1)")
    func importer() throws {
        let importer = EtcdSnapshotImporter()
        let bytes = try file([:])
        try Data(bytes).write(to: URL(filePath: path))
        #expect(importer.canImport(path))
        let notes = try importer.importedState(from: path, at: .seconds(1)).notes
        #expect(notes.first?.hasPrefix("a snapshot of etcd at revision 1;") == true)

        try Data(bytes.prefix(40)).write(to: URL(filePath: path))
        #expect(importer.canImport(path))
        let error = #expect(throws: StorageError.self) { try importer.importedState(from: path, at: .zero) }
        #expect(error?.code == .corrupt)

        try Data("not a database".utf8).write(to: URL(filePath: path))
        #expect(!importer.canImport(path))
    }

    private func put(_ key: String, at revision: Revision, bytes: Int = 1, lease: LeaseID? = nil) throws -> Row {
        let item = KeyValueItem(
            key: Array(key.utf8), value: Array(repeating: 7, count: bytes), createRevision: 2, modRevision: revision,
            version: 1, lease: lease)
        return Row(key: SnapshotExport.key(of: revision, place: 0), value: try PBItem(item).serializedBytes())
    }

    private func delete(_ key: String, at revision: Revision) throws -> Row {
        Row(
            key: SnapshotExport.key(of: revision, place: 0) + "t".utf8,
            value: try PBItem(KeyValueItem(key: Array(key.utf8))).serializedBytes())
    }

    @Test("A store comes back from its file", arguments: [(0, 0), (1, 0), (300, 10), (203, 2000), (3, 1_500_000)])
    func roundTrip(count: Int, bytes: Int) throws {
        var builder = KeyValueMachine.Builder()
        try builder.add(-5, timeToLive: .milliseconds(2500))
        try builder.add(9, timeToLive: .seconds(60))
        for number in 0..<count {
            try builder.add(
                KeyValueItem(
                    key: Array("k\(number)".utf8), value: Array(repeating: UInt8(number % 256), count: bytes),
                    createRevision: 2, modRevision: Revision(900 - number / 3), version: 4,
                    lease: number % 2 == 0 ? nil : -5))
        }
        let machine = try builder.finish(at: 1000)
        let copy = try #require(try read(file(buckets: SnapshotExport.buckets(of: machine)))).state
        #expect(try copy.count == count && copy.items == machine.items)
        #expect(copy.revision == 1_000_001_000 && copy.compactedRevision == copy.revision)
        #expect(copy.leases.map(\.timeToLive) == [.seconds(3), .seconds(60)])
        #expect(copy.keys(of: -5).count == count / 2)
    }

    @Test("Users, roles and the switch of authentication come back from a file", arguments: [false, true])
    func users(isEnabled: Bool) throws {
        let users = [
            KeyValueUser(name: "app", passwordHash: [], roles: ["r"]),
            KeyValueUser(name: "root", passwordHash: [1, 2], roles: ["r", "root"]),
        ]
        let permissions = [KeyValuePermission(.read, .all), KeyValuePermission(.write, .key([5]))]
        let roles = [KeyValueRole(name: "r", permissions: permissions)]
        var machine = KeyValueMachine()
        machine.access = try KeyValueAccess(isEnabled: isEnabled, revision: 300, users: users, roles: roles)
        let (store, notes) = try #require(try read(file(buckets: SnapshotExport.buckets(of: machine))))
        #expect(notes.filter { $0.contains("cannot log in") }.map { $0.contains("root") } == [true])
        let copy = store.access
        #expect(copy.isEnabled == isEnabled && copy.revision == 300 && copy.users == users && copy.roles == roles)
    }

    @Test("Authentication is never dropped: a file whose users cannot be taken is refused")
    func invalidUsers() throws {
        func auth(_ key: String, _ value: UInt8) throws -> [UInt8] {
            try file(["auth": [Row(key: Array(key.utf8), value: [value])]])
        }
        #expect(refusal(of: try auth("authEnabled", 1)).contains("needs the user root"))
        #expect(refusal(of: try auth("authEnabled", 3)).contains("in bucket auth"))
        #expect(refusal(of: try auth("authEnablex", 1)).contains("in bucket auth"))
        let name = String(repeating: "n", count: 2000)
        let long = Row(key: Array(name.utf8), value: try PBStoredUser.with { $0.name = name }.serializedBytes())
        let text = refusal(of: try file(["authUsers": [long], "authRoles": [long]]))
        #expect(text.contains("user \"nnn") && text.contains("role \"nnn"))
    }

    @Test("Only the newest change of a key counts, and the revision is the highest in the file")
    func history() throws {
        let rows = [
            try put("a", at: 2, bytes: KeyValueLimits.valueBytes + 1), try put("gone", at: 3), try put("back", at: 4),
            try delete("back", at: 5), try put("a", at: 6), try put("back", at: 7), try delete("gone", at: 8),
        ]
        let store = try #require(try read(file(["key": rows]))).state
        #expect(try store.items.map(\.modRevision) == [6, 7] && store.revision == 8)
        let later = SnapshotExport.key(of: 50, place: 0)
        #expect(try read(file(["key": rows + [Row(key: later, value: [])]]))?.state.revision == 50)
        for name in ["finishedCompactRev", "scheduledCompactRev"] {
            let meta = [Row(key: Array(name.utf8), value: later)]
            #expect(try read(file(["key": rows, "meta": meta]))?.state.revision == 50)
        }
    }

    @Test("A long value raises the size of a request")
    func longValue() throws {
        let (store, notes) = try #require(try read(file(["key": [put("a", at: 2, bytes: 2 << 20)]])))
        #expect(store.status.limits.requestBytes == 4 << 20 && notes.joined().contains("requests of 4MiB"))
    }

    @Test("One error names everything that the store cannot hold")
    func limits() throws {
        var lease = PBStoredLease()
        lease.id = 255
        lease.ttl = .max
        let rows = [
            try put("large\n", at: 2, bytes: KeyValueLimits.valueBytes + 1),
            try put(String(repeating: "k", count: 40_000), at: 3), try delete("late", at: .max),
        ]
        let text = refusal(of: try file(["key": rows, "lease": [Row(key: [1], value: lease.serializedBytes())]]))
        for part in [#"key "large\n": the value has"#, "the key has 40000 bytes", "lease ff:", "revision \(Int64.max)"]
        {
            #expect(text.contains(part))
        }
    }

    @Test(
        "A file without a digest, or with the alarm CORRUPT, is restored only if that risk is accepted (Q1)",
        arguments: ["no SHA-256", "CORRUPT"])
    func doubtfulFile(doubt: String) throws {
        let alarm = Row(key: try PBRaisedAlarm.with { $0.alarm = .corrupt }.serializedBytes(), value: [])
        let bytes = try doubt == "CORRUPT" ? file(["alarm": [alarm]]) : Array(file([:]).dropLast(32))
        try Data(bytes).write(to: URL(filePath: path))
        var recovery = RaftRecovery(KeyValueMachine(), as: 1, storage: .lmdb(at: directory.path + "/data"))
        recovery.addresses = ["unix:/member.sock"]
        recovery.importers = [EtcdSnapshotImporter()]
        let error = #expect(throws: StorageError.self) { try recovery.restore(from: path) }
        #expect(error?.message.contains(doubt) == true)
        #expect(error?.message.hasSuffix("accept the risk .corruption") == true)
        #expect(!FileManager.default.fileExists(atPath: directory.path + "/data"))

        recovery.acceptedRisks = [.corruption]
        var notes: [String] = []
        try recovery.restore(from: path) { notes.append($0) }
        #expect(notes.last?.contains(doubt) == true)
    }

    @Test("A missing lease is a warning")
    func warnings() throws {
        let (store, notes) = try #require(try read(file(["key": [put("orphan", at: 2, lease: 4)]])))
        #expect(try store.items.map(\.lease) == [nil])
        #expect(notes.joined().contains("orphan"))
        #expect(try read(file([:]))?.notes.count == 1)
    }

    @Test("Corruption is named, and files of other formats are left alone")
    func corruption() throws {
        let whole = try file(["key": (2..<40).map { try put("k\($0)", at: $0, bytes: 300) }])
        let branch = try #require(stride(from: 0, to: whole.count, by: 4096).first { whole[$0 + 8] == 1 })
        let leaf = branch - 4096
        func changed(_ changes: [Int: UInt8]) -> [UInt8] {
            changes.reduce(into: Array(whole.dropLast(32))) { $0[$1.key] = $1.value }
        }
        let cases: [([UInt8], String)] = [
            (changed([16: 0]) + whole.suffix(32), "SHA-256 does not match"),
            (whole.dropLast(), "does not end with"), (whole.dropLast(4096), "truncated"),
            (changed([40: 1, 4096 + 40: 1]), "neither page 0 nor page 1"),
            (changed([branch + 24: UInt8(branch / 4096)]), "in bucket key, page \(branch / 4096) is used twice"),
            (changed([branch + 31: 255]), "outside the file"),
            (changed([branch + 24: whole[branch + 40], branch + 40: whole[branch + 24]]), "out of order"),
            (changed([leaf + 15: 255]), "invalid header"), (changed([leaf + 10: 1]), "invalid element"),
            (changed([leaf + 31: 255]), "invalid element"), (try file(buckets: [:]), "not of etcd"),
        ]
        for (bytes, reason) in cases { #expect(refusal(of: bytes).contains(reason)) }
        for meta in [16, 4096 + 16] { #expect(try read(changed([meta: 0]))?.state.count == 38) }
        for count in [0, 20, 9000] { #expect(try read(Array(repeating: 1, count: count)) == nil) }
    }

    @Test(
        "A file with random corruption gives an error or a store that can be saved again",
        arguments: 1...4 as ClosedRange<UInt64>)
    func fuzz(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let keys = try (2..<20).map { try put("k\($0 % 12)", at: $0, bytes: $0 % 6 == 0 ? 3000 : 0, lease: 1) }
        var rows = ["key": try keys + [delete("k3", at: 20)], "lease": [Row(key: [1], value: [8, 1, 16, 60])]]
        rows["meta"] = [Row(key: SnapshotImport.compactionKeys[0], value: keys[0].key)]
        var role = PBStoredRole()
        role.name = "r"
        role.permissions = [KeySpan.prefix([1]), .from([2])].map { PBPermission(KeyValuePermission(.write, $0)) }
        rows["authRoles"] = [Row(key: [1], value: try role.serializedBytes())]
        // Without the digest, which would hide all other checks.
        let whole = Array(try file(rows).dropLast(32))
        let targets = whole.indices.filter { whole[$0] != 0 && whole[$0] != 7 }
        var refused = 0
        for _ in 0..<200 {
            var bytes = whole
            for _ in 0...random.index(below: 3) {
                let values: [UInt8] = [0, 1, 127, 255, UInt8(random.index(below: 20)), UInt8(random.index(below: 256))]
                bytes[random.pick(targets) + random.index(below: 8)] = random.pick(values)
            }
            do {
                guard var store = try read(bytes)?.state else { continue }
                store.beginNewCluster(timeSince1970: .zero)
                _ = try BoltWriter(buckets: SnapshotExport.buckets(of: store))
            } catch is StorageError {
                refused += 1
            }
        }
        #expect((50..<200).contains(refused))
    }

    @Test("The call Snapshot sends the state of its start, in small parts")
    func stream() throws {
        try EmbeddedGateway.run { gateway, client in
            try client.put("a", String(repeating: "x", count: 600_000))
            try client.put("b", "old")
            let stream = try client.open("Maintenance/Snapshot", PBEmpty())
            gateway.work(atMost: 1)
            try client.put("b", "new")
            gateway.work()
            let parts = try stream.replies(as: PBSnapshotPart.self)
            #expect(stream.hasEnded && stream.failure == nil)
            let bytes = [UInt8](parts.reduce(Data()) { $0 + $1.blob })
            #expect(parts.first?.remainingBytes == UInt64(bytes.count - 32 - (512 << 10)))
            #expect(try read(bytes)?.state.items.map(\.modRevision) == [2, 3])
        }
    }

    @Test("A member that has long been without a leader sends no snapshot, which could lack writes (R1)")
    func loneMember() throws {
        try EmbeddedGateway.run { gateway, client in
            try client.put("a", "old")
            var status = gateway.cluster.status()
            status.leader = nil
            gateway.server.node.handleStatus(status)
            gateway.cluster.isPartitioned.store(true, ordering: .relaxed)
            gateway.advance(by: .seconds(8))
            let stream = try client.open("Maintenance/Snapshot", PBEmpty())
            gateway.work()
            gateway.advance(by: .seconds(60))
            #expect(try stream.replies(as: PBSnapshotPart.self).isEmpty)
            #expect(stream.failure == .noLeader)
        }
    }

    @Test("Snapshots are limited, and a client that does not read or that leaves frees its slot")
    func slots() throws {
        try EmbeddedGateway.run {
            $0.limits.snapshots = 1
        } _: { gateway, client in
            try client.put("a", String(repeating: "x", count: 600_000))
            let stalled = try client.open("Maintenance/Snapshot", PBEmpty())
            stalled.reads = false
            gateway.work()
            #expect(try client.open("Maintenance/Snapshot", PBEmpty()).failure == .tooManyRequests)
            gateway.advance(by: .seconds(32))
            let next = try gateway.connect().open("Maintenance/Snapshot", PBEmpty())
            #expect(next.failure == nil && gateway.server.totals.snapshots.used == 1)
            next.cancel()
        }
    }
}
#endif
