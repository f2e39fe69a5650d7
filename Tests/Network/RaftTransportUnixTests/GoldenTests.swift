import NIOCore
import RaftMembership
import RaftTracing
import TestHelpers
import Testing

@testable import RaftCore
@testable import RaftTransportUnix

/// Compares the encoding with golden files. They have the bytes that `WireFormat.md` specifies.
@Suite("Frames have the documented bytes")
struct GoldenTests {
    /// Checks an encoding against its golden file.
    static func expect(_ name: String, _ bytes: [UInt8]) throws {
        try HexFile("Tests/Network/RaftTransportUnixTests/Golden/\(name).hex").expect(bytes)
    }

    static let from = Member(id: 1, incarnation: 0x0123_4567_89AB_CDEF)
    static let to = Member(id: 2, incarnation: 0xFEDC_BA98_7654_3210)

    static let versions = Versions(machine: 9, features: 8)

    static let asked = Instant(nanoseconds: 0x0102_0304_0506_0708)

    struct Sample: CustomTestStringConvertible, Sendable {
        var testDescription: String
        var message: Message
    }

    static let samples: [Sample] = [
        Sample(
            testDescription: "vote-request",
            message: .voteRequest(
                VoteRequest(term: 11, round: 12, isPreVote: false, last: LogID(term: 13, index: 14)))),
        Sample(
            testDescription: "pre-vote-request",
            message: .voteRequest(VoteRequest(term: 11, round: 12, isPreVote: true, last: LogID(term: 13, index: 14)))),
        Sample(
            testDescription: "vote-reply",
            message: .voteReply(VoteReply(term: 11, askedTerm: 15, round: 12, isPreVote: true, isGranted: false))),
        Sample(testDescription: "append-entries", message: .appendEntries(appendEntries(entries))),
        Sample(testDescription: "append-entries-empty", message: .appendEntries(appendEntries(.empty))),
        Sample(
            testDescription: "append-reply-matched",
            message: .appendReply(
                AppendReply(
                    term: 11, attempt: 16, sequence: 17, outcome: .matched(16), promise: 150_000_000))),
        Sample(
            testDescription: "append-reply-conflict",
            message: .appendReply(
                AppendReply(term: 11, attempt: 16, sequence: 17, outcome: .conflict(hint: LogID(term: 9, index: 10))))),
        Sample(
            testDescription: "append-reply-disk-full",
            message: .appendReply(
                AppendReply(
                    term: 11, attempt: 16, sequence: 17, outcome: .matched(16), promise: 150_000_000,
                    isDiskFull: true))),
        Sample(
            testDescription: "heartbeat",
            message: .heartbeat(
                Heartbeat(term: 11, attempt: 16, previous: LogID(term: 13, index: 14), leaderCommit: 10, round: 19))),
        Sample(
            testDescription: "heartbeat-reply",
            message: .heartbeatReply(
                HeartbeatReply(
                    term: 11, attempt: 16, round: 19, hasMatch: true, accepted: 14, matched: 13,
                    promise: 150_000_000))),
        Sample(
            testDescription: "heartbeat-reply-disk-full",
            message: .heartbeatReply(
                HeartbeatReply(
                    term: 11, attempt: 16, round: 19, hasMatch: true, accepted: 14, matched: 13, promise: 150_000_000,
                    faults: .fullDisk))),
        Sample(
            testDescription: "read-index",
            message: .readIndex(ReadIndex(term: 11, start: 6, number: 21, asked: asked))),
        Sample(
            testDescription: "read-index-reply",
            message: .readIndexReply(ReadIndexReply(term: 11, start: 6, number: 21, asked: asked, index: 14))),
        Sample(
            testDescription: "read-index-reply-no-leader",
            message: .readIndexReply(ReadIndexReply(term: 11, start: 6, number: 21, asked: asked, index: nil))),
        Sample(testDescription: "formation-query", message: .formationQuery(FormationQuery(nonce: 20))),
        Sample(
            testDescription: "formation-answer-pristine",
            message: .formationAnswer(FormationAnswer(nonce: 20, cluster: nil))),
        Sample(
            testDescription: "formation-answer",
            message: .formationAnswer(FormationAnswer(nonce: 20, cluster: .sample, versions: versions))),
        Sample(testDescription: "adopt", message: .adopt(Adopt(cluster: .sample))),
        Sample(
            testDescription: "outdated-incarnation",
            message: .outdatedIncarnation(OutdatedIncarnation(highest: 0x0000_0003_0A0B_0C0D, answers: 20))),
        Sample(testDescription: "forwarded-commands", message: .forwardedCommands(forwarded)),
    ]

    static var forwarded: ForwardedCommands {
        let run = MemberRun(member: Member(id: 1, incarnation: 0x0123_4567_89AB_CDEF), start: 6)
        var message = ForwardedCommands([Array("hello".utf8)], from: run, serial: 22)
        message.after = 21
        return message
    }

    static func appendEntries(_ entries: EntryBatch) -> AppendEntries {
        AppendEntries(
            term: 11, attempt: 16, sequence: 17, previous: LogID(term: 13, index: 14), leaderCommit: 18,
            entries: entries
        )
    }

    static var entries: EntryBatch {
        var builder = EntryBatchBuilder(firstIndex: 15)
        builder.append(.noOp, term: 11, payload: [])
        builder.append(.command, term: 11, payload: Array("hello".utf8))
        return builder.finish()
    }

    @Test("Envelopes", arguments: samples)
    func envelopes(sample: Sample) throws {
        let envelope = Envelope(from: Self.from, to: Self.to, message: sample.message)
        var buffer = ByteBuffer()
        FrameEncoder.append(envelope, to: &buffer)
        let golden = Array(buffer.readableBytesView)
        try Self.expect(sample.testDescription, golden)
        #expect(FrameEncoder.estimatedSize(of: envelope) >= golden.count)
        let (kind, decoded) = try Self.onlyFrame(in: golden) { try MessageCodec.decode($0) }
        #expect(kind == .envelope)
        #expect(decoded == envelope)
    }

    @Test("An envelope of another Raft group is rejected")
    func otherGroup() throws {
        var bytes = MessageCodec.encode(Envelope(from: Self.from, to: Self.to, message: Self.samples[0].message)).0
        bytes[0] = 2
        #expect(throws: WireError.outOfBounds(0)) { try bytes.withUnsafeBytes { try MessageCodec.decode($0) } }
    }

    @Test("A frame has the bytes of the encoded envelope, with and without a trace", arguments: samples)
    func sameBytes(sample: Sample) throws {
        let trace = try #require(TraceContext(traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"))
        for trace in [nil, trace] {
            let envelope = Envelope(from: Self.from, to: Self.to, message: sample.message, trace: trace)
            let (head, entries) = MessageCodec.encode(envelope)
            var expected = ByteBuffer()
            FrameEncoder.append(.envelope, head + entries.withUnsafeBytes { [UInt8]($0) }, to: &expected)
            // The second message follows the first, as in a buffer with several waiting messages.
            var buffer = ByteBuffer()
            FrameEncoder.append(envelope, to: &buffer)
            FrameEncoder.append(envelope, to: &buffer)
            #expect(buffer.readSlice(length: expected.readableBytes) == expected)
            #expect(buffer == expected)
        }
    }

    @Test("A frame with a snapshot is never larger than estimated, even with a large configuration")
    func largeSnapshot() throws {
        let records = (1...40).map { id in
            Membership.Record(
                member: Member(id: NodeID(id), incarnation: Incarnation(1)),
                addresses: [String(repeating: "x", count: 1000)])
        }
        let membership = try Membership(members: records, voters: [1])
        let position = LogID(term: 2, index: 9)
        let snapshot = Snapshot(
            last: position, cluster: ClusterID(high: 1, low: 2),
            configuration: LoggedMembership(id: position, membership: membership), size: 1 << 20)
        let message = InstallSnapshot(
            term: 2, attempt: 1, snapshot: snapshot, offset: 0, bytes: [UInt8](repeating: 1, count: 100_000))
        let envelope = Envelope(from: Self.from, to: Self.to, message: .installSnapshot(message))
        var buffer = ByteBuffer()
        FrameEncoder.append(envelope, to: &buffer)
        #expect(FrameEncoder.estimatedSize(of: envelope) >= buffer.readableBytes)
        var decoder = FrameDecoder(maximumLength: FrameLayout.maximumLength)
        decoder.append(buffer)
        #expect(try decoder.next { try MessageCodec.decode($1) } == envelope)
    }

    @Test("Hellos", arguments: ["hello", "hello-without-cluster"])
    func hello(name: String) throws {
        let hello = Hello(
            identity: NodeIdentity(
                clusterName: "demo", cluster: name == "hello" ? .sample : nil, member: Self.from,
                clientAddresses: ["unix:/run/raftd/1.client.sock", "tcp:[::1]:7201"]),
            expected: 2,
            processRun: ProcessRun(startCounter: 6, nonce: 0x0F1E_2D3C_4B5A_6978, term: 11, versions: Self.versions))
        var buffer = ByteBuffer()
        FrameEncoder.append(hello, to: &buffer)
        let golden = Array(buffer.readableBytesView)
        try Self.expect(name, golden)
        let (kind, decoded) = try Self.onlyFrame(in: golden) { try Hello.decode($0) }
        #expect(kind == .hello)
        #expect(decoded == hello)
    }

    @Test(
        "The end of the log takes only the six bytes of a hello that 0.1.0 ignores (M10)",
        arguments: [
            (0, [0, 0, 0, 0, 0, 0x80]), (0x0102_0304_0506, [6, 5, 4, 3, 2, 0x81]), (1 << 47, [1, 0, 1, 0, 0, 0]),
        ] as [(UInt64, [UInt8])])
    func logEnd(index: UInt64, field: [UInt8]) throws {
        var hello = Hello(identity: NodeIdentity(clusterName: "demo", cluster: .sample, member: Self.from), expected: 2)
        let unknown = hello.encode()
        hello.processRun.logEnd = LogIndex(index)
        #expect(hello.encode() == unknown.dropLast(7) + field + [0])
        let decoded = try hello.encode().withUnsafeBytes(Hello.decode)
        #expect(decoded.processRun.logEnd == (index < 1 << 47 ? LogIndex(index) : nil))
    }

    @Test("Rejections")
    func rejection() throws {
        let rejection = HandshakeRejection(.clusterName, "it belongs to the cluster “a”, this node to “b”", node: 2)
        var buffer = ByteBuffer()
        FrameEncoder.append(rejection, to: &buffer)
        let golden = Array(buffer.readableBytesView)
        try Self.expect("rejection", golden)
        let (kind, decoded) = try Self.onlyFrame(in: golden) { try HandshakeRejection.decode($0) }
        #expect(kind == .rejection)
        #expect(decoded == rejection)
    }

    @Test("The request to connect again")
    func reconnect() throws {
        var buffer = ByteBuffer()
        FrameEncoder.append(.reconnect, [], to: &buffer)
        try Self.expect("reconnect", Array(buffer.readableBytesView))
    }

    static func onlyFrame<Result>(
        in bytes: [UInt8], _ decode: (UnsafeRawBufferPointer) throws -> Result
    ) throws -> (FrameKind, Result) {
        var decoder = FrameDecoder(maximumLength: 4096)
        decoder.append(ByteBuffer(bytes: bytes))
        let frame = try decoder.next { ($0, try decode($1)) }
        #expect(try decoder.next { kind, _ in kind } == nil)
        return try #require(frame)
    }
}
