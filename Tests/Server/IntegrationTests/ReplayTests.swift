import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

/// A logged entry does the same for ever. If one of these tests fails, a change has given old entries another effect,
/// output or refusal: let it begin at a new version of the state machine or a new feature level, and keep the old rule
/// for the entries before that. `scripts/kept_sql.py` names the limits and rules that the kept logs have.
extension RealProcesses {
    @Suite("The logs of each release do what they did")
    struct ReplayTests {
        @Test(
            "A Codable state has the same random values, digest, sessions and idempotency keys (C10, W4, W12)", .slow,
            arguments: KeptData.releases, KeptData.Source.allCases)
        func codable(release: String, source: KeptData.Source) async throws {
            try await KeptOutcomes.expectAgain("raffle", from: source, of: release)
        }

        @Test("A declared error still halts the state machine at an entry of release 0.1.0 (C7, L13)", .slow)
        func declaredError() async throws {
            let kept = try await KeptData("raffle")
            kept.cluster.set(["machine.module": "declaring-raffle"])
            let halt = try #require(try await kept.start().halt)
            // The first empty name after the kept snapshot.
            #expect(halt.index == 14)
            #expect(halt.reason.contains("a declared error is no refusal in an entry from before the upgrade"))
        }

        #if SQLite
        /// The releases whose data was written with the SQLite of this build.
        static let replayable = KeptData.releases.filter {
            (try? KeptOutcomes.read("sql-limits", of: $0))?.hasSameLibrary ?? true
        }
        static let needsLibrary: ConditionTrait = .enabled(
            if: !replayable.isEmpty, "only the SQLite that has applied an entry can apply it again (C17)")

        @Test(
            "SQL on both sides of each limit and budget has the same effects, outputs and refusals (C10, C21)", .slow,
            needsLibrary, arguments: replayable, [KeptData.Source.directory, .archive])
        func sql(release: String, source: KeptData.Source) async throws {
            try await KeptOutcomes.expectAgain("sql-limits", from: source, of: release)
        }

        /// Release 0.1.0 wrote this log after its kept data was sealed. It has `changes()` in triggers and after
        /// schema changes, on a connection and in a transaction, and a result that is not UTF-8.
        @Test(
            "SQL that version 2 answers differently keeps its results in entries of version 1 (C10)", .slow,
            .enabled(if: replayable.contains("0.1.0")), arguments: [KeptData.Source.directory, .archive])
        func sqlCounters(source: KeptData.Source) async throws {
            try await KeptOutcomes.expectAgain("sql-counters", from: source, of: "../KeptCases/0.1.0")
        }

        @Test(
            "A database of GRDB has the same row ids, random values and results (C10)", .slow, needsLibrary,
            arguments: replayable, [KeptData.Source.directory, .archive])
        func grdb(release: String, source: KeptData.Source) async throws {
            try await KeptOutcomes.expectAgain("ledger", from: source, of: release)
        }

        @Test(
            "The backup of a database has its rows and results with any SQLite", .slow, arguments: KeptData.releases,
            ["sql-limits", "ledger"])
        func backup(release: String, name: String) async throws {
            try await KeptOutcomes.expectAgain(name, from: .backup, of: release)
        }
        #endif
    }
}
