import Glibc
import NIOCore
import RaftClient
import RaftCore
import RaftMembership
import RaftNetwork
import RaftTracing
import RaftTransportUnix
import TestHelpers
import Testing

@testable import RaftDaemon

@Suite("Sockets from a service manager", .timeLimit(.minutes(1)))
struct InheritedSocketsTests {
    private func configuration(_ directory: String, _ settings: [String] = []) throws -> NodeSettings {
        try load(
            """
            node: { id: 1 }
            storage: { module: memory }
            clients: { listen: ["unix:\(directory)/c.sock"] }
            members: ["1=unix:\(directory)/1.sock"]
            raft: { bootstrapDelay: 0s }
            """, settings: settings)
    }

    @Test("They are matched by name and address")
    func matching() async throws {
        try await withTemporaryDirectory { directory in
            let peer = try listeningSocket(at: directory + "/1.sock")
            let client = try listeningSocket(at: directory + "/c.sock")
            defer {
                close(peer)
                close(client)
            }
            let inherited = try InheritedSockets(
                [.init(descriptor: client, name: "client"), .init(descriptor: peer, name: "peer")],
                configuration(directory))
            #expect(inherited.peers == [try RaftAddress("unix:\(directory)/1.sock"): peer])
            #expect(inherited.clients == [try RaftAddress("unix:\(directory)/c.sock"): client])
            #expect(fcntl(peer, F_GETFD) & FD_CLOEXEC != 0)
            let roundabout = ["transport.listen=unix:\(directory)/../\(directory.dropFirst(5))/1.sock"]
            let found = try InheritedSockets(
                [.init(descriptor: peer, name: "peer")], configuration(directory, roundabout))
            #expect(found.peers.values.first == peer)
        }
    }

    @Test("TCP sockets are matched by IP address and port", arguments: ["127.0.0.1", "localhost"])
    func tcp(_ host: String) async throws {
        let port = try await freePort()
        let descriptor = socket(AF_INET, CInt(SOCK_STREAM.rawValue), 0)
        defer { close(descriptor) }
        var reuses: CInt = 1
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &reuses, socklen_t(MemoryLayout<CInt>.size))
        let isBound = try SocketAddress(ipAddress: "127.0.0.1", port: port).withSockAddr {
            bind(descriptor, $0, socklen_t($1)) == 0 && listen(descriptor, 1) == 0
        }
        #expect(isBound)
        let sockets = [ServiceEnvironment.Socket(descriptor: descriptor, name: "peer")]
        let settings = ["transport.listen=tcp:\(host):\(port)", "transport.unix.allowInsecureTCP=true"]
        #expect(try InheritedSockets(sockets, configuration("/tmp/x", settings)).peers.values.first == descriptor)
        #expect(throws: SettingsError.self, "another port") {
            try InheritedSockets(
                sockets, configuration("/tmp/x", settings + ["transport.listen=tcp:\(host):\(port ^ 1)"]))
        }
    }

    @Test("Two sockets with one address are refused, because only one of them would be used")
    func twoForOne() async throws {
        try await withTemporaryDirectory { directory in
            let socket = try listeningSocket(at: directory + "/1.sock")
            let again = dup(socket)
            defer {
                close(socket)
                close(again)
            }
            let error = #expect(throws: SettingsError.self) {
                try InheritedSockets(
                    [.init(descriptor: socket, name: "peer"), .init(descriptor: again, name: "peer")],
                    configuration(directory))
            }
            #expect(error.map { "\($0)".contains("on several sockets") } == true)
        }
    }

    @Test("A socket that matches no setting is refused with the correct setting")
    func refusals() async throws {
        try await withTemporaryDirectory { directory in
            let socket = try listeningSocket(at: directory + "/2.sock")
            let plain = open("/dev/null", O_RDONLY)
            defer {
                close(socket)
                close(plain)
            }
            func problem(_ descriptor: CInt, _ name: String) throws -> String {
                do {
                    _ = try InheritedSockets([.init(descriptor: descriptor, name: name)], configuration(directory))
                    return "accepted"
                } catch let error as SettingsError {
                    return error.description
                }
            }
            #expect(
                try problem(socket, "peer").contains("transport.listen: does not contain unix:\(directory)/2.sock"))
            #expect(try problem(socket, "client").contains("clients.listen: does not contain"))
            #expect(try problem(socket, "raftd.socket").contains("FileDescriptorName=peer"))
            #expect(try problem(plain, "peer").contains("ListenStream="))
        }
    }

    @Test("Clients that connect while the node is away are served by the next process")
    func restart() async throws {
        try await withTemporaryDirectory { directory in
            let descriptors = [
                "peer": try listeningSocket(at: directory + "/1.sock"),
                "client": try listeningSocket(at: directory + "/c.sock"),
            ]
            defer { for descriptor in descriptors.values { close(descriptor) } }
            func start() async throws -> DaemonNode {
                // Each process gets its own descriptors, and closes them.
                let sockets = descriptors.map { ServiceEnvironment.Socket(descriptor: dup($0.value), name: $0.key) }
                return try await DaemonNode.start(
                    configuration: try configuration(directory), registry: try builtins(), tracer: .silent,
                    service: ServiceEnvironment(sockets: sockets))
            }
            await (try start()).shutdown()

            let probe = socket(AF_UNIX, CInt(SOCK_STREAM.rawValue) | CInt(SOCK_NONBLOCK.rawValue), 0)
            defer { close(probe) }
            let target = UnixSocketAddress(directory + "/c.sock", isAbstract: false)
            #expect(
                target.withSockAddr { connect(probe, $0, $1) } == 0, "connections are accepted while the node is away")

            var options = RaftClientOptions()
            options.retries = false
            options.timeout = .seconds(50)
            options.connection.connectTimeout = .seconds(50)
            let client = RaftClient(endpoints: [try RaftAddress("unix:\(directory)/c.sock")], options: options)
            async let status = client.status()
            let node = try await start()
            #expect(try await status.member.id == 1)
            await client.close()
            await node.shutdown()
        }
    }
}
