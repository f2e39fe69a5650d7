import RaftCore
import RaftProof
import RaftSimulation
import TestHelpers
import Testing

#if TestBuild
/// The failures are caused by the switches of the mutation list.
@Suite("Shrinking a failure", .enabled(if: isProving))
struct ShrinkingTests {
    /// Returns the first failure among a few short seeds that has several faults before it.
    private func failure(with rule: Mutation) throws -> SimulationFailure {
        for seed: UInt64 in 1...40 {
            do {
                _ = try SeedRun.run(seed, requirements: .short, mutation: rule)
            } catch  where error.faults.count >= 6 {
                return error
            } catch {}
        }
        throw NothingFailed()
    }

    private struct NothingFailed: Error {}

    @Test(
        "A few faults remain, and they reproduce the same failure bit for bit",
        arguments: [Mutation.forgetAbandonedProposals, .commitBeforeCheck])
    func shrink(rule: Mutation) throws {
        let failure = try failure(with: rule)
        var shrinker = FailureShrinker(failure, requirements: .short, mutation: rule)
        let shrunk = shrinker.shrink()
        #expect(2 * shrunk.faults.count <= failure.faults.count, "seed \(failure.seed)")
        #expect(shrunk.end <= failure.end && shrunk.property == failure.property)
        do {
            _ = try SeedRun.run(
                failure.seed, requirements: .short, mutation: rule, selection: shrunk.selection)
            Issue.record("seed \(failure.seed) does not fail with \(shrunk.selection)")
        } catch {
            #expect(error.fingerprint == shrunk.fingerprint && error.what == shrunk.what)
        }
    }

    @Test("The whole plan, ended at the time of the failure, reproduces it")
    func sameEnd() throws {
        let failure = try failure(with: .commitBeforeCheck)
        do {
            _ = try SeedRun.run(
                failure.seed, requirements: .short, mutation: .commitBeforeCheck, selection: failure.selection)
            Issue.record("seed \(failure.seed) does not fail with \(failure.selection)")
        } catch {
            #expect(error.fingerprint == failure.fingerprint && error.what == failure.what)
        }
    }
}
#endif
