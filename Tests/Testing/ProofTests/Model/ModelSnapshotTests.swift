import RaftProof
import TestHelpers
import Testing

/// Tests that the model checker covers snapshots and compacted logs.
@Suite("Snapshots in the model checker", .enabled(if: isProving))
struct ModelSnapshotTests {
    @Test(
        "Every property holds while a node that lacks compacted entries installs a snapshot (S1, S2, S3)",
        arguments: ["behind", "behindConflict"])
    func install(root: String) throws {
        let report = try explore(root, within: ModelBudget(terms: 0), depth: 14)
        expectSound(report, with: [.snapshotInstalled])
    }

    @Test("A crash at any moment of an installation loses nothing, and the state machine is restored (S2, S4, L7)")
    func crash() throws {
        let report = try explore("behind", within: ModelBudget(terms: 0, crashes: 1), depth: 11)
        expectSound(report, with: [.installCrash, .lostWrite, .snapshotInstalled])
    }

    @Test("A snapshot that arrives twice or late is not installed again (S3)")
    func again() throws {
        let report = try explore("behind", within: ModelBudget(terms: 0, duplicates: 2), depth: 11)
        expectSound(report, with: [.snapshotInstalled, .duplicateDelivery])
    }

    @Test(
        "Every property holds while nodes take snapshots and compact, with elections and crashes (S1, S8, S9)"
    )
    func taking() throws {
        let crashes = try explore("led", within: ModelBudget(terms: 0, entries: 1, crashes: 1, snapshots: 2), depth: 8)
        expectSound(crashes, with: [.snapshotTaken, .crash, .commit])
        let elections = try explore("led", within: ModelBudget(terms: 1, entries: 1, snapshots: 1), depth: 9)
        expectSound(elections, with: [.snapshotTaken, .twoElections])
    }

    @Test("Every property holds while members change and any node takes a snapshot (S4, M2)")
    func membership() throws {
        for root in ["add", "remove"] {
            let report = try explore(root, within: ModelBudget(terms: 0, changes: 1, snapshots: 1), depth: 40) {
                $0.maximumStates = 20_000
            }
            expectSound(report, with: [.snapshotTaken])
        }
    }

    @Test("A request for a snapshot is answered even while the leader's snapshot is installed (W1)")
    func calls() throws {
        let report = try explore("behind", within: ModelBudget(terms: 0, snapshots: 1), depth: 9)
        expectSound(report, with: [.snapshotTaken, .snapshotInstalled])
    }

    @Test("All states of two nodes with snapshots are explored")
    func exhausted() throws {
        let report = try explore("led", nodes: 2, within: ModelBudget(terms: 0, entries: 1, snapshots: 2), depth: 200)
        expectSound(report, with: [.snapshotTaken, .commit])
        #expect(report.limit == .exhausted)
    }

    @Test("States with snapshots that count as equal behave alike")
    func identity() throws {
        for (root, nodes) in [("behind", 3), ("led", 2)] {
            let budget = ModelBudget(terms: 1, entries: 1, crashes: 1, heartbeats: 1, snapshots: 1)
            let report = try explore(root, nodes: nodes, within: budget, depth: nodes == 2 ? 6 : 5) {
                $0.auditsIdentity = true
            }
            expectSound(report)
            #expect(report.audits > 200)
        }
    }

    @Test("States with snapshots that differ only by a renaming of nodes count as one")
    func symmetry() throws {
        let budget = ModelBudget(terms: 0, entries: 1, snapshots: 2)
        let reduced = try explore("led", within: budget, depth: 8)
        let whole = try explore("led", within: budget, depth: 8) { $0.reducesSymmetry = false }
        #expect(whole.distinct > reduced.distinct * 3 / 2 && whole.distinct <= 6 * reduced.distinct)
        for position in reduced.landmarks.indices {
            #expect((reduced.landmarks[position] > 0) == (whole.landmarks[position] > 0))
        }
    }
}
