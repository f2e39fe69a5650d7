import NIOCore
import RaftCore
import RaftMembership
import RaftTracing

@testable import RaftBackups
@testable import RaftClient

/// One message of each kind, as in the golden files.
enum Samples {
    /// The value of a refusal.
    struct Full: Error, Codable, Equatable {
        var free: Int
    }

    static let cluster = ClusterID(high: 0x0102_0304_0506_0708, low: 0x1112_1314_1516_1718)

    static let membership: Membership = {
        let records = [
            Membership.Record(member: Member(id: 1, incarnation: 0x0A), addresses: ["unix:1"]),
            Membership.Record(member: Member(id: 2, incarnation: 0x0B), addresses: ["unix:2", "tcp:a:1"]),
        ]
        // These records form a valid configuration. An empty one would make the tests fail.
        return (try? Membership(members: records, voters: [1, 2], versions: Versions(machine: 2))) ?? Membership()
    }()

    static let status: RaftStatus = {
        var status = RaftStatus(
            member: Member(id: 1, incarnation: 0x0A), clusterName: "demo", role: .leader, term: 3)
        status.cluster = cluster
        status.leader = LeaderHint(id: 1, clientAddresses: ["unix:c"])
        status.commitIndex = 10
        status.appliedIndex = 9
        status.flushedIndex = 11
        status.lastIndex = 12
        status.snapshotIndex = 5
        status.purgedIndex = 4
        status.membership = membership
        status.membershipID = LogID(term: 2, index: 9)
        status.isMembershipCommitted = true
        status.peers = [RaftStatus.Peer(id: 2, matchIndex: 8, state: "probe")]
        status.peers[0].roundTrip = .microseconds(250)
        status.peers[0].inflightEntries = 2
        status.peers[0].snapshot = RaftStatus.Transfer(index: 5, bytes: 1000, acknowledgedBytes: 400)
        status.pendingProposals = 6
        status.uncommittedBytes = 7
        status.openSessions = 3
        status.lease = .milliseconds(140)
        status.queues = RaftStatus.Queues(inbox: 1, reads: 2, writes: 3, machine: 4)
        status.latencies = RaftStatus.Latencies(
            write: latency(5, total: 50, last: 9, longest: 20), commit: latency(6, total: 66, last: 11, longest: 12),
            read: latency(7, total: 70, last: 8, longest: 13))
        status.isDiskFull = true
        status.halt = RaftStatus.Halt(index: 10, reason: "y")
        status.failure = "x"
        return status
    }()

    private static func latency(_ count: UInt64, total: Int, last: Int, longest: Int) -> RaftStatus.Latency {
        RaftStatus.Latency(
            count: count, total: .nanoseconds(total), last: .nanoseconds(last), longest: .nanoseconds(longest),
            recent: .microseconds(last))
    }

    /// The data of a backup with three chunks. The last one is shorter.
    static let backupBody = (0..<600_000).map { UInt8(truncatingIfNeeded: $0 * 37) }

    static let backup = BackupOffer(
        id: BackupID(node: 1, number: 0x0102),
        snapshot: Snapshot(
            last: LogID(term: 3, index: 12), cluster: cluster,
            configuration: LoggedMembership(id: LogID(term: 2, index: 9), membership: membership),
            size: UInt64(backupBody.count), checksum: BackupFile.checksum(backupBody)),
        clusterName: "demo", machine: "keyvalue")

    static let session = SessionID(index: 0x0102, nonce: 0x1112_1314_1516_1718)

    static let traced = ClientRequest(
        .propose([0xAA, 0xBB]),
        trace: TraceContext(traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"))

    static let requests: [(name: String, request: ClientRequest)] = [
        ("propose", .propose([0xAA, 0xBB])),
        ("propose-traced", traced),
        ("query", .query([0xCC], .stale)), ("query-bounded", .query([0xCC], .stale(atMost: .milliseconds(1500)))),
        ("call", .call(TransferLeadership(node: 3))),
        ("translate", .translate([0x35], .command)),
        ("log-time", .logTime(.stale(atMost: .seconds(1)))),
        ("stream-open", ClientRequest(.openStream([0xCC], .linearizable))),
        ("stream-next", ClientRequest(.nextStreamPart(258))),
        ("stream-progress", ClientRequest(.streamProgress(258))),
        ("stream-progress-all", ClientRequest(.streamProgress(nil))),
        ("stream-close", ClientRequest(.closeStream(258))),
        ("backup-chunk", .backupChunk(of: backup.id, at: 262_144, count: 65_536)),
        ("entries", ClientRequest(.entries(from: 258))),
        ("cancel", ClientRequest(.cancel(258))),
        ("open-session", .openSession),
        (
            "propose-in-session",
            .propose([0xAA, 0xBB], as: SessionCall(session: session, serial: 7, lowestUnanswered: 5))
        ),
        ("close-session", .close(session)),
    ]

    static let responses: [(name: String, response: ClientResponse)] = [
        ("bytes", ClientResponse(.bytes([0xDD, 0xEE]))),
        ("output", ClientResponse(.output([0xFF], 77))),
        (
            "error",
            ClientResponse(
                .error(
                    RaftError(
                        .notLeader, "no", leader: LeaderHint(id: 2, clientAddresses: ["unix:2"]))))
        ),
        ("error-unknown", ClientResponse(.error(RaftError(.unknown, "gone")))),
        ("error-refusal", ClientResponse(.error(RaftError(refusal: CommandRefused(Full(free: 2)))))),
        ("error-session", ClientResponse(.error(RaftError(.sessionExpired, "gone")))),
        ("reply", .reply(NodeID(3))),
        ("time", ClientResponse(.time(3_000_000_000))),
        ("stream-part", ClientResponse(.streamPart(RemoteStreamPart(stream: 258, answer: [1, 2, 3], next: [0xCD])))),
        ("stream-part-cursor", ClientResponse(.streamPart(RemoteStreamPart(stream: 258, answer: nil, next: [])))),
        ("stream-part-last", ClientResponse(.streamPart(RemoteStreamPart(stream: 258, answer: [], next: nil)))),
        ("session-opened", ClientResponse(.session(OpenedSession(id: session, limits: SessionLimits())))),
    ]

    static func bytes(_ body: (inout ByteBuffer) -> Void) -> [UInt8] {
        var buffer = ByteBuffer()
        body(&buffer)
        return Array(buffer.readableBytesView)
    }
}

extension ClientRequest {
    static let status = call(GetStatus())
    static let members = call(GetMembers())
    static let metrics = call(GetMetrics())

    static func change(_ changes: [MembershipChange]) -> ClientRequest { call(ChangeMembership(changes)) }

    static func setTraceLevel(_ level: TraceLevel, of module: String? = nil) -> ClientRequest {
        call(SetTraceLevel(level: level, module: module))
    }
}

extension ClientResponse {
    static func reply(_ value: some Encodable) -> ClientResponse { ClientResponse(.reply(WireJSON.encode(value))) }
}
