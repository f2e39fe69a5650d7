import Foundation
import RaftService
import TestHelpers
import Testing

/// A `StoredList` in memory, with the same snapshots.
private struct List: StateMachine, SnapshotView {
    var numbers: [Int] = []
    /// The command that a wrong release applies in another way.
    var changed: Int?

    mutating func apply(_ number: Int, at entry: EntryPosition) throws -> Int {
        if number == StoredList.poison { throw Tally.Broken() }
        numbers.append(number == changed ? 0 : number)
        return numbers.count
    }

    func snapshot() -> (any SnapshotView)? { self }
    func write(to sink: SnapshotSink) throws { try sink.encode(numbers) }
    mutating func restore(from source: SnapshotSource) throws { numbers = try source.decode() }
}

/// An archive that is written by hand. It begins with the backup of an empty list at entry 100.
private final class History {
    let cluster = ClusterID(high: 1, low: 2)
    let directory: TemporaryDirectory
    private let writer: ArchiveWriter
    private var next = LogIndex(101)
    private var restores = 0

    init() async throws {
        directory = try TemporaryDirectory()
        var limits = ArchiveWriter.Limits()
        limits.fileBytes = 1
        limits.freeBytes = 0
        writer = try ArchiveWriter(in: directory.path + "/archive", for: cluster, limits: limits)
        try await backUp([])
    }

    /// Returns an archive with the commands 101 to 108 at these indexes, two in a file, and a backup at 104.
    static func usual() async throws -> History {
        let history = try await History()
        for first in [101, 103, 105, 107] {
            try history.add([command(first), command(first + 1)])
            if first == 103 { try await history.backUp([101, 102, 103, 104]) }
        }
        return history
    }

    var archive: RaftArchive { get throws { try RaftArchive(at: writer.path) } }

    /// Adds a record. By default its time, in seconds, is its last index.
    func add(_ entries: [EntryDraft], at seconds: UInt64? = nil) throws {
        var builder = EntryBatchBuilder(firstIndex: next)
        for entry in entries { entry.append(to: &builder, term: 7) }
        let first = exchange(&next, with: next + entries.count)
        try writer.append(
            ArchiveRecord(
                time: (seconds ?? next.previous.rawValue) * 1000, firstIndex: first, entries: builder.finish()))
    }

    func backUp(_ numbers: [Int], of membership: Membership? = nil) async throws {
        var bytes = Array("RSNP".utf8) + [1, 0, 0, 0, 0, 0, 0, 0]
        let sink = SnapshotSink(version: 1) { bytes += $0 }
        try sink.encode(numbers)
        try sink.flush()
        let snapshot = Snapshot(
            last: LogID(term: 7, index: next.previous), cluster: cluster,
            configuration: LoggedMembership(id: LogID(term: 1, index: 1), membership: try membership ?? members()),
            size: UInt64(bytes.count), checksum: CRC32C.checksum(bytes))
        let body = RaftBackup.Body.remote { [bytes] _, _ in bytes }
        try await writer.add(RaftBackup(snapshot: snapshot, clusterName: "raft", node: 1, body: body), taken: 0)
    }

    private func file(_ name: String) -> URL { URL(fileURLWithPath: "\(writer.path)/00000000000000000\(name)") }

    func remove(_ name: String) throws { try FileManager.default.removeItem(at: file(name)) }

    func corrupt(_ name: String) throws {
        var bytes = try Data(contentsOf: file(name))
        bytes[12] ^= 1
        try bytes.write(to: file(name))
    }

    /// Restores into a directory that only failed attempts have used.
    func restore(_ target: RaftArchive.Target, _ machine: some StateMachine = List()) throws
        -> RaftRecovery.ArchiveRestoration
    {
        var options = LMDBOptions()
        options.reserve = 0
        options.writeAheadLogBytes = 1 << 16
        var recovery = RaftRecovery(
            machine, as: 1, storage: .lmdb(at: "\(directory.path)/\(restores)", options: options))
        recovery.addresses = ["unix:1"]
        let done = try recovery.restore(archive, upTo: target) { "--before \($0)" }
        restores += 1
        return done
    }

    /// Expects that a restore is refused, and that the target which it names works.
    func expectRefusal(
        _ target: RaftArchive.Target, _ machine: some StateMachine = List(), saying reason: String,
        naming index: LogIndex,
        sourceLocation: SourceLocation = #_sourceLocation
    ) throws {
        let error = #expect(throws: StorageError.self, sourceLocation: sourceLocation) {
            try self.restore(target, machine)
        }
        let message = error?.message ?? ""
        #expect(message.contains(reason) && message.hasSuffix("--before \(index)"), sourceLocation: sourceLocation)
        #expect(try restore(.before(index), machine).point.index.next == index, sourceLocation: sourceLocation)
    }
}

private func command(_ number: Int, in call: SessionCall? = nil) throws -> EntryDraft {
    EntryDraft(.command, extensions: EntryExtensions(call: call).encode(), payload: try List.encoded(number))
}

private func entry(_ order: ControlCommand) -> EntryDraft {
    EntryDraft(.session, extensions: EntryExtensions(leaderTime: 1).encode(), payload: order.encode())
}

private func members(incarnation: Incarnation = Incarnation(1), version: Int = 1) throws -> Membership {
    let record = Membership.Record(member: Member(id: 1, incarnation: incarnation), addresses: ["unix:1"])
    return try Membership(members: [record], voters: [1], versions: Versions(machine: version))
}

private func digest(_ numbers: some Sequence<Int>) throws -> UInt64 {
    try WorkingCopy.use(List(numbers: Array(numbers))) { try $0.digest() }
}

private func list(isStored: Bool) -> AnyStateMachine {
    isStored ? AnyStateMachine(StoredList()) : AnyStateMachine(List())
}

@Suite("Restoring, listing and replaying an archive", .timeLimit(.minutes(1)))
struct ArchiveRestoreTests {
    @Test("A restore has exactly the entries before its target, and repeats no index (Q1)", arguments: [false, true])
    func exact(isStored: Bool) async throws {
        let history = try await History.usual()
        for index in [101, 102, 104, 105, 108, 109] {
            let done = try history.restore(.before(LogIndex(UInt64(index))), list(isStored: isStored))
            #expect(try done.digest == digest(101..<index))
            #expect(done.backup.snapshot.last.index == (index > 104 ? 104 : 100))
            #expect(done.snapshot.last == LogID(term: 8, index: 109))
        }
        try history.expectRefusal(.before(LogIndex(.max)), saying: "no entries after 108", naming: 109)
        try history.expectRefusal(.before(0), saying: "later state", naming: 101)
    }

    @Test("A restore that is rejected late removes its directory only if it has created it", arguments: [false, true])
    func leftovers(existed: Bool) async throws {
        let history = try await History.usual()
        if existed {
            try FileManager.default.createDirectory(
                atPath: history.directory.path + "/0", withIntermediateDirectories: false)
        }
        let before = Set(history.directory.contents)
        #expect(throws: StorageError.self) { try history.restore(.before(200)) }
        #expect(Set(history.directory.contents) == before)
    }

    @Test("A restore to a time stops before the first later record, and is refused if that is not known")
    func time() async throws {
        let history = try await History.usual()
        let point = try history.restore(.time(.milliseconds(105_999))).point
        #expect(point.index == 104 && point.time == 104_000 && point.nextTime == 106_000)
        #expect(try history.restore(.time(.seconds(106))).point.index == 106)
        #expect(throws: StorageError.self) { try history.restore(.time(.seconds(101))) }
        try history.expectRefusal(.time(.seconds(109)), saying: "ends earlier", naming: 109)
        try history.remove("105.entries")
        try history.expectRefusal(.time(.seconds(107)), saying: "gap", naming: 105)
    }

    @Test("A time that the archiver's clock has passed twice is rejected with both candidates")
    func ambiguousTime() async throws {
        let history = try await History()
        for (number, seconds) in [(101, 10), (102, 90_000), (103, 30), (104, 40)] as [(Int, UInt64)] {
            try history.add([command(number)], at: seconds)
        }
        let message = #expect(throws: StorageError.self) { try history.restore(.time(.seconds(35))) }?.message ?? ""
        #expect(message.contains("use --before 102 (") && message.contains(" or --before 104 ("))
        #expect(try history.restore(.time(.seconds(20))).point.index == 101)
        try history.add([command(105)], at: 1 << 33)
        #expect(throws: StorageError.self) { try history.restore(.time(.seconds(100_000))) }
    }

    @Test("A restore uses what is intact, and never takes corruption for the end of the archive")
    func corruption() async throws {
        let history = try await History.usual()
        try history.corrupt("104.backup")
        let done = try history.restore(.end)
        #expect(try done.digest == digest(101...108) && done.skipped.count == 1)
        try history.corrupt("107.entries")
        try history.expectRefusal(.end, saying: "107.entries", naming: 107)
        #expect(try history.restore(.before(103)).snapshot.last.index > 108)
        try history.remove("103.entries")
        try history.expectRefusal(.end, saying: "gap", naming: 103)
    }

    @Test("Repeats are dropped, and an entry that halts is named (W4, C11)", arguments: [false, true])
    func sessionsAndHalts(isStored: Bool) async throws {
        let history = try await History()
        let call = SessionCall(session: SessionID(index: 101, nonce: 5), serial: 1, lowestUnanswered: 1)
        try history.add([entry(.open(nonce: 5, SessionLimits())), command(1, in: call), entry(.digest)])
        try history.add([command(1, in: call), command(2), command(StoredList.poison), command(3)])
        try history.expectRefusal(.end, list(isStored: isStored), saying: "cannot apply entry 106", naming: 106)
        #expect(try history.restore(.before(106), list(isStored: isStored)).digest == digest([1, 2]))
    }

    @Test("A restore skips an entry, also if its target is before the decision (C22)", arguments: [false, true])
    func skippedEntry(isStored: Bool) async throws {
        let history = try await History()
        var membership = try members()
        membership.audit.skips.decided = [102]
        let payload = MembershipCodec.encode(ConfigurationPayload(cluster: history.cluster, membership: membership))
        try history.add([command(1), command(StoredList.poison), command(2)])
        try history.add([EntryDraft(.configuration, payload: payload), command(3)])
        #expect(try history.restore(.before(104), list(isStored: isStored)).digest == digest([1, 2]))
        #expect(try history.restore(.end, list(isStored: isStored)).digest == digest([1, 2, 3]))

        try await history.backUp([1, 2, 3], of: membership)
        #expect(try history.archive.replay(List()) == [101...105])
    }

    @Test("The last applied configuration gives the version and the incarnation; newer entries halt (C10, L13)")
    func versions() async throws {
        let history = try await History()
        let raised = try members(incarnation: Incarnation(1 << 60), version: 2)
        let payload = MembershipCodec.encode(ConfigurationPayload(cluster: history.cluster, membership: raised))
        try history.add([
            command(1), EntryDraft(.configuration, payload: payload), EntryDraft(EntryKind(rawValue: 9), payload: []),
        ])
        let new = Stamping<New>(ListDisk())
        #expect(try history.restore(.before(102), new).snapshot.configuration.membership.machineVersion == 1)
        let membership = try history.restore(.before(103), new).snapshot.configuration.membership
        #expect(membership.machineVersion == 2 && membership.members[0].member.incarnation > Incarnation(1 << 60))
        try history.expectRefusal(.end, new, saying: "kind 9", naming: 103)
        try history.expectRefusal(.end, saying: "version 2", naming: 102)
    }

    @Test("A restore applies each entry with the library of the cluster, and only a replay tries another (C17)")
    func libraries() async throws {
        let history = try await History()
        let changes = [LibraryChange.first("Digits 1"), .begin("Digits 2"), .end(103)].map { entry(.library($0)) }
        try history.add([changes[0], command(1), changes[1], command(2), changes[2], command(3)])
        let old = Stamping<Old>(ListDisk())
        try history.expectRefusal(.end, old, saying: "with Digits 2", naming: 106)
        #expect(try history.restore(.before(106), old).digest == digest([11]))
        try history.expectRefusal(.end, Stamping<New>(ListDisk()), saying: "with Digits 1", naming: 102)
        try await history.backUp([11, 31])
        #expect(try history.archive.replay(old) == [101...106])
    }

    @Test("A restore applies no entry with another build than the cluster has recorded (C17)")
    func libraryBuilds() async throws {
        let history = try await History()
        let changes = [LibraryChange.first("Digits 1"), .fingerprint(1, of: "Digits 1")].map { entry(.library($0)) }
        try history.add(changes + [command(1)])
        #expect(try history.restore(.end, Stamping<Old>(ListDisk())).digest == digest([11]))
        try history.expectRefusal(.end, Stamping<Rebuilt<Old>>(ListDisk()), saying: "other results", naming: 103)
    }

    @Test("A replay names the backups between which a release differs, and fails if it compares nothing (C16)")
    func replay() async throws {
        let history = try await History.usual()
        try await history.backUp(Array(101...108))
        for isStored in [false, true] {
            #expect(try history.archive.replay(list(isStored: isStored)) == [101...104, 105...108])
        }
        let error = #expect(throws: StorageError.self) { try history.archive.replay(List(changed: 106)) }
        #expect(error?.message.contains("between the backups at entries 104 and 108") == true)
        try history.remove("103.entries")
        #expect(try history.archive.replay(List()) == [105...108])
        try history.remove("107.entries")
        #expect(#expect(throws: StorageError.self) { try history.archive.replay(List()) }?.code == .missing)
    }

    @Test("The list of commands begins at a time, goes on after a gap, and then reports it")
    func commands() async throws {
        let history = try await History.usual()
        try history.remove("103.entries")
        var found: [Int] = []
        try history.archive.commands(of: List.self, since: .seconds(107)) { found.append($0.command) }
        #expect(found == [107, 108])
        found = []
        #expect(throws: StorageError.self) { try history.archive.commands(of: List.self) { found.append($0.command) } }
        #expect(found == [101, 102, 105, 106, 107, 108])
    }
}
