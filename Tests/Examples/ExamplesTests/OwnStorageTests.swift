import FileStorage
import RaftCore
import RaftDaemon
import RaftMembership
import TestHelpers
import Testing

@testable import HTTPService

@Suite("A daemon with a storage of its own")
struct OwnStorageTests {
    private static let cluster = ClusterID(high: 1, low: 2)
    private let place: TemporaryDirectory
    private let registry: ModuleRegistry

    init() throws {
        place = try TemporaryDirectory()
        registry = try ModuleRegistry(modules: [
            .machine("counter") { _ in Counter() },
            .storage("file") { context in .file(at: try context.dataDirectory()) },
        ])
    }

    private func configuration(_ directory: String = "1") throws -> NodeSettings {
        try NodeSettings(
            yaml: """
                cluster: test
                node: { id: 1, data: "\(directory)" }
                storage: { module: file }
                members: ["1=unix:1.sock"]
                """, path: place.path + "/node.yaml", registry: registry)
    }

    /// Writes the data of a stopped member of a cluster of three.
    /// - Parameter commands: The number of commands in its log.
    private func prepare(_ id: NodeID, commands: Int) throws {
        let storage = try StorageProvider.file(at: "\(place.path)/\(id)")
            .open(StorageContext(node: id, clusterName: "test"))
        defer { storage.close() }
        _ = try storage.recover()
        let members = [UInt64](1...3).map { number in
            Membership.Record(member: Member(id: NodeID(number), incarnation: 1), addresses: ["unix:@\(number)"])
        }
        let payload = ConfigurationPayload(
            cluster: Self.cluster, membership: try Membership(members: members, voters: [1, 2, 3]))
        var builder = EntryBatchBuilder(firstIndex: 1)
        builder.append(.configuration, term: 1, payload: MembershipCodec.encode(payload))
        var command: [UInt8] = []
        try Counter.encodeCommand(5, into: &command)
        for _ in 0..<commands { builder.append(.command, term: 1, payload: command) }
        let hard = HardState(
            cluster: Self.cluster, member: Member(id: id, incarnation: 1), startCounter: 1, term: 1, commitHint: 1)
        try storage.commit([StorageBatch(entries: builder.finish(), hardState: hard)])
    }

    @Test("Its data can be inspected, and makes a new cluster after the loss of a majority (Q1)")
    func recovery() throws {
        try prepare(1, commands: 3)
        try prepare(2, commands: 2)
        let node = try StoppedNode(configuration(), registry)
        let before = try node.inspection()
        #expect(before.isIntact && before.node == 1 && before.log?.entries == 4, "\(before.text)")
        #expect(before.log?.membership.map(\.role) == ["voter", "voter", "voter"])

        let recovery = try QuorumRecovery(
            of: node, survivors: [.init(id: 1), .init(id: 2, directory: "\(place.path)/2")])
        #expect(recovery.report.survivors.map(\.last?.index) == [3])
        #expect(recovery.report.survivors.map(\.isNewer) == [false])
        try recovery.carryOut(confirming: "\(Self.cluster)")
        recovery.close()

        let after = try node.inspection()
        #expect(after.isIntact && after.log?.snapshot?.isIntact == true, "\(after.text)")
        #expect(after.log?.membership.map(\.id) == [1])
        #expect(after.log?.hardState?.cluster == recovery.report.newCluster)
    }

    @Test("An embedded node with this storage compares its log with that of another survivor (Q1)")
    func embedded() throws {
        try prepare(1, commands: 2)
        try prepare(2, commands: 3)
        let node = StoppedNode(RaftRecovery(Counter(), as: 1, cluster: "test", storage: .file(at: "\(place.path)/1")))
        let recovery = try QuorumRecovery(
            of: node, survivors: [.init(id: 1), .init(id: 2, directory: "\(place.path)/2")])
        defer { recovery.close() }
        #expect(recovery.report.survivors.map(\.isNewer) == [true])
    }

    @Test("An inspection does not create a missing directory")
    func missing() throws {
        let error = #expect(throws: StorageError.self) {
            try StoppedNode(configuration("missing"), registry).inspection()
        }
        #expect(error?.message == "\(place.path)/missing does not exist")
        #expect(place.contents.isEmpty)
    }
}
