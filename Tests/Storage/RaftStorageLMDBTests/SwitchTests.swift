#if TestBuild
import RaftCore
import RaftProof
import RaftTesting
import Testing

@testable import RaftStorageLMDB

/// Tests that each intentional fault of this storage is detected.
@Suite("Switches of the LMDB storage")
struct SwitchTests {
    static let properties: [(Mutation, ConformanceProperty)] = [
        (.commitWithoutSync, .powerLostAtAnyCall), (.commitWithoutMetaSync, .powerLostAtAnyCall),
        (.splitCommit, .killedAtAnyCall), (.splitBatch, .killedAtAnyCall), (.serveUnverified, .corruption),
        (.openWithoutLock, .oneOpener), (.trustPageCache, .powerLostAfterKill), (.trustNames, .powerLostAfterKill),
        (.recoverUnverified, .corruption), (.writeAfterFailedCommit, .failedCommit),
        (.ignoreFailedCommit, .failedCommit), (.ignoreFullDisk, .reserve),
        (.snapshotWithoutSync, .snapshotCrashes), (.forgetSnapshotBody, .snapshotCrashes),
    ]
    /// Rules of the write-ahead log.
    static let writeAheadLogProperties: [(Mutation, ConformanceProperty)] = [
        (.writeAheadLogWithoutSync, .powerLostAtAnyCall), (.forgetWriteAheadLog, .killedAtAnyCall),
        (.writeAheadLogUnchecked, .rejectionIsWhole), (.readOldEntries, .truncate),
    ]

    @Test(
        "The conformance suite detects each rule that is broken on purpose (D1-D4, D7, D10, D12, D13, L7, L8, M10)",
        .enabled(if: Mutation.hasSwitches), arguments: properties + writeAheadLogProperties)
    func property(rule: Mutation, property: ConformanceProperty) async throws {
        let suite = ConformanceTests.suite(
            withWriteAheadLog: Self.writeAheadLogProperties.contains { $0.0 == rule })
        let report = await rule.during { await suite.check(only: [property.name]) }
        let failure = try #require(report.failures.first, "\(rule) (\(rule.rule)) is not noticed")
        // An unexpected error of the suite itself would not prove that the fault was detected.
        #expect(!failure.message.contains("unexpected error"), "\(failure)")
    }

    @Test("A start that ignores a failed write does not verify a copy first (D2)", .enabled(if: Mutation.hasSwitches))
    func dirtyFlag() async throws {
        #expect(try FailureTests().errorOfStartWithCorruptionAfterFailure()?.code == .corrupt)
        let error = try await Mutation.ignoreDirtyFlag.during {
            try FailureTests().errorOfStartWithCorruptionAfterFailure()
        }
        #expect(error == nil)
    }

    @Test("Each mutation of the storage is in this table and in the catalogue")
    func complete() {
        let broken = (Self.properties + Self.writeAheadLogProperties).map(\.0)
        #expect(
            broken.allSatisfy { MutationCatalogue.modules[$0] != nil && !MutationCatalogue.simulated.contains($0) })
        for (rule, property) in Self.properties + Self.writeAheadLogProperties {
            #expect(MutationCatalogue.modules[rule]?.hasSuffix(", \(property)") == true)
        }
    }
}
#endif
