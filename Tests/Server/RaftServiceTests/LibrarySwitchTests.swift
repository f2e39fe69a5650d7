import RaftCoding
import RaftMemory
import RaftService
import RaftTracing
import TestHelpers
import Testing

protocol Library {
    static var number: Int { get }
    static var fingerprint: UInt64 { get }
}
extension Library { static var fingerprint: UInt64 { UInt64(number) } }
enum Old: Library { static var number: Int { 1 } }
enum New: Library { static var number: Int { 2 } }
/// Another build of one version of a library, with other results.
enum Rebuilt<Original: Library>: Library {
    static var number: Int { Original.number }
    static var fingerprint: UInt64 { .max }
}

/// A list whose results depend on its library: that is the last digit of each stored number.
final class Stamping<Own: Library>: UpgradeAwareStateMachine {
    static var name: String { "Stamping" }
    var library: String? { "Digits \(Own.number)" }
    var libraryFingerprint: UInt64? { Own.fingerprint }
    /// The new release also has a new version of the state machine.
    static var version: Int { Own.number }
    var health: StateHealth { list.health }
    private let list: StoredList

    init(_ disk: ListDisk) { list = StoredList(disk) }

    func apply(_ number: Int, at entry: EntryPosition) throws -> Int {
        try list.apply(10 * number + Own.number, at: entry)
    }
    func withReader<Value>(_ body: ([Int]) throws -> Value) throws -> Value { try list.withReader(body) }
    func answer(_ first: Int) throws -> [Int] { try list.answer(first) }
    func open() -> [StateRecord] { list.open() }
    func commit(_ changes: [StateRecord]) throws { try list.commit(changes) }
    func rollback() { list.rollback() }
    func sync() throws -> @Sendable () throws -> Void { try list.sync() }
    func snapshot() -> (any SnapshotView)? { list.snapshot() }
    func install(_ source: SnapshotSource, records: [StateRecord]) throws { try list.install(source, records: records) }
    func makeTemporary() -> Stamping { Stamping(ListDisk()) }
    func close() { list.close() }
}

/// Nodes that can be restarted with either library.
private final class Cluster {
    let disks = (0...4).map { _ in ListDisk() }
    var options = RaftOptions()
    private let directory: TemporaryDirectory
    private let network = MemoryNetwork()
    private var nodes: [Int: Raft<AnyStateMachine>] = [:]

    /// Forms a cluster with the old library, in which node 1 leads, and every node has applied the command 1.
    init(size: Int = 3) async throws {
        directory = try TemporaryDirectory()
        for id in 1...size { try await start(id, Old.self) }
        try await self[1].bootstrap(
            Dictionary(uniqueKeysWithValues: (1...size).map { (NodeID(UInt64($0)), "memory:\($0)") }))
        let leader = try await self[1].waitForLeader()
        if leader != 1 { try await self[Int(leader.rawValue)].transferLeadership(to: 1) }
        try await self[1].wait(for: .role(.leader))
        try await propose(1, on: 1)
        for id in 1...size { await expect([11], on: id) }
    }

    subscript(id: Int) -> Raft<AnyStateMachine> {
        guard let node = nodes[id] else { preconditionFailure("node \(id) was never started") }
        return node
    }

    func storage(_ id: Int) -> StorageProvider {
        var options = LMDBOptions()
        options.reserve = 0
        options.writeAheadLogBytes = 1 << 16
        return .lmdb(at: "\(directory.path)/\(id)/data", options: options)
    }

    /// Starts a node, or restarts it after a power cut.
    func start<Own: Library>(_ id: Int, _: Own.Type, cutsPower: Bool = false) async throws {
        await nodes[id]?.shutdown()
        if cutsPower { disks[id].cutPower() }
        options.electionTimeout = .milliseconds(400) ... .milliseconds(600)
        nodes[id] = try await Raft.start(
            AnyStateMachine(Stamping<Own>(disks[id])), as: NodeID(UInt64(id)), storage: storage(id),
            transport: .memory("\(id)", on: network), options: options, tracer: .silent)
    }

    static func encoded(_ number: Int) throws -> [UInt8] { try Stamping<Old>.encoded(number) }

    func propose(_ number: Int, on id: Int) async throws { _ = try await self[id].propose(try Self.encoded(number)) }

    func read(_ guarantee: ReadGuarantee, on id: Int) async throws -> [Int] {
        try BinaryCoder.decode([Int].self, from: try await self[id].query(try Self.encoded(0), guarantee))
    }

    func expect(_ numbers: [Int], on id: Int, at place: SourceLocation = #_sourceLocation) async {
        _ = await eventually { [disk = disks[id]] in disk.numbers == numbers }
        #expect(disks[id].numbers == numbers, "node \(id)", sourceLocation: place)
    }

    func awaitSwitch(on id: Int) async throws {
        try await self[id].wait(for: RaftCondition("the switch") { $0.nextLibrary != nil })
    }

    /// Waits until a node leads with the new library.
    func awaitNewLeader(_ id: Int) async throws {
        try await self[id].wait(for: RaftCondition("the end") { $0.libraryInUse == "Digits 2" && $0.role == .leader })
    }

    func awaitHalt(of id: Int) async throws {
        let status = try await self[id].wait(for: RaftCondition("a halt") { $0.halt != nil })
        #expect(status.halt?.cause == .library)
    }

    var copies: Int { disks.reduce(0) { $0 + $1.now.snapshots } }

    func stop() async { for node in nodes.values { await node.shutdown() } }
}

@Suite("Switching the library of a state machine", .timeLimit(.minutes(2)))
struct LibrarySwitchTests {
    @Test("One library applies each entry of a rolling upgrade, which needs no copy even after power cuts (C17)", .slow)
    func rollingUpgrade() async throws {
        let cluster = try await Cluster()
        try await cluster[1].switchLibrary(to: "Digits 2")
        for id in 1...3 {
            let error = await #expect(throws: RaftError.self) { try await cluster.propose(9, on: id) }
            #expect(error?.refusal(as: SwitchingLibrary.self)?.library == "Digits 2")
            #expect(try await cluster.read(.linearizable, on: id) == [11])
        }
        try await cluster.start(3, New.self, cutsPower: true)
        try await cluster.awaitNewLeader(3)
        try await cluster.propose(2, on: 3)
        for id in 1...2 {
            try await cluster.awaitHalt(of: id)
            #expect(try await cluster.read(.stale, on: id) == [11])
            await #expect(throws: RaftError.self) { try await cluster.read(.linearizable, on: id) }
            try await cluster.start(id, New.self, cutsPower: true)
            await cluster.expect([11, 22], on: id)
        }
        #expect(cluster.copies == 0)
        await cluster.stop()
    }

    @Test("A single node ends the switch itself, and only then uses a later version of the state machine (C17)")
    func singleNode() async throws {
        let cluster = try await Cluster(size: 1)
        try await cluster[1].switchLibrary(to: "Digits 2")
        try await cluster.start(1, New.self)
        try await cluster.awaitNewLeader(1)
        try await cluster[1].wait(for: RaftCondition("version 2") { $0.membership.machineVersion == 2 })
        try await cluster.propose(2, on: 1)
        await cluster.expect([11, 22], on: 1)
        await cluster.stop()
    }

    @Test("A refusal during a switch is not final: a retry with the same idempotency key is applied (C17, W12)")
    func retryWithKey() async throws {
        let cluster = try await Cluster(size: 1)
        let command = try Cluster.encoded(2)
        try await cluster[1].switchLibrary(to: "Digits 2")
        let error = await #expect(throws: RaftError.self) {
            try await cluster[1].propose(command, idempotencyKey: "key")
        }
        #expect(error?.refusal(as: SwitchingLibrary.self) != nil)
        try await cluster.start(1, New.self)
        try await cluster.awaitNewLeader(1)
        try await cluster[1].wait(for: RaftCondition("version 2") { $0.membership.machineVersion == 2 })
        _ = try await cluster[1].propose(command, idempotencyKey: "key")
        await cluster.expect([11, 22], on: 1)
        await cluster.stop()
    }

    @Test("A switch can be cancelled, and a command that is repeated meanwhile keeps its first outcome (C17, W4)")
    func cancelling() async throws {
        let cluster = try await Cluster(size: 1)
        let node = cluster[1]
        let session = try await withCheckedContinuation { done in node.openSession { done.resume(returning: $0) } }
            .get()
        func isApplied(_ serial: UInt64) async throws -> Bool {
            let call = SessionCall(session: session.id, serial: serial, lowestUnanswered: 1)
            let command = try Cluster.encoded(Int(serial) + 1)
            return await withCheckedContinuation { done in
                node.host.proposeForClient(command, traits: CommandTraits(), as: .call(call), trace: nil) {
                    done.resume(returning: (try? $0.get()) != nil)
                }
            }
        }
        await #expect(throws: RaftError.self) { try await node.cancelLibrarySwitch() }
        await #expect(throws: RaftError.self) { try await node.switchLibrary(to: "Digits 1") }
        #expect(try await isApplied(1))
        try await node.switchLibrary(to: "Digits 2")
        #expect(try await [isApplied(1), isApplied(2)] == [true, false])
        try await node.cancelLibrarySwitch()
        #expect(try await [isApplied(2), isApplied(3)] == [false, true])
        await cluster.expect([11, 21, 41], on: 1)
        await cluster.stop()
    }

    @Test("A member that has missed the switch, and a new one, get copies instead of applying old entries (C17)", .slow)
    func copies() async throws {
        let cluster = try await Cluster()
        await cluster[2].shutdown()
        try await cluster.propose(2, on: 1)
        try await cluster[1].switchLibrary(to: "Digits 2")
        try await cluster.awaitSwitch(on: 3)
        try await cluster.start(3, New.self)
        try await cluster.awaitNewLeader(3)
        try await cluster.propose(3, on: 3)
        try await cluster.start(2, New.self)
        try await cluster.start(4, New.self)
        try await cluster[3].change([.add(4, addresses: ["memory:4"], as: .learner)])
        for number in 4...9 { try await cluster.propose(number, on: 3) }
        let all = [11, 21] + (3...9).map { 10 * $0 + 2 }
        for id in [2, 4] { await cluster.expect(all, on: id) }
        try await cluster.start(2, New.self, cutsPower: true)
        try await cluster[2].wait(for: RaftCondition("the new library") { $0.libraryInUse == "Digits 2" })
        await cluster.expect(all, on: 2)
        await cluster.stop()
    }

    @Test("If all members were upgraded first, they halt, and one with the old library lets them switch (C17)", .slow)
    func upgradedFirst() async throws {
        let cluster = try await Cluster()
        for id in 1...3 { await cluster[id].shutdown() }
        for id in 1...3 { try await cluster.start(id, New.self) }
        for id in 1...3 { try await cluster.awaitHalt(of: id) }
        try await cluster[1].waitForLeader()
        try await cluster.start(1, Old.self)
        try await cluster[1].wait(for: .role(.leader))
        try await cluster.propose(2, on: 1)
        try await cluster[1].switchLibrary(to: "Digits 2")
        try await cluster.awaitHalt(of: 1)
        try await cluster.start(1, New.self)
        for id in 1...3 {
            try await cluster[id].wait(for: RaftCondition("the end") { $0.libraryInUse == "Digits 2" })
            await cluster.expect([11, 21], on: id)
        }
        await cluster.stop()
    }

    @Test("A member with another build of the library halts, at its start or in the log (C17)", .slow)
    func otherBuild() async throws {
        let cluster = try await Cluster()
        try await cluster.start(2, Rebuilt<Old>.self, cutsPower: true)
        try await cluster.start(4, Rebuilt<Old>.self)
        try await cluster[1].change([.add(4, addresses: ["memory:4"], as: .learner)])
        try await cluster.propose(2, on: 1)
        for id in [2, 4] {
            try await cluster.awaitHalt(of: id)
            #expect(await cluster[id].status().halt?.reason.contains("another build of Digits 1") == true)
            #expect(!cluster.disks[id].numbers.contains(21))
            try await cluster.start(id, Old.self)
            await cluster.expect([11, 21], on: id)
        }
        #expect(await cluster[1].status().libraryInUse == "Digits 1")
        #expect(cluster.copies == 0)
        await cluster.stop()
    }

    @Test("After a switch, the cluster records the build of the next library (C17)")
    func buildAfterSwitch() async throws {
        #expect(try await haltsWithOtherBuild(RaftOptions()))
        #if TestBuild
        guard Mutation.hasSwitches else { return }
        var options = RaftOptions()
        options.mutation = .applyWithOtherBuild
        #expect(try await !haltsWithOtherBuild(options))
        #endif
    }

    private func haltsWithOtherBuild(_ options: RaftOptions) async throws -> Bool {
        let cluster = try await Cluster(size: 1)
        cluster.options = options
        try await cluster[1].switchLibrary(to: "Digits 2")
        try await cluster.start(1, New.self)
        try await cluster[1].wait(for: RaftCondition("its build") { $0.libraryFingerprintInUse == New.fingerprint })
        try await cluster.start(1, Rebuilt<New>.self)
        let status = try await cluster[1].wait(
            for: RaftCondition("a halt, or work") {
                $0.halt != nil || $0.role == .leader && $0.appliedIndex == $0.lastIndex
            })
        await cluster.stop()
        return status.halt?.cause == .library
    }

    @Test("A state that is corrupt at startup answers no stale reads, also with another library (C17, C18)")
    func corruptionAtStart() async throws {
        let cluster = try await Cluster(size: 1)
        await cluster.stop()
        cluster.disks[1].change { $0.corruption = "a wrong checksum" }
        try await cluster.start(1, New.self)
        let status = try await cluster[1].wait(for: RaftCondition("a halt") { $0.halt != nil })
        #expect(status.halt?.cause == .corruption)
        await #expect(throws: RaftError.self) { try await cluster.read(.stale, on: 1) }
        await cluster.stop()
    }

    @Test("A recovery begins a cluster with any library (C17, Q1)")
    func recovery() async throws {
        let cluster = try await Cluster(size: 1)
        let identity = await cluster[1].status().cluster
        await cluster.stop()
        var recovery = RaftRecovery(Stamping<New>(cluster.disks[1]), as: 1, storage: cluster.storage(1))
        recovery.addresses = ["memory:1"]
        _ = try recovery.recover(confirming: identity.map { "\($0)" })
        try await cluster.start(1, New.self)
        try await cluster.awaitNewLeader(1)
        try await cluster.propose(2, on: 1)
        await cluster.expect([11, 22], on: 1)
        await cluster.stop()
    }
}
