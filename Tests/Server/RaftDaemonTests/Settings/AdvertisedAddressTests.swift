import FoundationEssentials
import RaftCore
import RaftMembership
import RaftDaemon
import RaftTracing
import TestHelpers
import Testing

@Suite("Advertised addresses")
struct AdvertisedAddressTests {
    private func configuration(
        own: String?, clients: [String], _ settings: String...
    ) throws -> NodeSettings {
        let members = own.map { "['1=\($0)', '2=tcp:10.0.0.2:7101']" } ?? "[]"
        return try load(
            """
            node: { id: 1, data: /d }
            transport: { listen: ['tcp:0.0.0.0:7101'], unix: { allowInsecureTCP: true } }
            clients: { listen: \(clients), allowInsecureTCP: true }
            members: \(members)
            """, settings: settings)
    }

    @Test(
        "Clients are sent to the host of the member's own address instead of 0.0.0.0",
        arguments: [
            ("tcp:10.0.0.1:7101", "tcp:0.0.0.0:7200", "tcp:10.0.0.1:7200"),
            ("tcp:10.0.0.1:7101", "tcp:[::]:7200", "tcp:10.0.0.1:7200"),
            ("tcp:[fd00::1]:7101", "tcp:[::]:7200", "tcp:[fd00::1]:7200"),
            ("tcp:node-1.example:7101", "tcp:0.0.0.0:7200", "tcp:node-1.example:7200"),
            ("tcp:10.0.0.1:7101", "tcp:10.1.1.1:7200", "tcp:10.1.1.1:7200"),
        ])
    func derived(own: String, listening: String, expected: String) throws {
        let configuration = try configuration(own: own, clients: [listening])
        #expect(configuration.clientsListen == [listening])
        #expect(configuration.clientsAdvertise == [expected])
        #expect(configuration.advertise == [own])
        #expect(configuration.hints.isEmpty, "\(configuration.hints)")
    }

    @Test("Between hosts TCP addresses come before Unix sockets, and each is listed once")
    func order() throws {
        let clients = ["unix:/c.sock", "tcp:0.0.0.0:7200", "tcp:[::]:7200"]
        let remote = try configuration(own: "tcp:10.0.0.1:7101", clients: clients)
        #expect(remote.clientsAdvertise == ["tcp:10.0.0.1:7200", "unix:/c.sock"])
        let local = try configuration(own: "tcp:127.0.0.1:7101", clients: clients)
        #expect(local.clientsAdvertise == ["unix:/c.sock", "tcp:127.0.0.1:7200"])
    }

    @Test("Advertised addresses in the configuration take precedence")
    func given() throws {
        let configuration = try configuration(
            own: nil, clients: ["tcp:0.0.0.0:7200"], "transport.advertise=tcp:node-1:1")
        #expect(configuration.advertise == ["tcp:node-1:1"])
        #expect(configuration.clientsAdvertise == ["tcp:node-1:7200"])
        let both = try self.configuration(
            own: "tcp:10.0.0.1:7101", clients: ["tcp:0.0.0.0:7200"], "clients.advertise=tcp:db.example:80")
        #expect(both.clientsAdvertise == ["tcp:db.example:80"])
    }

    @Test(
        "A node warns if it knows no address that other hosts can use as clients",
        arguments: [nil, "unix:/1", "tcp:127.0.0.1:7101"])
    func unknown(own: String?) throws {
        let configuration = try configuration(own: own, clients: ["tcp:0.0.0.0:7200"])
        #expect(configuration.clientsAdvertise == (own == nil ? [] : ["tcp:127.0.0.1:7200"]))
        #expect(configuration.hints.contains { $0.key == "clients.listen" && $0.message.contains("clients.advertise") })
    }

    @Test(
        "The address 0.0.0.0 or [::] of a member is refused",
        arguments: [
            ("members=1=tcp:10.0.0.1:7101,2=tcp:0.0.0.0:7101", "members"),
            ("members=1=tcp:[::]:7101", "members"), ("members=1=tcp:[0:0::0]:7101", "members"),
            ("transport.advertise=tcp:0.0.0.0:7101", "transport.advertise"),
            ("clients.advertise=tcp:[::]:7200", "clients.advertise"),
        ])
    func wildcards(setting: String, key: String) throws {
        let line = try problem(
            """
            node: { id: 1, data: /d }
            transport: { listen: ['tcp:0.0.0.0:7101'], unix: { allowInsecureTCP: true } }
            """, settings: [setting])
        #expect(line.hasPrefix("--set \(setting): \(key): tcp:"), "\(line)")
        #expect(line.contains("is a wildcard address"), "\(line)")
    }

    @Test("A leader names itself by its advertised address", .slow, .timeLimit(.minutes(1)))
    func leader() async throws {
        try await withTemporaryDirectory { directory in
            let configuration = try load(
                """
                node: { id: 1, data: \(directory)/data }
                clients: { listen: ['unix:\(directory)/c.sock'], advertise: ['tcp:db.example:7200'] }
                members: ['1=unix:\(directory)/1.sock']
                """)
            let node = try await DaemonNode.start(
                configuration: configuration, registry: try builtins(), tracer: .silent)
            try await node.raft.bootstrap([1: "unix:\(directory)/1.sock"])
            _ = try await node.raft.waitForLeader()
            #expect(await node.raft.status().leader?.clientAddresses == ["tcp:db.example:7200"])
            await node.shutdown()
        }
    }
}
