import NIOCore
import NIOPosix
import RaftCore
import RaftMembership
import RaftTracing
import TestHelpers
import Testing

@testable import RaftTransportUnix

/// Tests which processes node 1 accepts in the name of node 2.
@Suite("A copy of a member's volume cannot connect in its name (N6)", .timeLimit(.minutes(2)))
struct CopiedVolumeTests {
    /// A process that connects as node 2.
    struct Sender: CustomTestStringConvertible, Sendable {
        var testDescription: String
        var incarnation: Incarnation = 1
        var startCounter: UInt64 = 5
        var nonce: UInt64 = 22
        var directory: UInt64

        var member: Member { Member(id: 2, incarnation: incarnation) }
        var run: ProcessRun { ProcessRun(startCounter: startCounter, nonce: nonce, term: 6, directory: directory) }

        static let original = Sender(testDescription: "the original", startCounter: 4, nonce: 11, directory: 100)
        static let restarted = Sender(testDescription: "the restarted member", nonce: 12, directory: 100)
        static let replaced = Sender(testDescription: "a replaced host", incarnation: 2, nonce: 13, directory: 300)
        static let fileCopies = [
            Sender(testDescription: "a copy of the files", directory: 200),
            Sender(testDescription: "a copy that was restarted often", startCounter: 90, directory: 200),
        ]
        static let copies =
            fileCopies + [
                Sender(testDescription: "a copy with a higher incarnation", incarnation: 2, directory: 200),
                Sender(testDescription: "a clone of the block device", directory: 100),
            ]
    }

    /// Node 1, and the address that it has for node 2.
    struct Bench {
        let directory: TemporaryDirectory
        let one: TestNode

        var address: String { directory.socket("two") }

        /// Starts node 1. It retries a connection only when it has news of the peer, so the test decides when.
        init(verificationTimeout: Duration = .seconds(3600)) async throws {
            var options = UnixTransportOptions.allowingTCP
            options.connections.shortestPause = .seconds(3600)
            options.connections.longestPause = .seconds(3600)
            options.connections.handshakeTimeout = .seconds(3600)
            options.connections.verificationTimeout = verificationTimeout
            let directory = try TemporaryDirectory()
            one = try await TestNode.start(1, on: directory.socket("one"), options: options)
            self.directory = directory
        }

        /// Starts a node 2 that listens, and connects to no other node.
        func start(_ sender: Sender, on address: String? = nil) async throws -> TestNode {
            let two = TestNode(
                2, incarnation: sender.incarnation, listeningOn: [address ?? self.address],
                options: UnixTransportOptions())
            two.recorder.set(processRun: sender.run)
            try await two.transport.start(identity: two.identity(), receiver: two.recorder)
            return two
        }

        /// Starts the original, and waits until node 1 has connected to it.
        func reachOriginal() async throws -> TestNode {
            let two = try await start(.original)
            one.meet([2: address])
            try #require(await one.isConnected(to: two))
            return two
        }

        /// Lets node 1 reach the original, and waits until it has lost the connection again.
        func loseOriginal() async throws {
            try await reachOriginal().stop()
            try #require(await eventually { one.recorder.present.isEmpty })
        }

        /// Gives node 1 the address, and waits until it has failed to connect.
        func missOriginal() async throws {
            one.meet([2: address])
            try #require(await eventually { !one.messages(of: .peerDisconnected).isEmpty })
        }

        /// Connects to node 1, and returns the connection if it is accepted.
        func connect(_ sender: Sender) throws -> RawPeer? {
            let peer = try RawPeer(to: directory.socket("one"))
            let hello = try peer.performHandshake(as: sender.member, expecting: 1, processRun: sender.run)
            return hello == nil ? nil : peer
        }
    }

    @Test("A copy is rejected, and the connection to the original stays", arguments: Sender.copies)
    func whileConnected(copy: Sender) async throws {
        let directory = try TemporaryDirectory()
        var options = UnixTransportOptions()
        // No connection is too recent to be checked.
        options.connections.longestPause = .zero
        let one = try await TestNode.start(1, on: directory.socket("one"), options: options)
        let two = TestNode(2, listeningOn: [directory.socket("two")], options: UnixTransportOptions())
        two.recorder.set(processRun: Sender.original.run)
        try await two.transport.start(identity: two.identity(), receiver: two.recorder)
        one.meet([2: directory.socket("two")])
        try #require(await one.isConnected(to: two))
        for _ in 0..<3 {
            let peer = try RawPeer(to: directory.socket("one"))
            #expect(try peer.performHandshake(as: copy.member, expecting: 1, processRun: copy.run) == nil)
        }
        try await one.send([Samples.heartbeat(from: one.member, to: two.member)])
        #expect(await eventually { two.recorder.envelopes.count == 1 })
        #expect(one.recorder.disconnected.isEmpty)
        #expect(one.recorder.dialled.count == 1)
        await one.stop()
        await two.stop()
    }

    @Test("A copy is rejected while the connection to the original is down", arguments: Sender.copies)
    func whileDisconnected(copy: Sender) async throws {
        let bench = try await Bench()
        try await bench.loseOriginal()
        let two = try await bench.start(.original)
        #expect(try bench.connect(copy) == nil)
        #expect(bench.one.messages(of: .peerRejected).contains { $0.contains("from a different process") })
        await bench.one.stop()
        await two.stop()
    }

    @Test("A copy is rejected if it connects before the original was ever reached", arguments: Sender.copies)
    func beforeFirstConnection(copy: Sender) async throws {
        let bench = try await Bench()
        try await bench.missOriginal()
        let two = try await bench.start(.original)
        #expect(try bench.connect(copy) == nil)
        #expect(await bench.one.isConnected(to: two))
        await bench.one.stop()
        await two.stop()
    }

    @Test("A copy is rejected if the original is connected, but cannot be probed", arguments: Sender.copies)
    func whileProbesFail(copy: Sender) async throws {
        let bench = try await Bench()
        try await bench.loseOriginal()
        let original = try #require(try bench.connect(.original))
        #expect(try bench.connect(copy) == nil)
        let heartbeat = Samples.heartbeat(from: Sender.original.member, to: bench.one.member)
        sendRaw([heartbeat], by: original)
        #expect(await eventually { bench.one.recorder.envelopes == [heartbeat] })
        await bench.one.stop()
    }

    @Test("A copy of the files is rejected while the original is down", arguments: Sender.fileCopies)
    func whileOriginalIsDown(copy: Sender) async throws {
        let bench = try await Bench()
        try await bench.loseOriginal()
        // A process that is accepted without proof does not change which directory is the original.
        try #require(try bench.connect(.replaced)).hangUp()
        #expect(try bench.connect(copy) == nil)
        #expect(bench.one.messages(of: .peerRejected).contains { $0.contains("had a different data directory") })
        await bench.one.stop()
    }

    @Test("A node that has restarted still rejects a copy while the original is down", arguments: Sender.fileCopies)
    func afterOwnRestart(copy: Sender) async throws {
        let bench = try await Bench()
        bench.one.recorder.remember(Sender.original.run, of: Sender.original.member)
        try await bench.missOriginal()
        #expect(try bench.connect(copy) == nil)
        #expect(try bench.connect(.restarted) != nil)
        await bench.one.stop()
    }

    @Test("A copy at an alternative address does not displace the original at the recorded one")
    func alternative() async throws {
        let bench = try await Bench()
        let sender = Sender.fileCopies[0]
        let two = try await bench.start(.original)
        let copy = try await bench.start(sender, on: bench.directory.socket("copy"))
        let peer = Peer(id: 2, addresses: [bench.address], alternatives: [bench.directory.socket("copy")])
        bench.one.transport.updatePeers([peer])
        try #require(await bench.one.isConnected(to: two))
        #expect(try bench.connect(sender) == nil)
        #expect(bench.one.recorder.disconnected.isEmpty)
        for node in [bench.one, two, copy] { await node.stop() }
    }

    @Test(
        "A new process at the member's address is accepted at its first attempt, and can send large messages",
        arguments: [Sender.restarted, .replaced] + Sender.fileCopies)
    func atOwnAddress(sender: Sender) async throws {
        let bench = try await Bench()
        try await bench.loseOriginal()
        let two = try await bench.start(sender)
        let peer = try #require(try bench.connect(sender))
        sendRaw([Samples.entries(from: sender.member, to: bench.one.member, sequence: 1, size: 100_000)], by: peer)
        #expect(await eventually { bench.one.recorder.envelopes.count == 1 })
        #expect(await eventually { bench.one.recorder.reached[sender.member] == sender.run })
        await bench.one.stop()
        await two.stop()
    }

    @Test(
        "A member that has moved or was replaced is accepted, also if a process hangs at its former address (M8)",
        arguments: [Sender.restarted, .replaced], [false, true])
    func moved(sender: Sender, hangs: Bool) async throws {
        let bench = try await Bench(verificationTimeout: hangs ? .milliseconds(10) : .seconds(3600))
        try await bench.loseOriginal()
        // It accepts connections, and never answers.
        let silent = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .bind(host: "127.0.0.1", port: 0).get()
        let port = try #require(silent.localAddress?.port)
        if hangs { try await bench.one.onLoop { $0.updatePeers([Peer(id: 2, addresses: ["tcp:127.0.0.1:\(port)"])]) } }
        #expect(try bench.connect(sender) != nil)
        await bench.one.stop()
        try await silent.close()
    }

    @Test("A member that is reachable in one direction only is accepted, also after a restart")
    func oneDirection() async throws {
        let bench = try await Bench()
        try await bench.missOriginal()
        #expect(try bench.connect(.original) != nil)
        #expect(try bench.connect(.restarted) != nil)
        await bench.one.stop()
    }
}
