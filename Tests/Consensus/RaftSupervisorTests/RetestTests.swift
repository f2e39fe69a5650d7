import RaftMembership
import Synchronization
import TestHelpers
import Testing

@testable import CoreTestHelpers
@testable import RaftCore
@testable import RaftSupervisor

@Suite("Retesting a mismatch")
struct RetestTests {
    // MARK: Decisions

    @Test(
        "Only a mismatch of untested digests is retested, and it is no verdict (C16)",
        arguments: [("AAA", false), ("AA?", false), ("AA~", false), ("AAB", true), ("AB?", true), ("aaB", true)])
    func request(states: String, isRetested: Bool) throws {
        var cluster = try AuditedCluster()
        let before = cluster.audit
        cluster.compare(states)
        cluster.now += .seconds(5)
        #expect(cluster.audit == before)
        #expect((cluster.decide() == .retest) == isRetested)
        #expect(cluster.decide() == nil)
    }

    @Test(
        "A retest quarantines a member only if its digest is reproducible, and is repeated if it has missed it (C16)",
        arguments: [("aab", true, false), ("aa~", false, false), ("~~~", false, false), ("aa-", false, true)])
    func result(states: String, isQuarantined: Bool, isRepeated: Bool) throws {
        var cluster = try AuditedCluster()
        cluster.compare("AAB")
        cluster.compare(states, isRetest: true)
        cluster.now += .seconds(5)
        #expect(cluster.audit.isQuarantined(3) == isQuarantined)
        #expect(!cluster.audit.isUndecided)
        #expect((cluster.decide() == .retest) == isRepeated)
    }

    @Test(
        "No timeout ends a probation between a mismatch and its retest (H7)",
        arguments: [("aaa", true), ("~~~", true), ("aab", false)])
    func probation(states: String, serves: Bool) throws {
        var cluster = try AuditedCluster()
        cluster.upgrade(3, to: 2)
        cluster.compare("AAB", isScrub: true)
        for offline: Set<NodeID> in [[], [], [1, 2], [1, 2]] {
            cluster.offline = offline
            #expect(cluster.decide(on: 3) == nil)
            cluster.now += .seconds(3600)
        }
        cluster.offline = []
        cluster.compare(states, isRetest: true)
        #expect((cluster.decide(on: 3) != nil) == serves)
    }

    @Test("A probation ends if one reference is not reproducible, and the other has missed the retest (H7)")
    func missedRetest() throws {
        var cluster = try AuditedCluster()
        cluster.upgrade(3, to: 2)
        cluster.compare("ABC", isScrub: true)
        #expect(cluster.decide(on: 3) == nil)
        cluster.restart(2)
        cluster.compare("~-c", isRetest: true)
        #expect(cluster.decide(on: 3) == .endProbation)
    }

    // MARK: Real digests

    private struct Record: Codable {
        /// Called whenever 2,000 records were encoded.
        @TaskLocal static var onProgress: (@Sendable () -> Void)?

        var amount: Int

        init(amount: Int) { self.amount = amount }

        init(from decoder: any Decoder) throws { amount = try Int(from: decoder) }

        func encode(to encoder: any Encoder) throws {
            if amount.isMultiple(of: 2000) {
                Self.onProgress?()
            }
            try amount.encode(to: encoder)
        }
    }

    private struct Ledger: Codable {
        var records: [Record]
        var total = 600
        /// Takes the state above 1 MiB, however small its records are.
        var padding = [UInt8](repeating: 0, count: 1 << 20)
    }

    /// A state that checks its invariant when it is decoded.
    private struct Account: Codable {
        struct Overdrawn: Error {}

        var balance: Int

        init(balance: Int) { self.balance = balance }

        init(from decoder: any Decoder) throws {
            balance = try Int(from: decoder)
            guard balance >= 0 else { throw Overdrawn() }
        }

        func encode(to encoder: any Encoder) throws { try balance.encode(to: encoder) }
    }

    @Test(
        "A release whose state cannot be decoded is stopped if the established one passes the retest (H7)",
        arguments: [("aa?", true), ("~~?", false)])
    func undecodable(states: String, isStopped: Bool) throws {
        let queue = ManualQueue()
        let digests = StateDigests(after: LogID(term: 1, index: 1), budget: DiskBudget(), clock: { 0 }) { queue }
        var cluster = try AuditedCluster()
        cluster.upgrade(3, to: 2)
        cluster.compare(states, isRetest: true)
        digests.begin(at: LogID(term: 1, index: cluster.index), version: 1, kind: .retest) {
            CodableView(machine: Account(balance: -6))
        }
        queue.run()
        cluster.setDigests(digests.latest, of: 3)
        #expect(cluster.audit.isQuarantined(3) == isStopped)
        #expect((cluster.decide(on: 3) == .endProbation) != isStopped)
    }

    private final class Timeline: Sendable {
        let reports = Mutex<[[IndexedDigest]]>([])
    }

    /// Has node 3 compute a digest in which 2,000 records take 10 s, and returns its decisions meanwhile.
    private func compute(
        _ kind: ComparisonKind, of state: Ledger, by digests: StateDigests, on queue: ManualQueue,
        in cluster: inout AuditedCluster
    ) -> [AuditPolicy.Action] {
        digests.begin(at: LogID(term: 1, index: cluster.index), version: 1, kind: kind) { CodableView(machine: state) }
        let timeline = Timeline()
        let sample: @Sendable () -> Void = {
            let report = digests.latest
            timeline.reports.withLock { $0.append(report) }
        }
        Record.$onProgress.withValue(sample) { queue.run() }
        sample()
        var actions: [AuditPolicy.Action] = []
        for report in timeline.reports.withLock({ $0 }) {
            cluster.setDigests(report, of: 3)
            cluster.now += .seconds(10)
            if let action = cluster.decide(on: 3) {
                actions.append(action)
            }
        }
        return actions
    }

    /// Upgrades node 3 to a release that leads to `total`, where the established one has 600.
    private func checkRollout(records: Int, total: Int) throws {
        var state = Ledger(records: (0..<records).map { Record(amount: $0) })
        let established = try CodableView(machine: state).digest(version: 1)
        state.total = total
        let queue = ManualQueue()
        let digests = StateDigests(after: LogID(term: 1, index: 1), budget: DiskBudget(), clock: { 0 }) { queue }
        var cluster = try AuditedCluster()
        cluster.hashes["a"] = established
        cluster.upgrade(3, to: 2)

        cluster.compare("AA?", isScrub: true)
        let afterScrub = compute(.scrub, of: state, by: digests, on: queue, in: &cluster)
        #expect(digests.latest.last?.isReproducible == nil)
        #expect(afterScrub == (total == 600 ? [.passProbation] : []))
        #expect((cluster.decide() == .retest) == (total != 600))
        guard total != 600 else { return }

        cluster.compare("aa?", isRetest: true)
        let afterRetest = compute(.retest, of: state, by: digests, on: queue, in: &cluster)
        #expect(afterRetest.isEmpty)
        #expect(cluster.audit[3]?.blamedRelease == 2)
    }

    @Test(
        "A release whose digest takes over 30 s stops at its first node if it is careless, and only then (H7)",
        .slow, arguments: [594, 600])
    func slowDigest(total: Int) throws { try checkRollout(records: 10_000, total: total) }

    @Test("A careless release stops at its first node with a state of 200,000 records (H7)", .slow)
    func largeState() throws { try checkRollout(records: 200_000, total: 594) }
}
