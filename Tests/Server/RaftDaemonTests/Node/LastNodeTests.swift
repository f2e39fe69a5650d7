import FoundationEssentials
import RaftCore
import RaftDaemon
import RaftFiles
import RaftKeyValue
import RaftMembership
import RaftStorageLMDB
import RaftTracing
import TestHelpers
import Testing

@Suite("The only voter has a way to its data, whichever file is harmed", .slow, .timeLimit(.minutes(1)))
struct LastNodeTests {
    private let temporary: TemporaryDirectory
    private let configuration: NodeSettings
    private var data: String { temporary.path + "/data" }

    init() throws {
        let temporary = try TemporaryDirectory()
        self.temporary = temporary
        configuration = try load(
            """
            cluster: test
            node: { id: 1, data: \(temporary.path)/data }
            members: ["1=unix:\(temporary.path)/1.sock"]
            raft: { bootstrapDelay: 0s }
            """)
    }

    private func start() async throws -> DaemonNode {
        try await DaemonNode.start(configuration: configuration, registry: try builtins(), tracer: .silent)
    }

    private static func put(_ key: String) throws -> [UInt8] {
        try KeyValueCommand.put(key: Array(key.utf8), value: [1]).encoded()
    }

    /// Leaves the files of a killed node: a snapshot with key `first`, `second` in `raft.mdb`, and three more keys only
    /// in the write-ahead log.
    private func prepare(compacting: Bool = false) async throws {
        let node = try await start()
        try await node.raft.bootstrap([1: "unix:\(temporary.path)/1.sock"])
        try await node.raft.wait(for: .role(.leader))
        _ = try await node.raft.propose(Self.put("first"))
        if compacting { try await node.raft.compact() } else { try await node.raft.snapshot() }
        _ = try await node.raft.propose(Self.put("second"))
        await node.shutdown()

        let provider = StorageProvider.lmdb(at: data)
        let storage = MarkedStorage(
            try provider.open(StorageContext(node: 1, clusterName: "test")), mark: try #require(provider.mark), node: 1)
        let last = try storage.recover().terms.last
        let environment = try bytes(of: "raft.mdb")
        for number in 1...3 {
            var builder = EntryBatchBuilder(firstIndex: last.index + number)
            builder.append(.command, term: last.term, payload: try Self.put("late\(number)"))
            try storage.commit([StorageBatch(entries: builder.finish())])
        }
        storage.close()
        try write(environment, to: "raft.mdb")
    }

    private func bytes(of name: String) throws -> [UInt8] {
        Array(try Data(contentsOf: URL(filePath: data + "/" + name)))
    }

    private func write(_ bytes: [UInt8], to name: String) throws {
        try Data(bytes).write(to: URL(filePath: data + "/" + name))
    }

    /// Changes the first byte of each occurrence of `word` in a file.
    private func spoil(_ word: String, in name: String) throws {
        var content = try bytes(of: name)
        let wanted = Array(word.utf8)
        // The rest of a file is allocated ahead.
        for start in 0..<min(content.count, 1 << 18) where content[start] == wanted[0] {
            if content[start...].starts(with: wanted) { content[start] ^= 0x20 }
        }
        try write(content, to: name)
    }

    @discardableResult
    private func recover(accepting risks: Set<RecoveryRisk>) throws -> RecoveryReport {
        let recovery = try QuorumRecovery(of: StoppedNode(configuration, builtins()), survivors: [.init(id: 1)])
        defer { recovery.close() }
        try recovery.carryOut(confirming: recovery.report.cluster, accepting: risks)
        return recovery.report
    }

    /// Starts the node and returns its keys.
    private func keys() async throws -> [String] {
        let node = try await start()
        try await node.raft.bootstrap([1: "unix:\(temporary.path)/1.sock"])
        try await node.raft.wait(for: .role(.leader))
        let answer = try await node.raft.query(
            try KeyValueQuery.range(RangeRequest(.all)).encoded(), .linearizable)
        await node.shutdown()
        guard case .range(let page) = try answer.withUnsafeBytes({ try KeyValueAnswer(decoding: $0) })
        else { return [] }
        return page.items.map { String(decoding: $0.key, as: UTF8.self) }
    }

    private func expectRefusedStart() async {
        let error = await #expect(throws: StorageError.self) { _ = try await start() }
        #expect(error?.code == .corrupt && error?.message.contains("the command recover") == true, "\(error as Any)")
    }

    @Test(
        "A recovery keeps all before a gap in the write-ahead log, and says what is lost (D11, Q1)",
        arguments: [("removed", 0), ("emptied", 0), ("record", 1), ("header", 3)])
    func writeAheadLog(harm: String, kept: Int) async throws {
        try await prepare()
        switch harm {
        case "removed": try FileManager.default.removeItem(atPath: data + "/raft.journal")
        case "emptied": try write([], to: "raft.journal")
        case "record": try spoil("late2", in: "raft.journal")
        default: try spoil("SRJL", in: "raft.journal")
        }
        let refusal = #expect(throws: StorageError.self) { try recover(accepting: [.amnesia]) }
        #expect(refusal?.message.contains("--accept corruption") == true)
        // The attempt has not hidden the corruption.
        await expectRefusedStart()
        let report = try recover(accepting: [.corruption])
        #expect(report.text.contains("all writes after entry \(report.last.index)@\(report.last.term) are lost"))
        #expect(try InspectionReport.lmdb(data).isIntact)
        let expected = (["first", "second", "late1", "late2", "late3"].prefix(2 + kept)).sorted()
        #expect(try await keys() == expected)
    }

    @Test("A recovery keeps the entries before a corrupt one, also after a failed write (D2, Q1)")
    func corruptAfterFailure() async throws {
        try await prepare()
        try spoil("second", in: "raft.mdb")
        try write([], to: "DIRTY")
        #expect(throws: StorageError.self) { try recover(accepting: []) }
        await expectRefusedStart()
        try recover(accepting: [.corruption])
        #expect(try await keys() == ["first"])
    }

    @Test("A recovery needs the snapshot file only if the log was compacted (Q1)", arguments: [false, true])
    func snapshotFile(isCompacted: Bool) async throws {
        try await prepare(compacting: isCompacted)
        try FileManager.default.removeItem(atPath: try #require(try DataDirectory(data).newestSnapshotFile()))
        if isCompacted {
            let error = #expect(throws: StorageError.self) { try recover(accepting: [.corruption]) }
            #expect(error?.message.contains("put the snapshot file back") == true)
        } else {
            try recover(accepting: [.corruption])
            #expect(try await keys().count == 5)
        }
    }

    @Test("If raft.mdb is lost, the snapshot file is kept, and begins a new cluster (Q1)", arguments: [false, true])
    func environment(isRemoved: Bool) async throws {
        try await prepare()
        let file = try #require(try DataDirectory(data).newestSnapshotFile())
        try write([1, 2, 3], to: "raft.mdb")
        if isRemoved { try FileManager.default.removeItem(atPath: data + "/raft.mdb") }
        await expectRefusedStart()
        #expect(try !InspectionReport.lmdb(data).isIntact)
        let error = #expect(throws: StorageError.self) { try recover(accepting: [.corruption]) }
        #expect(error?.message.contains(file) == true)

        let old = temporary.path + "/old"
        try FileManager.default.moveItem(atPath: data, toPath: old)
        _ = try BackupRestoration.carryOut(
            on: StoppedNode(configuration, builtins()), backup: old + file.dropFirst(data.count),
            address: "unix:\(temporary.path)/1.sock", accepting: [.amnesia])
        #expect(try await keys() == ["first"])
    }
}
