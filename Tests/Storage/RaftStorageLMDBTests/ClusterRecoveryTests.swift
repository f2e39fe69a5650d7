import Glibc
@testable import RaftCore
import RaftCrashRecorder
import RaftFiles
import RaftMembership
import RaftProof
import TestHelpers
import Testing

@testable import RaftStorageLMDB
@testable import RaftTesting

/// Tests that the data of one survivor becomes the beginning of a new cluster, or stays unchanged (rule Q1 on LMDB).
@Suite("Recovering a cluster from the data of one node")
struct ClusterRecoveryTests {
    let place: TemporaryDirectory
    var mark: String { place.path + "/node.mark" }

    init() throws { place = try TemporaryDirectory() }

    /// Remembers all commands, in order.
    struct Tape: StateMachine, Codable {
        var commands: [[UInt8]] = []
        /// The time of each new cluster in seconds, and the number of commands before it.
        var beginnings: [[Int]] = []
        mutating func beginNewCluster(timeSince1970 wallClock: Duration) {
            beginnings.append([Int(wallClock.components.seconds), commands.count])
        }
        mutating func apply(_ command: [UInt8], at entry: EntryPosition) -> Int {
            commands.append(command)
            return commands.count
        }
        static func encodeCommand(_ command: [UInt8], into bytes: inout [UInt8]) { bytes += command }
        static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> [UInt8] { [UInt8](bytes) }
    }

    static let old = ClusterID(high: 1, low: 2)
    static let beginning = ClusterRecovery.Beginning(cluster: ClusterID(high: 3, low: 4), wallClock: .seconds(77))

    private func provider(_ data: String? = nil, _ mark: String? = nil) -> StorageProvider {
        .lmdb(at: data ?? place.data, mark: mark ?? self.mark, options: TemporaryDirectory.options())
    }

    private func open() throws -> ClusterRecovery { try ClusterRecovery(of: provider(), node: 1, cluster: "test") }

    private static func membership() throws -> Membership {
        try Membership(
            members: [1, 2, 3].map { id in
                Membership.Record(
                    member: Member(id: NodeID(id), incarnation: id == 1 ? 5 : Incarnation(40 + id)),
                    addresses: ["memory:\(id)"])
            }, voters: [1, 2, 3])
    }

    /// Returns a configuration and eight commands, six of which are known to be committed.
    private static func entries() throws -> EntryBatch {
        var builder = EntryBatchBuilder(firstIndex: 1)
        builder.append(
            .configuration, term: 1,
            payload: MembershipCodec.encode(ConfigurationPayload(cluster: old, membership: try membership())))
        for number in 2...9 { builder.append(.command, term: 2, payload: [UInt8(number)]) }
        return builder.finish()
    }

    /// Writes the data of a stopped member of a cluster of three.
    @discardableResult
    private func prepare(withSnapshot: Bool = false) throws -> HardState {
        let storage = MarkedStorage(try place.open(), mark: FileMarkStore(at: mark), node: 1)
        defer { storage.close() }
        _ = try storage.recover()
        var hard = hardState(4, commitHint: 7)
        hard.cluster = Self.old
        try storage.commit([StorageBatch(entries: try Self.entries(), hardState: hard)])
        if withSnapshot {
            let snapshot = try SnapshotBody.write(
                CodableView(machine: Tape(commands: [[2], [3], [4]])),
                as: Snapshot(
                    last: LogID(term: 2, index: 4), cluster: Self.old,
                    configuration: LoggedMembership(id: LogID(term: 1, index: 1), membership: try Self.membership())),
                to: try #require(storage.snapshots).create())
            try storage.commit([StorageBatch(snapshot: snapshot, purgeThrough: snapshot.last)])
        }
        return hard
    }

    /// Returns the data as a starting node reads it.
    private func started(_ data: String? = nil, _ mark: String? = nil) throws -> (RecoveredLog, Tape?) {
        let provider = provider(data, mark)
        let inner = try provider.open(TemporaryDirectory.context)
        let storage = MarkedStorage(inner, mark: try #require(provider.mark), node: 1)
        defer { storage.close() }
        let found = try storage.recover()
        guard let snapshot = found.snapshot else { return (found, nil) }
        var tape = Tape()
        try SnapshotBody.read(
            snapshot, from: try #require(storage.snapshots).open(snapshot.id), isCancelled: { false }
        ) { try tape.restore(from: $0) }
        return (found, tape)
    }

    @Test(
        "The new cluster begins with all data of the survivor, which starts as its only member (Q1)",
        arguments: [false, true])
    func recovered(withSnapshot: Bool) throws {
        try prepare(withSnapshot: withSnapshot)
        let recovery = try open()
        #expect(recovery.amnesia == nil)
        #expect(recovery.configuration?.membership.voters == [1, 2, 3])
        let snapshot = try recovery.recover(Tape(), as: Self.beginning)
        recovery.close()

        let (found, tape) = try started()
        let position = LogID(term: 3, index: 10)
        #expect(tape?.commands == (2...9).map { [UInt8($0)] } && tape?.beginnings == [[77, 8]])
        #expect(found.snapshot == snapshot && snapshot.last == position && snapshot.cluster == Self.beginning.cluster)
        #expect(found.terms == TermRuns(base: position))
        #expect(found.configurations.isEmpty)
        let hard = try #require(found.hardState)
        #expect(hard.cluster == Self.beginning.cluster && hard.member == Member(id: 1, incarnation: 0x1_0000_0004))
        #expect(hard.term == 3 && hard.votedFor == nil && hard.commitHint == 10 && hard.startCounter == 3)
        let membership = snapshot.configuration.membership
        #expect(membership.voters == [1] && membership.members.map(\.addresses) == [["memory:1"]])
        // The former incarnations of all members stay known (rule M7).
        #expect(
            membership.highestIncarnations == [
                hard.member, Member(id: 2, incarnation: 42), Member(id: 3, incarnation: 43),
            ])
        #expect(try LMDBInspection(directory: place.data).isIntact)
        #expect(try FileMarkStore(at: mark).read()?.member == hard.member)
    }

    @Test("A node that has run, but never in a cluster, has nothing to forget (Q1, M10)")
    func neverInCluster() throws {
        var hard = hardState(0)
        hard.cluster = nil
        try FileMarkStore(at: mark).write(NodeMark(hard, last: .zero))
        let recovery = try open()
        defer { recovery.close() }
        #expect(recovery.amnesia == nil)
    }

    @Test("The new cluster has the node at the given address (Q1)")
    func newAddress() throws {
        try prepare()
        let recovery = try open()
        defer { recovery.close() }
        var beginning = Self.beginning
        beginning.addresses = ["memory:one"]
        let snapshot = try recovery.recover(Tape(), as: beginning)
        #expect(snapshot.configuration.membership.members.map(\.addresses) == [["memory:one"]])
    }

    @Test("If a wrong message raised the node's term to the maximum, terms continue from the log (Q1, V15)")
    func usedUpTerms() throws {
        var hard = try prepare()
        hard.term = Term(maximumWireValue - 1)
        let storage = try place.open()
        _ = try storage.recover()
        try storage.commit([StorageBatch(hardState: hard)])
        storage.close()
        let recovery = try open()
        #expect(recovery.found.hardState?.term == hard.term)
        #expect(try recovery.recover(Tape(), as: Self.beginning).last == LogID(term: 3, index: 10))
        recovery.close()
        #expect(try started().0.hardState?.term == 3)
    }

    @Test("Data that is older than the node's mark is reported, and not changed by opening it (Q1, M10)")
    func amnesiac() throws {
        try prepare()
        var later = try #require(try FileMarkStore(at: mark).read())
        later.startCounter += 1
        try FileMarkStore(at: mark).write(later)
        let recovery = try open()
        #expect(recovery.amnesia?.code == .amnesiac)
        recovery.close()
        #expect(try FileMarkStore(at: mark).read() == later)
        #expect(try started().0.amnesia != nil)
        // If the operator continues anyway, the node can start.
        let again = try open()
        try again.recover(Tape(), as: Self.beginning)
        again.close()
        let (found, _) = try started()
        #expect(found.hardState?.cluster == Self.beginning.cluster && found.amnesia == nil)
    }

    @Test("The entries before the corruption of a log are recovered if the loss of the rest is accepted (Q1, D3)")
    func corrupt() throws {
        try prepare()
        var bytes = try place.bytes()
        try CorruptionTests.spoil(&bytes, entry: 6, try Self.entries())
        try place.replace(with: bytes)
        let recovery = try open()
        #expect(recovery.found.terms.last.index == 5)
        #expect(storageError { try recovery.recover(Tape(), as: Self.beginning) }?.code == .corrupt)
        try recovery.recover(Tape(), as: Self.beginning, acceptingCorruption: true)
        recovery.close()
        let (found, tape) = try started()
        #expect(tape?.commands == (2...5).map { [UInt8($0)] })
        #expect(found.terms == TermRuns(base: LogID(term: 3, index: 10)) && found.corruption == nil)
        #expect(try LMDBInspection(directory: place.data).isIntact)
    }

    @Test("A running node, a new one and a state machine that fails are refused without a change (Q1)")
    func refused() throws {
        let pristine = try open()
        #expect(storageError { try pristine.recover(Tape(), as: Self.beginning) }?.code == .misuse)
        pristine.close()
        let hard = try prepare()
        let running = try place.open()
        #expect(storageError { _ = try open() }?.code == .locked)
        running.close()

        struct Failing: StateMachine {
            mutating func apply(_ command: [UInt8], at entry: EntryPosition) throws -> Int {
                throw StorageError(.io, "broken")
            }
            static func encodeCommand(_ command: [UInt8], into bytes: inout [UInt8]) { bytes += command }
            static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> [UInt8] { [UInt8](bytes) }
        }
        let recovery = try open()
        #expect(
            storageError { try recovery.recover(Failing(), as: Self.beginning) }?.message.contains("entry 2") == true)
        recovery.close()
        #expect(try started().0.hardState == hard)
    }

    @Test("A backup becomes the first state of a new cluster, but only in an empty directory (Q1)")
    func restored() throws {
        try prepare(withSnapshot: true)
        let source = try place.open()
        let backup = try #require(try source.recover().snapshot)
        let body = try source.bodies.open(backup.id)
        source.close()
        let occupied = try open()
        #expect(
            storageError { try occupied.restore(backup, from: body, into: Tape(), as: Self.beginning) }?.code
                == .foreign)
        occupied.close()

        let other = try TemporaryDirectory()
        let recovery = try ClusterRecovery(
            of: provider(other.data, other.path + "/node.mark"), node: 1, cluster: "test")
        var corrupt = backup
        corrupt.checksum ^= 1
        var beginning = Self.beginning
        beginning.addresses = ["memory:new"]
        #expect(
            storageError { try recovery.restore(corrupt, from: body, into: Tape(), as: beginning) }?.code == .corrupt)
        let snapshot = try recovery.restore(backup, from: body, into: Tape(), as: beginning)
        recovery.close()
        let (found, tape) = try started(other.data, other.path + "/node.mark")
        #expect(tape?.commands == [[2], [3], [4]] && tape?.beginnings == [[77, 3]])
        #expect(found.snapshot == snapshot && snapshot.last == LogID(term: 3, index: 5))
        #expect(snapshot.configuration.membership.members.map(\.addresses) == [["memory:new"]])
        #expect(found.hardState?.cluster == Self.beginning.cluster)
        unlink(other.path + "/node.mark")
    }

    @Test("A kill or a power cut at any moment leaves the old or the new data, and either starts (Q1, L7)")
    func anyMoment() throws {
        let (problems, outcomes) = try crashes()
        #expect(problems == [])
        #expect(outcomes[false] ?? 0 > 10 && outcomes[true] ?? 0 > 5, "\(outcomes)")
    }

    @Test("After a crash, outdated data still counts as outdated unless the recovery was complete (Q1, M10)")
    func crashesOfAmnesiac() throws {
        let (problems, outcomes) = try crashes(isAmnesiac: true)
        #expect(problems == [])
        #expect(outcomes[false] ?? 0 > 10 && outcomes[true] ?? 0 > 5, "\(outcomes)")
    }

    @Test("The incarnation in the new cluster is higher than the one in the node's mark (Q1, M7, M10)")
    func markedIncarnation() throws {
        var hard = try prepare()
        hard.member.incarnation = 0x7_0000_0000
        try FileMarkStore(at: mark).write(NodeMark(hard, last: .zero))
        let recovery = try open()
        #expect(recovery.amnesia?.code == .amnesiac)
        try recovery.recover(Tape(), as: Self.beginning)
        recovery.close()
        let (found, _) = try started()
        #expect(found.hardState?.member.incarnation == 0x8_0000_0004 && found.amnesia == nil)
    }

    #if TestBuild
    @Test(
        "The crash test detects a recovery that is not atomic (Q1)",
        .enabled(if: Mutation.hasSwitches),
        arguments: [Mutation.recoverInTwoCommits])
    func switches(rule: Mutation) async throws {
        #expect(try await !rule.during { try crashes() }.problems.isEmpty)
        #expect(MutationCatalogue.modules[rule] != nil && rule.rule == "Q1")
    }
    #endif

    /// Tries every state that a crash during a recovery can leave. Returns the states that are neither the old one nor
    /// the new one, and the number of those that are the new one.
    private func crashes(isAmnesiac: Bool = false) throws -> (problems: [String], outcomes: [Bool: Int]) {
        let hard = try prepare(withSnapshot: true)
        if isAmnesiac {
            // The node has voted since.
            var later = hard
            later.term = later.term.next
            try FileMarkStore(at: mark).write(NodeMark(later, last: LogID(term: 2, index: 9)))
        }
        let scratch = ["node/1/LOCK"]
        let before = try DirectoryImage(of: place.path, skipping: scratch)
        let inodes = before.files.keys.reduce(into: [:]) { $0[$1] = FileIdentity(of: "\(place.path)/\($1)")?.inode }
        let recording = try #require(CrashRecorder.systemCalls.start(place.path))
        let recovery = try open()
        try recovery.recover(Tape(), as: Self.beginning)
        let calls = recording.calls()
        recording.stop()
        recovery.close()
        defer { unlink(mark) }
        let states = CrashStates(before: before, inodes: inodes, calls: calls)
        var seen: Set<DirectoryImage> = []
        var problems: [String] = []
        var outcomes: [Bool: Int] = [:]
        func visit(_ state: CrashStates.State) throws {
            guard state.isAfterReturn || seen.insert(state.image).inserted else { return }
            let rebuilt = place.path + "-rebuilt"
            var image = state.image
            for name in scratch { image.files[name] = nil }
            try image.write(to: rebuilt)
            defer { ScratchDirectory.remove(rebuilt) }
            do {
                let (found, tape) = try started(rebuilt + "/node/1", rebuilt + "/node.mark")
                let isNew = found.hardState?.cluster == Self.beginning.cluster
                outcomes[isNew, default: 0] += 1
                let isWhole =
                    isNew
                    ? tape?.commands.count == 8 && found.terms.last.index == 10
                    : tape?.commands.count == 3 && found.terms.last.index == 9 && found.hardState == hard
                        && !state.isAfterReturn
                if !isWhole { problems.append("\(state.crash): neither the old data nor the new") }
                if (found.amnesia != nil) != (isAmnesiac && !isNew) {
                    problems.append(
                        "\(state.crash): \(isNew ? "the new" : "the old") data, amnesia \(found.amnesia != nil)")
                }
            } catch {
                problems.append("\(state.crash): \(error)")
            }
        }
        try states.killed(visit)
        var random = SeededRandom(seed: 1)
        try states.powerLost(most: 6, using: &random, visit)
        return (problems, outcomes)
    }
}
