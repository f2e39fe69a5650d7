import Dispatch
import FoundationEssentials
import RaftMemory
@testable import RaftService
import RaftTesting
import RaftTracing
import TestHelpers
import Testing

@Suite("Nodes whose state is on disk", .timeLimit(.minutes(1)))
struct StoredNodeTests {
    private typealias Node = Raft<StoredList>

    private let directory: TemporaryDirectory
    private let network = MemoryNetwork()
    private let disks = [ListDisk(), ListDisk(), ListDisk()]
    private var disk: ListDisk { disks[0] }

    init() throws { directory = try TemporaryDirectory() }

    private func storage(_ name: String) -> StorageProvider {
        var options = LMDBOptions()
        options.reserve = 0
        options.writeAheadLogBytes = 1 << 16
        return .lmdb(at: "\(directory.path)/\(name)/data", options: options)
    }

    private func start(_ id: Int = 1, in folder: String? = nil, pulses: Bool = true) async throws -> Node {
        var options = RaftOptions()
        if !pulses {
            options.healthLimit = .seconds(86_400)
        }
        options.logRetained = 0
        options.logPinned = 0
        return try await Raft.start(
            StoredList(disks[id - 1]), as: NodeID(UInt64(id)), storage: storage(folder ?? "\(id)"),
            transport: .memory("\(id)", on: network), options: options, tracer: .silent)
    }

    /// Runs the only member of a cluster until it has applied `numbers`. No pulse moves its state on.
    private func live(
        in folder: String? = nil, adding numbers: [Int], then body: (Node) async throws -> Void = { _ in }
    ) async throws {
        let node = try await start(in: folder, pulses: false)
        try await node.bootstrap([1: "memory:1"])
        try await node.wait(for: .role(.leader))
        for number in numbers { _ = try await node.propose(number) }
        try await body(node)
        await node.shutdown()
    }

    /// Starts three nodes, of which the first leads.
    private func cluster() async throws -> [Node] {
        let nodes = [try await start(1), try await start(2), try await start(3)]
        try await withThrowingDiscardingTaskGroup { group in
            for node in nodes {
                group.addTask { try await node.bootstrap([1: "memory:1", 2: "memory:2", 3: "memory:3"]) }
            }
        }
        _ = await eventually {
            for node in nodes { _ = try? await node.transferLeadership(to: 1) }
            return await nodes[0].status().role == .leader
        }
        return nodes
    }

    private func refusal(in folder: String? = nil) async -> String {
        let error = await #expect(throws: StorageError.self) { try await start(in: folder) }
        #expect(!disk.now.isOpen)
        return error?.message ?? ""
    }

    private func recover() throws {
        let opened = try ClusterRecovery(of: storage("1"), node: 1, cluster: "raft")
        defer { opened.close() }
        let before = disk.now.committed
        defer { #expect(disk.now.committed == before && !disk.now.isOpen) }
        try opened.recover(StoredList(disk), as: .init(cluster: ClusterID(high: 3, low: 4), wallClock: .zero))
    }

    private func copy(_ from: String, to: String) throws {
        try? FileManager.default.removeItem(atPath: "\(directory.path)/\(to)")
        try FileManager.default.copyItem(atPath: "\(directory.path)/\(from)", toPath: "\(directory.path)/\(to)")
    }

    // MARK: One node

    @Test("A node and a TestCluster read only copies, for reads, queries, streams and outputs (C13)")
    func copies() async throws {
        func check(_ node: some RaftNode<StoredList>) async throws {
            _ = try await node.propose(5)
            var answers = node.stream(0).makeAsyncIterator()
            var counts = node.observe(.linearizable) { $0.count > 1 ? $0.count : nil }.makeAsyncIterator()
            #expect(try await answers.next() == [5])
            let (before, outputs) = try await node.readWithOutputs { $0 }
            _ = try await node.propose(6)
            #expect(try await node.read { $0 } == before + [6])
            #expect(try await node.query(1) == [6])
            #expect(try await answers.next() == [5, 6])
            #expect(try await counts.next() == 2)
            var events = outputs.makeAsyncIterator()
            guard case .output(2, _)? = await events.next() else { throw CommandRefused("the output is missing") }
        }
        for disk in disks { disk.change { $0.makesCopies = true } }
        try await live(adding: []) { try await check($0) }
        try await check(TestCluster(StoredList(disks[1])))
    }

    @Test("Commands go on while a sync waits, and the log stays until it has succeeded (C14)")
    func commandsBesideSync() async throws {
        try await live(adding: [5]) { node in
            let (begun, begin) = AsyncStream<Void>.makeStream()
            let end = DispatchSemaphore(value: 0)
            disk.change { state in
                state.whileSyncing = {
                    begin.finish()
                    end.wait()
                }
            }
            let snapshot = Task { try await node.snapshot() }
            for await _ in begun {}
            #expect(try await node.propose(6) == 2)
            disk.change { $0.whileSyncing = {} }
            disk.fail(.waitForSync, with: StorageError(.full, "no space left"))
            end.signal()
            await #expect(throws: RaftError.self) { try await snapshot.value }
            #expect(await node.status().snapshotIndex == .zero)
            disk.fail(.waitForSync, with: nil)
            _ = try await node.snapshot()
            #expect(disk.now.synced.numbers == [5, 6])
        }
    }

    @Test("The progress of a long call counts for the watchdog and the start's timeout")
    func progress() async throws {
        try await live(adding: []) { node in
            disk.change { $0.progress = 1_000_000 }
            #expect(node.liveness.machine >= 1_000_000)
        }
    }

    @Test("A state machine that waits for its disk answers stale reads, unless it may have gone back (C13, R8)")
    func staleReadsWhileHalted() async throws {
        let halted = RaftCondition("a halt") { $0.halt != nil }
        try await live(adding: [5]) { node in
            try await node.compact()
            _ = try await node.propose(6)
            disk.fail(.commit, with: StorageError(.full, "no space left"))
            _ = try? await node.propose(7)
            try await node.wait(for: halted)
            #expect(try await node.query(0, .stale) == [5, 6])
            #expect(await #expect(throws: RaftError.self) { try await node.query(0) }?.code == .halted)
        }
        disk.cutPower()
        let node = try await start()
        try await node.wait(for: halted)
        #expect(await #expect(throws: RaftError.self) { try await node.query(0, .stale) }?.code == .halted)
        await node.shutdown()
    }

    @Test("A state machine that has halted for good answers no stale read (C11)")
    func noStaleReadsAfterFailure() async throws {
        try await live(adding: [5]) { node in
            _ = try? await node.propose(StoredList.poison)
            #expect(await #expect(throws: RaftError.self) { try await node.query(0, .stale) }?.code == .halted)
        }
    }

    @Test("A state machine that has halted at a command gives a backup of the state before it (C11)")
    func backupAfterFailure() async throws {
        try await live(adding: [5]) { (node) async throws in
            _ = try? await node.propose(StoredList.poison)
            try await node.wait(for: RaftCondition("a halt") { $0.halt != nil })
            let halt = try #require(await node.status().halt)
            #expect(try await node.backup(.stale).index == halt.index.previous)
        }
    }

    @Test("A snapshot syncs the state and copies nothing, and a power cut loses no write (C14, S11)")
    func powerCut() async throws {
        try await live(adding: [1, 2]) { node in
            try await node.compact()
            _ = try await node.propose(3)
        }
        #expect(disk.now.synced.numbers == [1, 2] && disk.now.snapshots == 0 && !disk.now.isOpen)
        disk.cutPower()
        try await live(adding: [4])
        #expect(disk.numbers == [1, 2, 3, 4])
    }

    @Test("The log stays while the state cannot be synced (C14)")
    func noSync() async throws {
        try await live(adding: [1]) { (node) async throws in
            disk.fail(.sync, with: StorageError(.full, "no space left"))
            await #expect(throws: RaftError.self) { try await node.compact() }
            #expect(await node.status().purgedIndex == .zero)
            #expect(try await node.propose(2) == 2)
        }
    }

    @Test("Eight reads that block delay no command, query or stream (C13)")
    func slowReads() async throws {
        try await live(adding: [1]) { (node) async throws in
            let gate = DispatchSemaphore(value: 0)
            let (entered, enter) = AsyncStream.makeStream(of: Void.self)
            let reads = (1...8).map { _ in
                Task {
                    try await node.read { numbers in
                        enter.yield()
                        gate.wait()
                        return numbers
                    }
                }
            }
            for await _ in entered.prefix(8) {}
            var stream = node.stream(0).makeAsyncIterator()
            #expect(try await stream.next() == [1])
            #expect(try await node.propose(2) == 2)
            #expect(try await node.query(1) == [2])
            #expect(try await stream.next() == [1, 2])
            for _ in reads { gate.signal() }
            for read in reads { #expect(try await read.value == [1]) }
        }
    }

    @Test("A node does not start with the database of another cluster, also if it is new (C15)")
    func otherCluster() async throws {
        try await live(adding: [1])
        disk.put(ListDisk().now.committed)
        try await live(in: "other", adding: [7, 8])
        #expect(await refusal().contains("but the log of this node to cluster"))
        #expect(await refusal(in: "new").contains("but this node to no cluster yet"))
        #expect(throws: StorageError.self) { try recover() }
        #expect(disk.numbers == [7, 8])
    }

    @Test("The only voter says so if its log is older than its database, and a recovery keeps the state (C15, Q1)")
    func olderLog() async throws {
        try await live(adding: [1])
        try copy("1", to: "copy")
        try await live(adding: [2, 3, 4])
        try copy("copy", to: "1")
        let reason = await refusal()
        #expect(reason.contains("does not have it") && reason.contains("only voter"), "\(reason)")
        try recover()
        try await live(adding: [5])
        #expect(disk.numbers == [1, 2, 3, 4, 5])
    }

    @Test("A lost database is built again from a whole log; otherwise the only voter says what is missing (C15)")
    func lostDatabase() async throws {
        try await live(adding: [1, 2])
        disk.put(ListDisk().now.committed)
        try await live(adding: [3]) { try await $0.compact() }
        #expect(disk.numbers == [1, 2, 3])
        disk.put(ListDisk().now.committed)
        let reason = await refusal()
        #expect(reason.contains("database of the state machine is empty") && reason.contains("only voter"))
        #expect(throws: StorageError.self) { try recover() }
        disk.change { $0.corruption = "a wrong checksum" }
        #expect(await refusal().hasPrefix("the state is corrupt: a wrong checksum, and this node is the only voter"))
    }

    @Test(
        "A recovery keeps the writes that the database lacks, and the next start installs them (Q1, C13)", .slow,
        arguments: [(0, false), (1, false), (2, true), (3, true)])
    func recovery(databaseAge age: Int, isCompacted: Bool) async throws {
        var versions = [disk.now.committed]
        try await live(adding: [1])
        versions.append(disk.now.committed)
        try await live(adding: [2]) { node in if isCompacted { try await node.compact() } }
        versions.append(disk.now.committed)
        try await live(adding: [3, 4])
        versions.append(disk.now.committed)
        disk.put(versions[age])
        try recover()
        try await live(adding: [5])
        try await live(adding: [6])
        #expect(disk.numbers == [1, 2, 3, 4, 5, 6])
    }

    @Test(
        "A recovery builds a corrupt state again from a whole log, or else drops what the operator accepts (C18, Q1)",
        arguments: [false, true])
    func recoveryOfCorruption(isCompacted: Bool) async throws {
        try await live(adding: [1, 2]) { node in if isCompacted { try await node.compact() } }
        disk.change { $0.isRotten = true }
        var recovery = RaftRecovery(StoredList(disk), as: 1, storage: storage("1"))
        let opened = try recovery.open()
        if isCompacted {
            let error = #expect(throws: StorageError.self) { try recovery.recover(opened) }
            #expect(error?.message.contains("the first number is lost") == true)
            recovery.acceptedRisks = [.corruption]
        }
        _ = try recovery.recover(opened)
        opened.close()
        let node = try await start()
        #expect(await eventually { (try? await node.query(0)) == (isCompacted ? [2] : [1, 2]) })
        await node.shutdown()
    }

    @Test("A backup is a copy of the state, and a restore replaces the database at the next start (S11, C13, Q1)")
    func backup() async throws {
        let file = directory.path + "/backup"
        try await live(adding: [1, 2]) { node in
            try await node.compact()
            var bytes = Data()
            try await node.backup().write { bytes += $0 }
            try bytes.write(to: URL(filePath: file))
            _ = try await node.propose(3)
        }
        var recovery = RaftRecovery(StoredList(disk), as: 1, storage: storage("new"))
        recovery.addresses = ["memory:1"]
        try recovery.restore(from: file)
        #expect(disk.numbers == [1, 2, 3])
        try await live(in: "new", adding: [4])
        #expect(disk.numbers == [1, 2, 4])
    }

    @Test("A backup takes no snapshot, and a stale one is given while the disk is full (S11, C13)")
    func backupOnFullDisk() async throws {
        let file = directory.path + "/backup"
        try await live(adding: [1, 2]) { node in
            disk.fail(.commit, with: StorageError(.full, "no space left"))
            _ = try? await node.propose(3)
            var bytes = Data()
            try await node.backup(.stale).write { bytes += $0 }
            try bytes.write(to: URL(filePath: file))
            #expect(await node.status().snapshotIndex == .zero)
        }
        disk.fail(.commit, with: nil)
        var recovery = RaftRecovery(StoredList(disk), as: 1, storage: storage("new"))
        recovery.addresses = ["memory:1"]
        try recovery.restore(from: file)
        try await live(in: "new", adding: [4])
        #expect(disk.numbers == [1, 2, 4])
    }

    @Test(
        "Clients read large backups of one state at their own pace, and finished ones make way (S11, Q1)", .slow,
        arguments: [false, true])
    func streamedBackups(areInStep: Bool) async throws {
        try await live(adding: [1]) { node in
            disk.change { $0.committed.numbers = (0..<800_000).map { $0 << 40 } }
            let backups = OfferedBackups(raft: node, shortTimeout: 60_000_000_000)
            let offers = [try await backups.offer(of: ""), try await backups.offer(of: "")]
            func read(_ client: Int, at offset: UInt64) async throws -> [UInt8] {
                try await backups.read(offers[client].id, at: offset, count: 1_000_000)
            }
            let id = offers[0].snapshot.id
            try #require(offers[1].snapshot.id == id && id.size > 5_000_000)
            // The views keep their state.
            disk.change { $0.committed.numbers = [] }
            let offsets = Array(stride(from: 0, to: id.size, by: 1_000_000))
            let inTurn = [0, 1].flatMap { client in offsets.map { (offset: $0, client: client) } }
            var checksums: [UInt32] = [0, 0]
            for (offset, client) in areInStep ? inTurn.sorted(by: { $0.offset < $1.offset }) : inTurn {
                let bytes = try await read(client, at: offset)
                checksums[client] = bytes.withUnsafeBytes { CRC32C.checksum($0, after: checksums[client]) }
            }
            #expect(checksums == [id.checksum, id.checksum])
            #expect(await #expect(throws: RaftError.self) { try await read(0, at: 0) }?.code == .snapshotFailed)
            for number in 1...4 {
                _ = try await node.propose(number)
                #expect(await eventually { (try? await backups.offer(of: "")) != nil })
            }
            #expect(await #expect(throws: RaftError.self) { try await backups.offer(of: "") }?.code == .overloaded)
        }
    }

    @Test("Small backups that begin at the same time keep to the limit (Q1)")
    func simultaneousBackups() async throws {
        try await live(adding: [1]) { node in
            let backups = OfferedBackups(raft: node, shortTimeout: 60_000_000_000)
            _ = try await backups.offer(of: "")
            await withDiscardingTaskGroup { group in
                for _ in 0..<64 { group.addTask { _ = try? await backups.offer(of: "") } }
            }
            #expect(backups.count <= 4)
        }
    }

    // MARK: Three nodes

    @Test(
        "A leader low on space transfers leadership; with two such voters, only freeing writes are accepted (D15)",
        .slow)
    func lowOnSpace() async throws {
        let nodes = try await cluster()
        func setFreeSpace(_ bytes: Int, of node: Int) async throws {
            disks[node].change { $0.space = DiskSpace(total: 800, available: bytes) }
            try await nodes[node].wait(for: RaftCondition("a measurement") { $0.isLowOnSpace == (bytes < 100) })
        }
        try await setFreeSpace(99, of: 0)
        try await nodes[0].wait(for: RaftCondition("another leader") { ![nil, 1].contains($0.leader?.id) })
        _ = try await nodes[0].propose(1)
        try await setFreeSpace(99, of: 1)
        for node in nodes {
            try await node.wait(for: .leader(3))
            // A negative number changes nothing while the news is on its way.
            #expect(
                await eventually {
                    do throws(RaftError) { _ = try await node.propose(-1) } catch { return error.code == .diskFull }
                    return false
                })
            let results = try await node.propose(batch: [0, 2, 0])
            #expect(results.map { (try? $0.get()) != nil } == [true, false, false])
        }
        #expect(try await nodes[0].query(0) == [1, 0, 0, 0])
        try await setFreeSpace(200, of: 1)
        #expect(await eventually { (try? await nodes[0].propose(3)) != nil })
        for node in nodes { await node.shutdown() }
    }

    @Test("Each member admits only its share of the spare disk space at a time, but always one command (D15)")
    func reservations() async throws {
        // 10,000 bytes beyond the reserve, and half of the reserve: 10,000 for the log and the state of three members.
        for disk in disks { disk.change { $0.space = DiskSpace(total: 800_000, available: 110_000) } }
        let nodes = try await cluster()
        for node in nodes {
            @Sendable func codes(_ batch: [Int]) async -> [RaftError.Code?]? {
                try? await node.propose(batch: batch).map {
                    if case .failure(let error) = $0 { error.code } else { nil }
                }
            }
            #expect(
                await eventually {
                    await codes([4000, 0, 4000, 4000, 1]) == [nil, nil, nil, .overloaded, .overloaded]
                })
            #expect(await eventually { await codes([50_000, 0, 1]) == [nil, nil, .overloaded] })
        }
        for node in nodes { await node.shutdown() }
    }

    @Test("A follower whose database is too old serves nothing from it, and gets a copy (C15, S11)")
    func followerBehind() async throws {
        let nodes = try await cluster()
        _ = try await nodes[2].propose(1)
        let old = disks[2].now.committed
        _ = try await nodes[2].propose(2)
        try await nodes[2].compact()
        await nodes[2].shutdown()
        disks[2].put(old)
        disks[2].fail(.install, with: StorageError(.io, "not now"))
        let refusing = try await start(3)
        await #expect(throws: RaftError.self) { try await refusing.query(0, .stale) }
        try await refusing.wait(for: RaftCondition("a halt") { $0.halt != nil })
        await refusing.shutdown()
        disks[2].fail(.install, with: nil)
        let again = try await start(3)
        #expect(await eventually { (try? await again.query(0)) == [1, 2] })
        #expect(disks[2].now.synced.numbers == [1, 2])
        for node in [nodes[0], nodes[1], again] { await node.shutdown() }
    }

    @Test("A follower whose log is older than its database returns as another incarnation (C15, M10)")
    func followerAhead() async throws {
        let nodes = try await cluster()
        _ = try await nodes[2].propose(1)
        let before = await nodes[2].status().member
        await nodes[2].shutdown()
        try copy("3", to: "copy")
        let second = try await start(3)
        _ = try await second.propose(2)
        await second.shutdown()
        try copy("copy", to: "3")
        let third = try await start(3)
        #expect(await third.status().member.incarnation > before.incarnation)
        _ = try await nodes[0].propose(3)
        #expect(await eventually { (try? await third.query(0)) == [1, 2, 3] })
        for node in [nodes[0], nodes[1], third] { await node.shutdown() }
    }

    @Test("A leader whose query hits corruption transfers leadership and gets a snapshot, even without writes (C18)")
    func corruptionAtQuery() async throws {
        let nodes = try await cluster()
        _ = try await nodes[0].propose(1)
        disk.change { $0.isRotten = true }
        #expect(await #expect(throws: RaftError.self) { try await nodes[0].query(0) }?.code == .unconfirmed)
        #expect(await eventually { (try? await nodes[0].query(0)) == [1] })
        for node in nodes { await node.shutdown() }
    }

    @Test("A member whose command hits corruption halts, and gets a snapshot (C18)")
    func corruptionAtCommand() async throws {
        let nodes = try await cluster()
        disk.fail(.apply, with: StorageError(.corrupt, "a wrong checksum"))
        #expect(try await nodes[1].propose(1) == 1)
        #expect(await eventually { (try? await nodes[0].query(0)) == [1] })
        for node in nodes { await node.shutdown() }
    }

    @Test(
        "A member that finds corruption at startup gets a snapshot, also if its records are unreadable (C18)", .slow,
        arguments: [(true, true), (false, true), (false, false)])
    func corruptionAtStart(hasRecords: Bool, isCompacted: Bool) async throws {
        let nodes = try await cluster()
        _ = try await nodes[2].propose(1)
        if isCompacted { try await nodes[2].compact() }
        await nodes[2].shutdown()
        disks[2].change {
            $0.corruption = "a wrong checksum"
            $0.committed.numbers = [13]
            if !hasRecords { $0.committed.records = [:] }
        }
        let again = try await start(3)
        #expect((try? await again.query(0, .stale)) ?? [1] == [1])
        #expect(await eventually { (try? await again.query(0)) == [1] })
        for node in [nodes[0], nodes[1], again] { await node.shutdown() }
    }

    @Test("A leader whose database is full transfers leadership, and catches up when there is space again (C13)")
    func fullLeader() async throws {
        let nodes = try await cluster()
        disk.fail(.commit, with: StorageError(.full, "no space left"))
        #expect(try await nodes[1].propose(1) == 1)
        let status = try await nodes[0].wait(for: RaftCondition("a transfer") { $0.halt != nil && $0.role != .leader })
        #expect(status.halt?.reason.hasSuffix("no space left") == true)
        disk.fail(.commit, with: nil)
        #expect(await eventually { (try? await nodes[0].query(0)) == [1] })
        for node in nodes { await node.shutdown() }
    }
}
