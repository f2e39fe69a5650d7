@testable import RaftCore
import RaftMembership
import RaftTracing

/// One message of each kind, with a different value in every field.
enum Samples {
    static let from = Member(id: 1, incarnation: 0x0A)
    static let to = Member(id: 2, incarnation: 0x0B)
    static let cluster = ClusterID(high: 0x0102_0304_0506_0708, low: 0x090A_0B0C_0D0E_0F10)

    static let entries: EntryBatch = {
        var builder = EntryBatchBuilder(firstIndex: 5)
        builder.append(.noOp, term: 3, payload: [])
        builder.append(.command, term: 3, payload: [0xAA, 0xBB])
        return builder.finish()
    }()

    static let messages: [Message] = [
        .voteRequest(VoteRequest(term: 3, round: 4, isPreVote: true, last: LogID(term: 2, index: 9))),
        .voteRequest(
            VoteRequest(
                term: 3, round: 4, isPreVote: false, last: LogID(term: 2, index: 9), transferredFrom: 2)),
        .voteReply(VoteReply(term: 3, askedTerm: 4, round: 5, isPreVote: false, isGranted: true)),
        .appendEntries(
            AppendEntries(
                term: 3, attempt: 6, sequence: 7, previous: LogID(term: 2, index: 4), leaderCommit: 1,
                entries: entries)),
        .appendEntries(
            AppendEntries(
                term: 3, attempt: 6, sequence: 7, previous: LogID(term: 2, index: 4), leaderCommit: 1,
                entries: .empty)),
        .appendReply(AppendReply(term: 3, attempt: 6, sequence: 7, outcome: .matched(8), promise: 0x33)),
        .appendReply(AppendReply(term: 3, attempt: 6, sequence: 7, outcome: .conflict(hint: LogID(term: 2, index: 4)))),
        .heartbeat(Heartbeat(term: 3, attempt: 6, previous: LogID(term: 2, index: 4), leaderCommit: 1, round: 9)),
        .heartbeatReply(
            HeartbeatReply(term: 3, attempt: 6, round: 9, hasMatch: true, accepted: 5, matched: 4, promise: 0x44)),
        .formationQuery(FormationQuery(nonce: 0x1122)),
        .formationAnswer(FormationAnswer(nonce: 0x1122, cluster: nil)),
        .formationAnswer(FormationAnswer(nonce: 0x1122, cluster: cluster, versions: Versions(machine: 9, features: 6))),
        .adopt(Adopt(cluster: cluster)),
        .timeoutNow(TimeoutNow(term: 3, last: LogID(term: 2, index: 9), isChosen: true)),
        .removed(Removed(configuration: LogID(term: 2, index: 9), answers: 0x77)),
        .readIndex(ReadIndex(term: 3, start: 2, number: 7, asked: Instant(nanoseconds: 0x55))),
        .readIndexReply(ReadIndexReply(term: 3, start: 2, number: 7, asked: Instant(nanoseconds: 0x55), index: 9)),
        .readIndexReply(ReadIndexReply(term: 3, start: 2, number: 7, asked: Instant(nanoseconds: 0x55), index: nil)),
        .appendReply(
            AppendReply(
                term: 3, attempt: 6, sequence: 7, outcome: .conflict(hint: LogID(term: 2, index: 4)),
                isDiskFull: true)),
        .heartbeatReply(
            HeartbeatReply(
                term: 3, attempt: 6, round: 9, hasMatch: true, accepted: 5, matched: 4, promise: 0x44,
                faults: .fullDisk)),
        .outdatedIncarnation(OutdatedIncarnation(highest: 0x0000_0003_0000_0066, answers: 7, acknowledged: 9)),
        .heartbeatReply(
            HeartbeatReply(
                term: 3, attempt: 6, round: 9, hasMatch: true, accepted: 5, matched: 4, promise: 0x44, faults: .halted,
                fitness: Fitness(writeMicroseconds: 0x0102, priority: 7, isStopping: true, isDelayed: true))),
        .forwardedCommands(forwarded),
        .report([0xAA, 0xBB]),
        .formationAnswer(
            FormationAnswer(nonce: 0x1122, isListening: true, survivor: Namesake(member: to, cluster: cluster))),
        .advertisement(Advertisement(node: 1, directory: 5, addresses: ["a", "bc"])),
        .heartbeat(
            Heartbeat(
                term: 3, attempt: 6, previous: LogID(term: 2, index: 4), leaderCommit: 1, round: 9,
                obstacle: .diskFull)),
        .commandsRejected(CommandsRejected(term: 3, start: 2, after: 8, through: 9, code: .overloaded, reason: "ab")),
        .standing(standing),
    ]

    static let standing: StandingReport = {
        var assessment = Assessment()
        assessment.isWritable = true
        assessment.canLose = 1
        assessment.canLoseZone = true
        assessment.standings = [Standing(of: 1, stores: true, reaches: [2], zone: "a")]
        return StandingReport(
            sent: StandingReport.Stamp(start: 2, time: Instant(nanoseconds: 0x55)),
            echo: StandingReport.Stamp(start: 3, time: Instant(nanoseconds: 0x44)), echoDelay: 7,
            standing: assessment.standings[0],
            leading: StandingReport.Leading(term: 3, lastIndex: 9, commitIndex: 8, assessment: assessment))
    }()

    static let forwarded: ForwardedCommands = {
        var message = ForwardedCommands([[0xAA, 0xBB]], from: MemberRun(member: from, start: 2), serial: 9)
        message.executable = 5
        message.diskBytes = [6]
        message.after = 8
        message.rejectedThrough = 7
        return message
    }()

    static func envelope(_ message: Message) -> Envelope {
        Envelope(from: from, to: to, message: message)
    }

    static func encode(_ message: Message) -> [UInt8] {
        let (head, entries) = MessageCodec.encode(envelope(message))
        return head + entries.withUnsafeBytes { [UInt8]($0) }
    }

    /// A heartbeat that is part of a trace.
    static let tracedHeartbeat = Envelope(
        from: from, to: to,
        message: .heartbeat(
            Heartbeat(
                term: 3, attempt: 6, previous: LogID(term: 2, index: 4), leaderCommit: 1, round: 9)),
        trace: TraceContext(traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"))

    static let hardState = HardState(
        cluster: cluster, member: from, startCounter: 2, term: 3, votedFor: to, commitHint: 4, largestPromise: 5)

    static func configuration() throws -> ConfigurationPayload {
        ConfigurationPayload(
            cluster: cluster,
            membership: try Membership(
                members: [
                    Membership.Record(member: from, addresses: ["a", "bc"]),
                    Membership.Record(member: to, addresses: [], promoteWhenCaughtUp: true),
                ], voters: [1], outgoingVoters: [1, 2], highestIncarnations: [Member(id: 7, incarnation: 8)],
                versions: Versions(machine: 9, features: 6)))
    }

    static func hex(_ bytes: [UInt8]) -> String {
        bytes.map { $0 < 16 ? "0" + String($0, radix: 16) : String($0, radix: 16) }.joined()
    }
}
