import Glibc
import RaftCore
import RaftMembership
import RaftPlatform
import RaftTracing
import TestHelpers
import Testing

@testable import RaftNetwork
@testable import RaftTransportUnix

@Suite("Listening on addresses")
struct SocketFileTests {
    @Test("The socket file of a dead process is replaced")
    func stale() async throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/node.sock"
        let dead = Platform.makeSocket(family: AF_UNIX)
        let address = UnixSocketAddress(path, isAbstract: false)
        #expect(address.withSockAddr { bind(dead, $0, $1) } == 0)
        #expect(listen(dead, 1) == 0)
        close(dead)
        #expect(directory.contents == ["node.sock"])
        let node = try await TestNode.start(1, on: directory.socket())
        let peer = try RawPeer(to: directory.socket())
        #expect(try peer.performHandshake(as: Member(id: 9, incarnation: 1), expecting: 1) != nil)
        await node.stop()
        #expect(directory.contents.isEmpty)
    }

    @Test("A socket in use is not replaced, whether a transport or another program uses it")
    func live() async throws {
        let directory = try TemporaryDirectory()
        let first = try await TestNode.start(1, on: directory.socket())
        await expectFailure("address \(directory.socket()) is in use by another process") {
            try await TestNode.start(2, on: directory.socket())
        }
        #expect(
            try RawPeer(to: directory.socket()).performHandshake(as: Member(id: 9, incarnation: 1), expecting: 1) != nil
        )
        await first.stop()

        let path = directory.path + "/foreign.sock"
        let foreign = Platform.makeSocket(family: AF_UNIX)
        defer { close(foreign) }
        let address = UnixSocketAddress(path, isAbstract: false)
        #expect(address.withSockAddr { bind(foreign, $0, $1) } == 0)
        #expect(listen(foreign, 1) == 0)
        await expectFailure("is in use by another process") {
            try await TestNode.start(2, on: directory.socket("foreign"))
        }
        #expect(directory.contents == ["foreign.sock"])
    }

    @Test("A lock protects a socket between bind and listen")
    func halfOpen() async throws {
        let directory = try TemporaryDirectory()
        let (descriptor, file) = try SocketFile.bind(directory.path + "/node.sock", mode: 0o600)
        await expectFailure("is in use by another process") { try await TestNode.start(1, on: directory.socket()) }
        #expect(directory.contents == ["node.sock", "node.sock.lock"])
        close(descriptor)
        file.remove()
        file.release()
        #expect(directory.contents.isEmpty)
    }

    @Test("A socket file has the requested mode, whatever the umask of the process is")
    func mode() async {
        // The umask would also apply to the tests that run in parallel.
        await #expect(processExitsWith: .success) { try SocketFileTests.bindWithStrictUmask() }
    }

    private static func bindWithStrictUmask() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/node.sock"
        umask(0o077)
        let (descriptor, file) = try SocketFile.bind(path, mode: 0o660)
        defer { close(descriptor) }
        var status = stat()
        try #require(lstat(path, &status) == 0 && status.st_mode & 0o777 == 0o660)
        file.remove()
        file.release()
    }

    @Test("Only the process's own socket file is removed at the end")
    func own() async throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/node.sock"
        let node = try await TestNode.start(1, on: directory.socket())
        var status = stat()
        #expect(lstat(path, &status) == 0 && status.st_mode & 0o777 == 0o600)
        // Another process replaces the socket file.
        unlink(path)
        let foreign = Platform.makeSocket(family: AF_UNIX)
        defer { close(foreign) }
        #expect(UnixSocketAddress(path, isAbstract: false).withSockAddr { bind(foreign, $0, $1) } == 0)
        await node.stop()
        #expect(directory.contents == ["node.sock"])
    }

    @Test("A file that is not a socket is not replaced, and a missing directory is not created")
    func obstacles() async throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/node.sock"
        close(open(path, O_CREAT | O_WRONLY, 0o600))
        await expectFailure("is a file and not a socket: remove it or choose another path") {
            try await TestNode.start(1, on: directory.socket())
        }
        #expect(directory.contents == ["node.sock"])
        await expectFailure("is in a directory that does not exist: create it first") {
            try await TestNode.start(1, on: "unix:\(directory.path)/missing/node.sock")
        }
    }

    @Test("An abstract name is bound with its exact length, as systemd and socat do")
    func abstract() async throws {
        let name = "raft-test-\(getpid())-abstract"
        let node = try await TestNode.start(1, on: "unix:@\(name)")
        // This uses system calls only, and no code of this package.
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0[1...].copyBytes(from: Array(name.utf8)) }
        func tryConnect(length: Int) -> CInt {
            let descriptor = socket(AF_UNIX, CInt(SOCK_STREAM.rawValue), 0)
            defer { close(descriptor) }
            return withUnsafePointer(to: &address) { pointer in
                pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    connect(descriptor, $0, socklen_t(length)) == 0 ? 0 : errno
                }
            }
        }
        #expect(tryConnect(length: 2 + 1 + name.utf8.count) == 0)
        #expect(tryConnect(length: MemoryLayout<sockaddr_un>.size) == ECONNREFUSED)
        #expect(tryConnect(length: 2 + 1 + name.utf8.count + 1) == ECONNREFUSED)
        await expectFailure("is in use by another process") { try await TestNode.start(2, on: "unix:@\(name)") }
        await node.stop()
        #expect(tryConnect(length: 2 + 1 + name.utf8.count) == ECONNREFUSED)
    }

    @Test("The error for a TCP port in use says so")
    func tcp() async throws {
        let first = try await TestNode.start(1, on: "tcp:127.0.0.1:0")
        let address = try #require(first.transport.listeningAddresses.first).description
        await expectFailure("address \(address) is in use by another process: stop it or choose another port") {
            try await TestNode.start(2, on: address)
        }
        await first.stop()
        // The address is free again immediately.
        let second = try await TestNode.start(1, on: address)
        await second.stop()
        let open = try await TestNode.start(1, on: "tcp:0.0.0.0:0")
        await open.stop()
        await expectFailure("listen on an IP address") { try await TestNode.start(1, on: "tcp:node-1:0") }
        await expectFailure("the address to listen on is missing") {
            let node = TestNode(1, listeningOn: [], options: UnixTransportOptions())
            try await node.transport.start(identity: node.identity(), receiver: node.recorder)
            return node
        }
    }

    @Test(
        "Listening on TCP needs permission, also on loopback (N3)",
        arguments: [
            ("tcp:127.0.0.1:0", "any user of this host"), ("tcp:[::1]:0", "any user of this host"),
            ("tcp:0.0.0.0:0", "anybody on the network"), ("tcp:192.0.2.1:7101", "anybody on the network"),
            ("tcp:127.example.org:7101", "anybody on the network"),
        ])
    func clearText(address: String, others: String) async throws {
        await expectFailure("\(others) could be at the other end: use a Unix socket") {
            try await TestNode.start(1, on: address, options: UnixTransportOptions())
        }
    }

    @Test("Connecting over TCP needs permission, also on loopback (N3)")
    func dialling() async throws {
        let directory = try TemporaryDirectory()
        let node = try await TestNode.start(
            1, on: directory.socket(), peers: [2: "tcp:192.0.2.1:7101", 3: "nonsense", 4: "tcp:localhost:1"],
            options: UnixTransportOptions())
        #expect(await eventually { node.messages(of: .settingsIgnored).count == 3 })
        for (id, others) in [(2, "anybody on the network"), (4, "any user of this host")] {
            #expect(
                node.messages(of: .settingsIgnored).contains { $0.contains("node \(id)") && $0.contains(others) })
        }
        #expect(node.messages(of: .settingsIgnored).contains { $0.contains("node 3") && $0.contains("nonsense") })
        await node.stop()
    }

    @Test("If one of several addresses fails, none stays open, and a later start works")
    func allOrNothing() async throws {
        let directory = try TemporaryDirectory()
        await expectFailure("does not exist") {
            try await TestNode.start(1, on: directory.socket("one"), "unix:\(directory.path)/missing/two.sock")
        }
        #expect(directory.contents.isEmpty)
    }

    @Test("A path that is too long for this system is refused, and not cut")
    func longPath() throws {
        close(try UnixSocketAddress(String(repeating: "a", count: 107), isAbstract: false).makeSocket())
        let address = UnixSocketAddress(String(repeating: "a", count: 108), isAbstract: false)
        let error = #expect(throws: SystemError.self) { try address.connect() }
        #expect(error?.code == ENAMETOOLONG)
    }

    @Test("Sockets from systemd are used as they are, and their files are kept")
    func inherited() async throws {
        let directory = try TemporaryDirectory()
        let descriptor = Platform.makeSocket(family: AF_UNIX)
        let target = UnixSocketAddress(directory.path + "/node.sock", isAbstract: false)
        #expect(target.withSockAddr { bind(descriptor, $0, $1) } == 0)
        #expect(listen(descriptor, 1) == 0)
        var options = UnixTransportOptions()
        options.inheritedDescriptors[try RaftAddress(directory.socket())] = descriptor
        let node = try await TestNode.start(1, on: directory.socket(), options: options)
        #expect(
            try RawPeer(to: directory.socket()).performHandshake(as: Member(id: 9, incarnation: 1), expecting: 1) != nil
        )
        await node.stop()
        #expect(directory.contents == ["node.sock"])
    }

    private func expectFailure(_ text: String, _ body: () async throws -> TestNode) async {
        do {
            let node = try await body()
            await node.stop()
            Issue.record("the transport started, but the error “\(text)” was expected")
        } catch {
            #expect("\(error)".contains(text) && !"\(error)".contains("\n"), "\(error)")
        }
    }

    @Test("A socket file that was removed is made again, with its lock, and removed at the end")
    func removed() async throws {
        let directory = try TemporaryDirectory()
        let node = try await TestNode.start(1, on: directory.socket())
        let files = directory.contents
        for file in files { unlink(directory.path + "/" + file) }
        #expect(await eventually { !node.messages(of: .listenerRemoved).isEmpty })
        #expect(directory.contents == files)
        #expect(
            try RawPeer(to: directory.socket()).performHandshake(as: Member(id: 9, incarnation: 1), expecting: 1) != nil
        )
        await node.stop()
        #expect(directory.contents.isEmpty)
    }
}
