public import RaftCore
package import RaftMembership

/// Has the leader append the entry at which every member computes a digest of its state (rule C16).
package struct RequestDigests: OperatorCall {
    package struct Reply: Codable {
        var index: LogIndex
        /// The leader's configuration.
        var membership: Membership

        package init(index: LogIndex, membership: Membership) {
            self.index = index
            self.membership = membership
        }
    }

    package static let name = "verify"
    /// The call is retried, because another entry only costs another digest.
    package static let policy = CallPolicy(role: .operate, target: .leader)

    /// True if the members must also test whether their digests are reproducible; else nil.
    package var isRetest: Bool?
}

extension RaftClient {
    /// Compares the states of all members, to detect a nondeterministic state machine or a modified database (rule
    /// C16).
    ///
    /// The leader appends one entry. Each member computes a digest of its state at that index, while it continues to
    /// serve. The leader gets the digests too. Within about a second it quarantines a member whose state diverges from
    /// the majority's, which is then repaired (rule H4). One endpoint is enough, because that node asks the others.
    /// With TLS the client needs the role *operate*. If a member drops the comparison for a later one, it is retried up
    /// to three times. If the digests of a `Codable` state differ, it is repeated with a test of whether they are
    /// reproducible, which takes much longer.
    ///
    /// - Parameter timeout: The longest wait for members that still apply entries or compute their digests.
    /// - Throws: `RaftError` if the entry cannot be committed, or `cancelled`. A member that fails is not compared.
    public func verify(timeout: Duration = .seconds(300)) async throws(RaftError) -> StateComparison {
        let deadline = ContinuousClock.now + timeout
        var retries = options.retries ? 3 : 0
        var request = RequestDigests()
        var retest: RequestDigests.Reply?
        while true {
            let entry: RequestDigests.Reply
            if let begun = retest {
                entry = begun
                retest = nil
            } else {
                entry = try await call(request)
            }
            let (comparison, wasReplaced) = try await compare(at: entry, until: deadline)
            if comparison.needsRetest, request.isRetest == nil, .now < deadline {
                request.isRetest = true
                retest = await waitForRetest(of: comparison, until: min(deadline, ContinuousClock.now + .seconds(5)))
                continue
            }
            // The cluster starts comparisons by itself, and only one can wait at a member.
            guard wasReplaced, comparison.groups.count < 2, retries > 0, .now < deadline else { return comparison }
            retries -= 1
        }
    }

    /// Returns the retest that the leader begins by itself after a mismatch; nil if none has begun in time.
    ///
    /// Members compute one digest at a time, so another retest would double the wait.
    private func waitForRetest(of mismatch: StateComparison, until deadline: ContinuousClock.Instant) async
        -> RequestDigests.Reply?
    {
        while ContinuousClock.now < deadline {
            guard let view = try? await clusterView() else { return nil }
            if let retest = view.own.digests.last(where: { $0.isRetest == true && $0.index > mismatch.index }) {
                return RequestDigests.Reply(index: retest.index, membership: mismatch.membership)
            }
            guard (try? await Task.sleep(for: .milliseconds(50))) != nil else { return nil }
        }
        return nil
    }

    private func compare(at entry: RequestDigests.Reply, until deadline: ContinuousClock.Instant)
        async throws(RaftError) -> (StateComparison, wasReplaced: Bool)
    {
        let nodes = entry.membership.members.map(\.member.id)
        var collection = DigestCollection(at: entry.index, of: nodes, now: .now)
        // A member reports at once. One that is down must not use up a timeout that was meant for long calls.
        let silenceLimit = min(options.timeout, .seconds(5))
        var pause = Duration.milliseconds(5)
        while true {
            do throws(RaftError) {
                let view = try await perform(.call(GetClusterView(target: .leaderIfKnown)), timeout: silenceLimit) {
                    $0.reply(to: GetClusterView.self)
                }
                collection.add(view, now: .now, silenceLimit: silenceLimit, waitsForLost: options.retries)
            } catch {
                collection.giveUp(because: error.message)
            }
            guard !collection.isComplete, .now < deadline, (try? await Task.sleep(for: pause)) != nil else { break }
            pause = min(pause * 2, .milliseconds(500))
        }
        guard !Task.isCancelled else { throw RaftError(.cancelled, "the comparison was cancelled") }
        let comparison = StateComparison(
            index: entry.index, membership: entry.membership, digests: collection.digests,
            reports: collection.reports.values.sorted { $0.status.node < $1.status.node })
        return (comparison, collection.digests.values.contains(.replaced))
    }
}

/// The digests of the members at one entry, collected from one view of the cluster after another.
private struct DigestCollection {
    private let index: LogIndex
    private(set) var digests: [NodeID: StateDigest] = [:]
    private(set) var reports: [NodeID: MemberReport] = [:]
    /// The members whose digests may still come, and the time of the last report of each.
    private var awaited: [NodeID: ContinuousClock.Instant] = [:]

    init(at index: LogIndex, of nodes: [NodeID], now: ContinuousClock.Instant) {
        self.index = index
        for node in nodes {
            digests[node] = .pending(reason: "it has sent no report")
            awaited[node] = now
        }
    }

    var isComplete: Bool { awaited.isEmpty }

    /// - Parameter waitsForLost: Whether a member without a connection gets `silenceLimit` to come back.
    mutating func add(_ view: ClusterView, now: ContinuousClock.Instant, silenceLimit: Duration, waitsForLost: Bool) {
        // A later report may have dropped the digest, and with it the reasons not to count it.
        for report in view.reports where awaited[report.status.node] != nil { reports[report.status.node] = report }
        for (node, lastReport) in awaited {
            let isLost = view.own.lost[node] != nil
            if let digest = view.reports.first(where: { $0.status.node == node })?.digest(at: index) {
                digests[node] = digest
                awaited[node] = if case .pending = digest { now } else { nil }
            } else if now - lastReport >= silenceLimit || isLost && !waitsForLost {
                let relation = isLost ? "cannot reach" : "gets no report from"
                giveUp(on: node, because: "node \(view.own.status.node) \(relation) node \(node)")
            }
        }
    }

    mutating func giveUp(because reason: String) {
        for node in awaited.keys { giveUp(on: node, because: reason) }
    }

    private mutating func giveUp(on node: NodeID, because reason: String) {
        digests[node] = .missing(reason: "it has not answered: \(reason)")
        awaited[node] = nil
    }
}
