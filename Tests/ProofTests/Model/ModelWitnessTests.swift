import RaftProof
import TestHelpers
import Testing

/// Tests that the model checker covers witnesses.
@Suite("Witnesses in the model checker", .enabled(if: isProving))
struct ModelWitnessTests {
    @Test("A leader and a witness can commit, and every property holds with crashes and elections (X1, X2, X4)")
    func commits() throws {
        let crashes = try explore("witness", within: ModelBudget(terms: 0, entries: 1, crashes: 1), depth: 9)
        expectSound(crashes, with: [.witnessCommit, .crash, .lostWrite])
        let elections = try explore("witness", within: ModelBudget(terms: 1, entries: 1), depth: 10)
        expectSound(elections, with: [.witnessCommit, .twoElections])
    }

    @Test("A node that lacks entries of the witness and one full member cannot become leader (X1, X4)")
    func suffix() throws {
        let report = try explore("witnessSuffix", within: ModelBudget(terms: 1), depth: 100)
        expectSound(report, with: [.election, .witnessCommit, .rejectedVote])
        #expect(report.limit == .exhausted)
    }

    @Test("Every property holds while a witness is added or replaces a full member (X1, X2, M3)")
    func added() throws {
        let report = try explore("addWitness", within: ModelBudget(terms: 0, changes: 1), depth: 40)
        expectSound(report, with: [.jointEntered, .jointLeft])
        let entries = try explore(
            "addWitness", within: ModelBudget(terms: 0, entries: 1, crashes: 1, changes: 1), depth: 40
        ) {
            $0.maximumStates = 30_000
        }
        expectSound(entries, with: [.crash, .proposal])
    }

    @Test("A former full member that is added as a witness stops itself and does not mix entries (X2)")
    func otherCopy() throws {
        let report = try explore(
            "otherCopy", within: ModelBudget(terms: 0, entries: 1, crashes: 1, changes: 1), depth: 9)
        expectSound(report, with: [.otherCopy])
    }

    @Test("Witnesses refuse reads and leadership (X3)")
    func asked() throws {
        let report = try explore(
            "witness", within: ModelBudget(terms: 1, heartbeats: 1, reads: 1, transfers: 1), depth: 8)
        expectSound(report, with: [.readAnswered, .transfer])
    }

    @Test("States that differ only by a renaming of full members count as one, and witnesses keep their names")
    func symmetry() throws {
        let budget = ModelBudget(terms: 1, entries: 1)
        let reduced = try explore("witnessEmpty", within: budget, depth: 10)
        let whole = try explore("witnessEmpty", within: budget, depth: 10) { $0.reducesSymmetry = false }
        #expect(whole.distinct > reduced.distinct * 3 / 2 && whole.distinct <= 2 * reduced.distinct)
        for position in reduced.landmarks.indices {
            #expect((reduced.landmarks[position] > 0) == (whole.landmarks[position] > 0))
        }
    }

    @Test("States of witnesses that count as equal behave alike")
    func identity() throws {
        let budget = ModelBudget(terms: 1, entries: 1, duplicates: 1, crashes: 1, heartbeats: 1)
        for root in ["witness", "witnessSuffix"] {
            let report = try explore(root, within: budget, depth: 6) { $0.auditsIdentity = true }
            expectSound(report)
            #expect(report.audits > 200)
        }
    }
}
