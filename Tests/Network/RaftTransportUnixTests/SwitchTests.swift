#if TestBuild
import Glibc
import NIOCore
import RaftCore
import RaftMembership
import RaftProof
import RaftTesting
import TestHelpers
import Testing

@testable import RaftTransportUnix

/// Tests that each intentional fault of this transport is detected.
@Suite("Switches of the transport on sockets")
struct SwitchTests {
    static let properties: [(Mutation, ConformanceProperty)] = [
        (.acceptOtherName, .clusterName), (.acceptOtherCluster, .clusterIdentity), (.believeSender, .sender),
        (.deliverToFormerIncarnation, .addressee), (.carryAllWithoutCluster, .formationOnly),
        (.ignoreRejections, .rejectedHandshakes), (.keepForOfflinePeers, .offlinePeers),
    ]

    @Test(
        "The conformance suite detects each rule that is broken on purpose (M7, M9, M10, N1, N4)",
        .enabled(if: Mutation.hasSwitches), arguments: properties)
    func property(rule: Mutation, property: ConformanceProperty) async throws {
        var options = TransportConformanceOptions()
        options.queueBytes = 4 << 20
        // The suite waits this long for a broken transport.
        options.timeout = .seconds(3)
        let suite = ConformanceTests.suite(.unix, options: options)
        let report = await rule.during { await suite.check(only: [property.name]) }
        #expect(report.failures.count == 1, "\(rule) (\(rule.rule)) is not found")
    }

    typealias Check = @Sendable () async throws -> Bool

    static let rules: [(Mutation, Check)] = [
        (.deliverBeforeHandshake, handshakeComesFirst), (.skipFrameChecksum, corruptionIsFound),
        (.unboundedFrames, framesAreBounded), (.unboundedQueue, queuesAreBounded),
        (.redialWithoutPause, pausesGrow),
    ]

    @Test("Each rule holds, unless it is broken on purpose (N1, N2, N4, P5)", arguments: rules.indices)
    func caught(at position: Int) async throws {
        let (rule, holds) = Self.rules[position]
        #expect(try await holds())
        guard Mutation.hasSwitches else { return }
        #expect(try await !rule.during(holds), "\(rule) is not found")
    }

    @Test(
        "A process of another user is rejected, unless that rule is broken on purpose (N3)",
        .enabled(if: geteuid() == 0, "only root can change its user"))
    func otherUsers() async throws {
        #expect(try await Self.othersAreTurnedAway())
        guard Mutation.hasSwitches else { return }
        #expect(try await !Mutation.admitAnyUser.during(Self.othersAreTurnedAway))
    }

    @Test("Each mutation of the transport is in the catalogue")
    func complete() {
        let here: [Mutation] = Self.properties.map(\.0) + Self.rules.map(\.0) + [.admitAnyUser]
        #expect(
            here.allSatisfy { MutationCatalogue.modules[$0] != nil && !MutationCatalogue.simulated.contains($0) })
    }

    /// N1: messages before the handshake have no effect.
    static func handshakeComesFirst() async throws -> Bool {
        let directory = try TemporaryDirectory()
        let one = try await TestNode.start(1, on: directory.socket("one"))
        let member = Member(id: 9, incarnation: 4)
        let nonMember = try RawPeer(to: directory.socket("one"))
        sendRaw([Samples.heartbeat(from: member, to: one.member, round: 1)], by: nonMember)
        // The connection ends, or the handshake is answered. In both cases the first message was processed.
        _ = try? nonMember.performHandshake(as: member, expecting: 1)
        let honest = try RawPeer(to: directory.socket("one"))
        _ = try honest.performHandshake(as: member, expecting: 1)
        let good = Samples.heartbeat(from: member, to: one.member, round: 2)
        sendRaw([good], by: honest)
        let isHeard = await eventually { one.recorder.envelopes.contains(good) }
        let heard = one.recorder.envelopes
        await one.stop()
        return isHeard && heard == [good]
    }

    /// N3: the kernel reports the user of the other process.
    static func othersAreTurnedAway() async throws -> Bool {
        // An abstract socket has no file mode that could reject other users.
        let address = "unix:@raft-test-\(getpid())-\(UInt64.random(in: 0 ... .max))"
        let one = try await TestNode.start(1, on: address)
        let peer = try asUser(65534) { try RawPeer(to: address) }
        let answer = try? peer.performHandshake(as: Member(id: 9, incarnation: 4), expecting: 1)
        let own = try RawPeer(to: address)
        let reply = try own.performHandshake(as: Member(id: 8, incarnation: 4), expecting: 1)
        await one.stop()
        return answer == nil && reply != nil
    }

    /// N2: a change of any bit of a frame is detected.
    static func corruptionIsFound() throws -> Bool {
        let frame = HostileBytesTests.frame(.envelope, Array(repeating: 0x5A, count: 40))
        for bit in 32..<8 * frame.count {
            var spoiled = frame
            spoiled[bit / 8] ^= 1 << UInt8(bit % 8)
            var decoder = FrameDecoder(maximumLength: 4096)
            decoder.append(ByteBuffer(bytes: spoiled))
            if (try? decoder.next { _, body in body.count }) != nil { return false }
        }
        return true
    }

    /// N2: the length is checked before memory is allocated.
    static func framesAreBounded() throws -> Bool {
        var decoder = FrameDecoder(maximumLength: 4096)
        decoder.append(ByteBuffer(bytes: [0, 0, 0, 0x40] as [UInt8]))
        do {
            _ = try decoder.next { _, _ in () }
            return false
        } catch is FrameError {
            return true
        }
    }

    /// N4: a peer that stops reading does not fill the memory.
    static func queuesAreBounded() throws -> Bool {
        let one = Member(id: 1, incarnation: 1)
        var queue = OutboundQueue(urgentBytes: 100_000, bulkBytes: 1_000_000)
        for number in 1...1000 as ClosedRange<UInt64> {
            _ = queue.append(Samples.entries(from: one, to: one, sequence: number, size: 10_000))
            _ = queue.append(Samples.heartbeat(from: one, to: one, round: number))
        }
        return queue.bytes <= 1_100_000 && queue.count > 90
    }

    /// P5: the backoff between attempts to reach an offline peer grows.
    static func pausesGrow() throws -> Bool {
        var backoff = Backoff(shortest: 20, longest: 1000)
        let pauses = (0..<20).map { backoff.next(random: $0) }
        return pauses.allSatisfy { $0 > 0 } && (pauses.last ?? 0) >= 500
    }
}
#endif
