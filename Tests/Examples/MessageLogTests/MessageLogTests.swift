import FoundationEssentials
import MessageLog
import RaftCore
import RaftFiles
import RaftMemory
import RaftStorageLMDB
import RaftTracing
import TestHelpers
import Testing

/// The cases that the conformance suite lacks: lost files, corruption while the log is open, and real nodes.
@Suite("The message log of the guide to state machines", .timeLimit(.minutes(1)))
struct MessageLogTests {
    private let directory: TemporaryDirectory
    private let network = MemoryNetwork()
    private var folder: String { directory.path + "/messages" }

    init() throws { directory = try TemporaryDirectory() }

    /// Opens the log in `folder`, and commits these messages.
    private func open(appending messages: [String] = []) throws -> MessageLog {
        let log = MessageLog(in: folder)
        _ = try log.open()
        for message in messages {
            _ = try log.apply(.append(message: message), at: EntryPosition(index: 1))
            try log.commit([])
        }
        return log
    }

    private func write(_ bytes: [UInt8], to path: String, at offset: Int) throws {
        try bytes.withUnsafeBytes { try File(opening: path, isWritable: true).write($0, at: offset) }
    }

    private func files() throws -> [String: Data] {
        try File.names(in: folder).reduce(into: [:]) { files, name in
            files[name] = try Data(contentsOf: URL(filePath: "\(folder)/\(name)"))
        }
    }

    // MARK: Files

    @Test("A commit appends its own frames, and changes nothing else")
    func appending() throws {
        let log = try open(appending: ["one"])
        var expected = try files()
        _ = try log.apply(.append(message: "two"), at: EntryPosition(index: 2))
        try log.commit([StateRecord(key: 0, value: [1])])
        let appended = try #require(try files()["messages-0"]?.suffix(11))
        expected["messages-0"]?.append(appended)
        #expect(try files() == expected)
        #expect(Array(appended.suffix(3)) == Array("two".utf8))
    }

    @Test("A torn tail is truncated, and the next message takes its place (C14)")
    func tornTail() throws {
        try open(appending: ["one"]).close()
        let synced = try files()
        try write([200, 0, 0, 0, 1, 2, 3, 4, 5], to: folder + "/messages-0", at: 11)
        try open().close()
        #expect(try files() == synced)
        #expect(try open(appending: ["two"]).answer(.messages(from: 0)) == ["one", "two"])
    }

    enum Loss: CaseIterable { case checkpoint, messages, lastMessage, zeros, order }

    @Test("Synced data that is lost is corruption, and the files stay as they are (C18)", arguments: Loss.allCases)
    func lostData(_ loss: Loss) throws {
        try open(appending: ["", "one", "two"]).close()
        let path = folder + "/messages-0"
        let frames = Array(try Data(contentsOf: URL(filePath: path)))
        switch loss {
        case .checkpoint: try File.remove(folder + "/checkpoint")
        case .messages: try File.remove(path)
        case .lastMessage: try File(opening: path, isWritable: true).truncate(to: 19)
        case .zeros: try write(Array(repeating: 0, count: 8), to: path, at: 0)
        case .order: try write(Array(frames[19...] + frames[8..<19]), to: path, at: 8)
        }
        let before = try files()
        let log = try open()
        #expect(log.health.corruption?.contains(folder) == true)
        #expect(#expect(throws: StorageError.self) { try log.answer(.messages(from: 0)) }?.code == .corrupt)
        try log.sync()()
        log.close()
        #expect(try files() == before)
    }

    @Test("Corruption after the start fails the reads and snapshots that find it, and is reported (C18)")
    func laterCorruption() throws {
        let log = try open(appending: ["one", "two"])
        try write([0], to: folder + "/messages-0", at: 9)
        #expect(try log.answer(.messages(from: 1)) == ["two"])
        #expect(log.health.corruption == nil)
        #expect(throws: StorageError.self) { try log.answer(.messages(from: 0)) }
        #expect(throws: StorageError.self) { try log.snapshot()?.write(to: SnapshotSink { _ in }) }
        #expect(log.health.corruption == "message 0 in \(folder)/messages-0 is incomplete or has a wrong checksum")
    }

    @Test("No number in a query traps or counts as corruption")
    func queries() throws {
        let log = try open(appending: (0..<60).map { "\($0)" })
        #expect(try log.answer(.messages(from: 5)) == (5..<55).map { "\($0)" })
        #expect(try log.answer(.messages(from: .max)) == [])
        #expect(try log.withReader { try $0.read(from: 59, limit: .max) } == ["59"])
        #expect(throws: CommandRefused.self) { try log.answer(.messages(from: .min)) }
        #expect(log.health.corruption == nil)
    }

    @Test("A folder is open only once at a time")
    func lock() throws {
        let log = try open()
        #expect(#expect(throws: StorageError.self) { try open() }?.code == .locked)
        log.close()
        _ = try open()
    }

    // MARK: Nodes

    private func start(_ id: NodeID) async throws -> Raft<MessageLog> {
        var options = RaftOptions()
        options.logRetained = 0
        options.logPinned = 0
        return try await Raft.start(
            MessageLog(in: "\(directory.path)/\(id)/messages"), as: id,
            storage: .lmdb(at: "\(directory.path)/\(id)/data"), transport: .memory("\(id)", on: network),
            options: options, tracer: .silent)
    }

    @Test("A new member gets a snapshot, and another one when its file is corrupt (S11, C18)", .slow)
    func snapshots() async throws {
        // More than the megabyte that an install writes at a time.
        let messages = (0..<40).map { String(repeating: "\($0 % 10)", count: 60_000) }
        func hasMessages(_ node: Raft<MessageLog>) async -> Bool {
            await eventually { (try? await node.query(.messages(from: 0))) == messages }
        }
        func messageFiles() throws -> [String] {
            try File.names(in: "\(directory.path)/2/messages").filter { $0 != "checkpoint" }
        }
        let leader = try await start(1)
        try await leader.bootstrap([1: "memory:1"])
        try await leader.wait(for: .role(.leader))
        for (number, message) in messages.enumerated() {
            #expect(try await leader.propose(.append(message: message)) == number)
        }
        try await leader.compact()

        let joined = try await start(2)
        try await leader.change([.add(2, addresses: ["memory:2"], as: .learner)])
        #expect(await hasMessages(joined))
        await joined.shutdown()
        let installed = try #require(try messageFiles().first)
        #expect(installed != "messages-0")

        try write([0], to: "\(directory.path)/2/messages/\(installed)", at: 2_000_000)
        let repaired = try await start(2)
        #expect(await hasMessages(repaired))
        await repaired.shutdown()
        await leader.shutdown()
        #expect(try messageFiles().count == 1)
    }
}
