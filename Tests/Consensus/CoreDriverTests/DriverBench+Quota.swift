@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership

// Proposals that reserve disk space (rule D15).
extension DriverBench {
    /// The number of proposals that were rejected because they exceeded the quota of disk space.
    var quotaRejections: Int {
        proposals.errors.filter { $0.message == RaftError.spaceReserved.message }.count
    }

    /// Proposes a command as if the state were on disk, and each of three members had a quota of 1,000 bytes.
    func proposeWithinQuota(growth: Int, isRemote: Bool = false) {
        driver.applyQueue.gauge.show(DiskSpace(total: 8000, available: 6500), reserve: 1000, after: .zero)
        let traits = CommandTraits(maximumGrowth: growth)
        let proposal = CallbackProposal<Int>(payload: [7], traits: traits, isRemote: isRemote) { [proposals] result in
            proposals.append(result.map { $0.output })
        }
        driver.engine.snapshots.isStored = true
        driver.mailbox.post(proposal: proposal)
        settleWithoutApplying()
        driver.engine.snapshots.isStored = false
    }

    /// Runs all queues until they are empty, except that of the state machine.
    func settleWithoutApplying() {
        while !(environment.driver.isIdle && environment.storage.isIdle) {
            environment.driver.run()
            environment.storage.run()
        }
    }
}
