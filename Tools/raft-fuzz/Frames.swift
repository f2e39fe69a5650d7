import NIOCore
import RaftMembership
import RaftTracing

@testable import RaftClient
@testable import RaftCore
@testable import RaftTransportUnix

/// The frames that a member receives from another one.
struct MemberFrames: FuzzTarget {
    func samples() throws -> [[UInt8]] {
        let snapshot = try Snapshot.sample()
        let configuration = ConfigurationPayload(
            cluster: snapshot.cluster, membership: snapshot.configuration.membership)
        let call = SessionCall(session: SessionID(index: 1, nonce: 1), serial: 1, lowestUnanswered: 1)
        let keyed = KeyedCall(try IdempotencyKey("a"), RaftOptions())
        let entries: [(EntryKind, EntryExtensions, [UInt8])] = [
            (.configuration, EntryExtensions(), MembershipCodec.encode(configuration)),
            (.session, EntryExtensions(leaderTime: 1), ControlCommand.open(nonce: 1, SessionLimits()).encode()),
            (.command, EntryExtensions(call: call, keyed: keyed), [1]),
        ]
        var messages: [Message] = [
            .installSnapshot(InstallSnapshot(term: 1, attempt: 1, snapshot: snapshot, offset: 0, bytes: [1])),
            .report(WireJSON.encode(try MemberReport.sample())),
        ]
        for (kind, extensions, payload) in entries {
            var builder = EntryBatchBuilder(firstIndex: 2)
            builder.append(kind, term: 1, extensions: extensions.encode(), payload: payload)
            let append = AppendEntries(
                term: 1, attempt: 1, sequence: 1, previous: snapshot.last, leaderCommit: 1, entries: builder.finish())
            messages.append(.appendEntries(append))
        }
        let member = Member(id: 1, incarnation: 1)
        return messages.map { PeerFrames.envelope(Envelope(from: member, to: member, message: $0)) }
    }

    func mutate(_ input: [UInt8]) -> [UInt8] {
        Repair.mutate(input) { frame in
            if frame[8] & 0xFF == FrameKind.envelope.rawValue {
                // The offsets are those of `MessageCodec`.
                let kind = frame[45] & 0xFF
                let message = frame.part(from: kind & 0x80 == 0 ? 46 : 71)
                switch kind & 0x7F {
                case 3: message.part(from: 48).repairEntries()
                case 12: message.part(from: 24, count: message[20]).setChecksum(at: 4)
                case 18: message.part(from: 36 + 4 * message[28]).repairEntries()
                case 19: message.setLength(message.count - 4, at: 0)
                default: break
                }
            }
            frame.repairFrame()
        }
    }

    func decode(_ input: [UInt8]) throws {
        var decoder = FrameDecoder(maximumLength: FrameLayout.maximumLength)
        for read in input.asTwoReads {
            decoder.append(read)
            while try decoder.next(decode) != nil {}
        }
    }

    private func decode(_ kind: FrameKind, _ body: UnsafeRawBufferPointer) throws {
        switch kind {
        case .hello, .relay:
            let hello = try Hello.decode(body)
            precondition(hello.encode().withUnsafeBytes { try? Hello.decode($0) } == hello)
        case .rejection: _ = try HandshakeRejection.decode(body).description
        case .envelope: try use(MessageCodec.decode(body))
        default: throw FrameError.unexpected(kind)
        }
    }

    private func use(_ envelope: Envelope) throws {
        let frame = PeerFrames.envelope(envelope)
        precondition(PeerFrames.content(of: frame) != nil, "a decoded envelope must be valid when it is encoded again")
        if case .report(let bytes) = envelope.message {
            let report = try WireJSON.decode(MemberReport.self, from: bytes)
            _ = WireJSON.encode(report)
            _ = JSON.status(Diagnosis(ClusterView(own: report, others: [])))
        }
        guard let entries = envelope.message.entries else { return }
        for position in 0..<entries.count {
            let kind = entries.kind(at: position)
            try entries.withUnsafeBytes(ofEntryAt: position) { try EntryBatch.checkMeaning(kind, of: $0) }
            guard kind == .configuration else { continue }
            let configuration = try entries.withPayload(at: position) { try MembershipCodec.decodeStored($0) }
            let bytes = MembershipCodec.encode(configuration)
            precondition(bytes.withUnsafeBytes { try? MembershipCodec.decode($0) } == configuration)
        }
    }
}

/// The frames between a client and a node, in both directions.
struct ClientFrames: FuzzTarget {
    private static let calls: [any OperatorCall] = [
        GetStatus(), GetMembers(), GetMetrics(), GetClusterView(target: .leaderIfKnown), RequestDigests(isRetest: true),
        KeepState(node: 3), ClearDivergence(), Bootstrap([1: "unix:1"]), TransferLeadership(node: 3),
        TakeSnapshot(compacts: true), BeginBackup(isStale: true), SwitchLibrary(library: "a"), SkipEntry(2),
        ReportArchive(cluster: ClusterID(high: 1, low: 2), stored: 4, restorable: 3, failure: "a"),
        SetTraceLevel(level: .debug, module: "a"), ReadRecording(first: 258),
        ChangeMembership(
            [
                .add(4, addresses: ["unix:4"], as: .learner), .promote(5), .remove(7), .setVoters([1, 2]),
                .raiseVersion,
            ],
            expected: LogID(term: 2, index: 9)),
    ]

    func samples() -> [[UInt8]] {
        Self.calls.map { call in
            var buffer = ByteBuffer()
            ClientFrameEncoder.append(ClientRequest.call(call), id: 1, to: &buffer)
            return Array(buffer.readableBytesView)
        }
    }

    func mutate(_ input: [UInt8]) -> [UInt8] { Repair.mutate(input) { $0.repairFrame() } }

    func decode(_ input: [UInt8]) throws {
        var client = ClientFrameDecoder()
        client.append(ByteBuffer(bytes: input))
        _ = (client.foreignProtocol, try? client.nextFromServer())
        var node = ClientFrameDecoder()
        for read in input.asTwoReads {
            node.append(read)
            while let message = try node.nextFromClient() {
                if case .request(_, let request) = message { try use(request) }
            }
            node.freeDecodedBytes()
        }
    }

    private func use(_ request: ClientRequest) throws {
        // A member encodes a request again to relay it.
        var buffer = ByteBuffer()
        ClientFrameEncoder.append(request, id: 1, to: &buffer)
        var leader = ClientFrameDecoder()
        leader.append(buffer)
        precondition((try? leader.nextFromClient()) == .request(1, request))

        func decode<Call: OperatorCall>(_ encoded: EncodedCall, like _: Call) throws {
            if encoded.name == Call.name { _ = WireJSON.encode(try encoded.decode(as: Call.self)) }
        }
        guard case .call(let encoded) = request.kind else { return }
        for call in Self.calls { try decode(encoded, like: call) }
    }
}

extension [UInt8] {
    /// The bytes as a socket may deliver them, so that a decoder has to hold an incomplete frame.
    fileprivate var asTwoReads: [ByteBuffer] {
        [ByteBuffer(bytes: self[..<(count / 2)]), ByteBuffer(bytes: self[(count / 2)...])]
    }
}

extension Snapshot {
    fileprivate static func sample() throws -> Snapshot {
        let records = [1, 2].map { (id: NodeID) in
            Membership.Record(member: Member(id: id, incarnation: 1), addresses: ["unix:\(id)"])
        }
        let id = LogID(term: 1, index: 1)
        var membership = try Membership(members: records, voters: [1, 2], versions: Versions(machine: 1))
        membership.audit.record(StateAudit.Verdict(on: 2, foundAt: 1))
        membership.audit.skips.decided = [1]
        return Snapshot(
            last: id, cluster: ClusterID(high: 1, low: 2),
            configuration: LoggedMembership(id: id, membership: membership), size: 1, checksum: 0)
    }
}

extension MemberReport {
    fileprivate static func sample() throws -> MemberReport {
        var status = RaftStatus(member: Member(id: 1, incarnation: 1), clusterName: "demo", role: .leader, term: 3)
        status.membership = try Snapshot.sample().configuration.membership
        status.peers = [RaftStatus.Peer(id: 2, matchIndex: 8, state: "probe")]
        status.halt = RaftStatus.Halt(index: 10, reason: "a")
        var report = MemberReport(status, state: .ready)
        report.lost = [2: .seconds(4)]
        report.digests = [IndexedDigest(index: 7, digest: .value(hash: 8))]
        return report
    }
}
