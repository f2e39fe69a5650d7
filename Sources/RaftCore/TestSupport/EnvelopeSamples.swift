package import RaftMembership

/// Sample envelopes for tests of transports. Each contains a number that identifies it.
package struct EnvelopeSamples: Sendable {
    package var from: Member
    package var to: Member

    package init(from: Member, to: Member) {
        self.from = from
        self.to = to
    }

    private func envelope(_ message: Message) -> Envelope {
        Envelope(from: from, to: to, message: message)
    }

    /// Returns a small, urgent message.
    package func heartbeat(_ number: UInt64) -> Envelope {
        envelope(.heartbeat(Heartbeat(term: 3, attempt: 1, previous: .zero, leaderCommit: .zero, round: number)))
    }

    /// Returns a bulk message with entries.
    package func batch(_ number: UInt64, _ entries: EntryBatch) -> Envelope {
        let previous = LogID(term: 1, index: entries.isEmpty ? 7 : entries.firstIndex.previous)
        return envelope(
            .appendEntries(
                AppendEntries(
                    term: 3, attempt: 1, sequence: number, previous: previous, leaderCommit: 2, entries: entries)))
    }

    /// Returns a message that may travel without a shared cluster (rule M9).
    package func question(_ number: UInt64) -> Envelope {
        envelope(.formationQuery(FormationQuery(nonce: number)))
    }

    /// Returns one message of each kind that needs a shared cluster, in all relevant forms.
    package func everyKind(_ number: UInt64) -> [Envelope] {
        let id = LogID(term: 5, index: 1_000_000_000_000)
        return [
            .voteRequest(VoteRequest(term: 9, round: number, isPreVote: true, last: id)),
            .voteRequest(VoteRequest(term: 9, round: number, isPreVote: false, last: id, transferredFrom: 8)),
            .timeoutNow(TimeoutNow(term: Term(number), last: id, isChosen: true)),
            .removed(Removed(configuration: LogID(term: 9, index: LogIndex(number)))),
            .logCorrupt(LogCorrupt(term: 9, attempt: 2, intact: id, lostSnapshot: LogIndex(number))),
            .installSnapshotReply(
                InstallSnapshotReply(
                    term: 9, attempt: 2, snapshot: SnapshotID(last: id, size: number, checksum: 7),
                    outcome: .wants(3))),
            .installSnapshotReply(
                InstallSnapshotReply(
                    term: 9, attempt: 2, snapshot: SnapshotID(last: id, size: 8, checksum: 7),
                    outcome: .lacksSpace(number))),
            .installSnapshotReply(
                InstallSnapshotReply(
                    term: 9, attempt: 2, snapshot: SnapshotID(last: id, size: number, checksum: 7),
                    outcome: .installed(LogIndex(number)))),
            .voteReply(VoteReply(term: 9, askedTerm: 10, round: number, isPreVote: false, isGranted: true)),
            .appendReply(AppendReply(term: 9, attempt: 4, sequence: number, outcome: .matched(77))),
            .appendReply(AppendReply(term: 9, attempt: 5, sequence: number, outcome: .conflict(hint: id))),
            .heartbeat(Heartbeat(term: 9, attempt: 1, previous: id, leaderCommit: 1, round: number)),
            .heartbeatReply(
                HeartbeatReply(
                    term: 9, attempt: 1, round: number, hasMatch: true, accepted: 12, matched: 11, promise: 150,
                    fitness: Fitness(writeMicroseconds: 900, priority: 3, hasSlowDisk: true))),
            .readIndex(ReadIndex(term: 9, start: 3, number: number, asked: Instant(nanoseconds: 77))),
            .readIndexReply(
                ReadIndexReply(term: 9, start: 3, number: number, asked: Instant(nanoseconds: 77), index: 5)),
            .readIndexReply(
                ReadIndexReply(term: 9, start: 3, number: number, asked: Instant(nanoseconds: 77), index: nil)),
            .forwardedCommands(
                ForwardedCommands([[1], [2, 3]], from: MemberRun(member: from, start: 1), serial: number)),
            .commandsRejected(
                CommandsRejected(term: 9, start: 3, after: 0, through: number, code: .overloaded, reason: "busy")),
            .standing(
                StandingReport(
                    sent: StandingReport.Stamp(start: 3, time: Instant(nanoseconds: number)),
                    standing: Standing(of: from.id, stores: true, reaches: [1, 2]),
                    leading: StandingReport.Leading(term: 9, lastIndex: 6, commitIndex: 5, assessment: Assessment()))),
            .report([1, 2, UInt8(truncatingIfNeeded: number)]),
            .advertisement(Advertisement(node: from.id, directory: number, addresses: ["tcp:host:7100"])),
        ].map(envelope)
    }

    /// Returns one message of each kind that needs no shared cluster.
    package func everyFormationKind(_ number: UInt64) -> [Envelope] {
        let cluster = ClusterID(high: number, low: 1)
        return [
            .formationQuery(FormationQuery(nonce: number)),
            .formationAnswer(FormationAnswer(nonce: number, cluster: nil)),
            .formationAnswer(FormationAnswer(nonce: number, cluster: cluster)),
            .adopt(Adopt(cluster: cluster)),
            .outdatedIncarnation(OutdatedIncarnation(highest: Incarnation(number))),
        ].map(envelope)
    }
}

// Messages with possibly wrong claims about other nodes (rule N6).
extension EnvelopeSamples {
    package func removed(by configuration: LogID) -> Envelope {
        envelope(.removed(Removed(configuration: configuration)))
    }

    package func adopt(_ cluster: ClusterID) -> Envelope { envelope(.adopt(Adopt(cluster: cluster))) }

    package func outdatedIncarnation(_ highest: Incarnation) -> Envelope {
        envelope(.outdatedIncarnation(OutdatedIncarnation(highest: highest)))
    }

    /// Returns one message of each kind whose term a receiver may adopt.
    package func everyKind(of term: Term) -> [Envelope] {
        [
            .voteRequest(VoteRequest(term: term, round: 1, isPreVote: false, last: LogID(term: term, index: 1))),
            .voteReply(VoteReply(term: term, askedTerm: term, round: 1, isPreVote: false, isGranted: false)),
            .appendEntries(
                AppendEntries(
                    term: term, attempt: 1, sequence: 1, previous: .zero, leaderCommit: .zero, entries: .empty)),
            .appendReply(AppendReply(term: term, attempt: 1, sequence: 1, outcome: .conflict(hint: .zero))),
            .heartbeat(Heartbeat(term: term, attempt: 1, previous: .zero, leaderCommit: .zero, round: 1)),
            .heartbeatReply(
                HeartbeatReply(term: term, attempt: 1, round: 1, hasMatch: false, accepted: .zero, matched: .zero)),
            .readIndexReply(ReadIndexReply(term: term, start: 1, number: 1, asked: .origin, index: nil)),
        ].map(envelope)
    }
}

extension ForwardedCommands {
    /// Creates a message with commands that are numbered from `serial` on. No command before them waits.
    package init(_ commands: [[UInt8]], from run: MemberRun, serial: UInt64 = 1, term: Term = 2) {
        var builder = EntryBatchBuilder(firstIndex: 1)
        for (position, command) in commands.enumerated() {
            let call = ForwardedCall(run: run, serial: serial + UInt64(position), lowestUnanswered: serial)
            builder.append(
                .command, term: 1, extensions: EntryExtensions(forwarded: call).encode(), payload: command)
        }
        self.init(term: term, after: 0, entries: builder.finish())
    }
}

extension Envelope {
    /// The number in a sample heartbeat, batch or question.
    package var sampleNumber: UInt64? {
        switch message {
        case .heartbeat(let message): message.round
        case .appendEntries(let message): message.sequence
        case .formationQuery(let message): message.nonce
        default: nil
        }
    }
}

extension EntryBatch {
    /// The buffer that copies and slices share. While it is alive, the entries are still in use.
    package var buffer: AnyObject { storage }
}
