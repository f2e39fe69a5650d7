package import RaftCore
package import RaftMembership
import RaftTesting

/// An administrative call.
struct AdministrationCall {
    var process: SimulatedProcess
    var what: String
    var hasEnded = false
}

// Administrative calls during faults: membership changes and leadership transfers.
extension ClusterCore {
    func administrate(_ fault: PlannedFault, _ leader: SimulatedNode) {
        // Sometimes the call goes to a node that does not lead. It must answer so.
        let node = fault.salt % 16 == 0 ? nodes[fault.node] : leader
        guard let process = node.process, let driver = process.driver else { return }
        switch fault.kind {
        case .changeMembership: change(fault, on: process, driver: driver)
        case .transfer:
            let target: NodeID? = fault.salt % 3 == 0 ? nil : nodes[fault.other].id
            transfer(on: process, driver: driver, to: target, givesUp: false)
        default: transfer(on: process, driver: driver, to: nil, givesUp: true)
        }
    }

    private func begin(_ process: SimulatedProcess, _ what: String) -> Int {
        administration.append(AdministrationCall(process: process, what: "\(what) on node \(process.node.id)"))
        return administration.count - 1
    }

    /// Marks a call as completed. Returns false if the process is dead, so that no caller gets the answer.
    private func end(_ number: Int) -> Bool {
        if administration[number].process.isDead { return false }
        if administration[number].hasEnded { world.fail("W1", "\(administration[number].what) ended twice") }
        administration[number].hasEnded = true
        return true
    }

    private func change(_ fault: PlannedFault, on process: SimulatedProcess, driver: Driver) {
        var random = SeededRandom(seed: fault.salt, of: .administrator)
        let membership = driver.engine.membership
        // If one member loses its vote while another has just lost its data, the cluster may have no majority left
        // (rule Q1).
        let hasLostData = membership.members.contains { !properties.isIntact($0.member) }
        guard !membership.isEmpty, !world.steers(.changeBesideLostData, if: hasLostData) else { return }
        let changes = changes(membership, &random)
        let expected = random.chance(100) ? properties.committedConfiguration.id : nil
        change(ChangeRequest(changes, expected: expected), on: process, driver: driver)
    }

    /// Requests a membership change.
    /// - Parameter ended: called with the outcome, unless the process is dead by then.
    func change(
        _ request: ChangeRequest, on process: SimulatedProcess, driver: Driver,
        ended: @escaping @Sendable (Result<LoggedMembership, RaftError>) -> Void = { _ in }
    ) {
        let number = begin(process, "a change of membership (\(request.changes))")
        let call = AdminCall.change(request) { [unowned self] result in
            guard end(number) else { return }
            changed(result)
            ended(result)
        }
        driver.submit(call)
    }

    private func changed(_ result: Result<LoggedMembership, RaftError>) {
        switch result {
        case .success(let logged):
            world.coverage.add(.changeDone)
            let isCommitted =
                properties.configuration(in: properties.committedTerms, through: logged.id.index) == logged
            if !isCommitted {
                world.fail(
                    "M3",
                    "a membership change is reported as done by configuration \(logged.id), which is not committed")
            }
        case .failure(let error) where error.code == .changeRejected: world.coverage.add(.changeNotAllowed)
        case .failure(let error) where error.outcome == .rejected: world.coverage.add(.changeRejected)
        case .failure: world.coverage.add(.changeUnknown)
        }
    }

    func transfer(
        on process: SimulatedProcess, driver: Driver, to target: NodeID?, givesUp: Bool,
        ended: @escaping @Sendable (Result<NodeID, RaftError>) -> Void = { _ in }
    ) {
        let number = begin(process, "a leadership transfer")
        let call = AdminCall.transfer(to: target, givesUp: givesUp) { [unowned self] result in
            guard end(number) else { return }
            switch result {
            case .success(let leader):
                world.coverage.add(.transferDone)
                if let target, target != leader {
                    world.fail("T1", "leadership went to \(leader), but was to go to \(target)")
                }
            case .failure: world.coverage.add(.transferFailed)
            }
            ended(result)
        }
        driver.submit(call)
    }

    /// Requests a snapshot.
    package func askForSnapshot(
        _ node: SimulatedNode, compacts: Bool,
        ended: @escaping @Sendable (Result<(snapshot: Snapshot, purged: LogIndex), RaftError>) -> Void = { _ in }
    ) {
        guard let process = node.process, let driver = process.driver else { return }
        // A state on disk may be ahead of the log.
        let applied = options.isStored ? min(node.applied, driver.engine.appliedIndex) : node.applied
        let number = begin(process, compacts ? "a request to compact" : "a request for a snapshot")
        let call = AdminCall.snapshot(compacts: compacts) { [unowned self] result in
            guard end(number) else { return }
            switch result {
            case .success(let (snapshot, purged)):
                world.coverage.add(.snapshotDone)
                if snapshot.last.index < applied {
                    world.fail("S1", "a snapshot must cover \(applied), but ends at \(snapshot.last)")
                }
                // A copy of a state on disk and a snapshot that names the state replace each other.
                let isReplaced = options.isStored && node.disk.image.snapshot?.last == snapshot.last
                if node.disk.image.snapshot?.id != snapshot.id, node.corruption == nil, !isReplaced,
                    node.disk.image.snapshot?.last.index ?? .zero <= snapshot.last.index
                {
                    world.fail("D1", "a snapshot is reported as taken, but is not durable: \(snapshot.id)")
                }
                if purged > snapshot.last.index {
                    world.fail("S1", "the log is compacted to \(purged), beyond snapshot \(snapshot.id)")
                }
            case .failure: world.coverage.add(.snapshotRejected)
            }
            ended(result)
        }
        driver.submit(call)
    }

    /// Returns random membership changes that suit this cluster.
    private func changes(_ membership: Membership, _ random: inout SeededRandom) -> [MembershipChange] {
        let nonMembers = nodes.map(\.id).filter { membership.slot(of: $0) == nil }
        let learners = membership.members.map(\.member.id).filter { !membership.isVoter($0) }
        func addresses(_ id: NodeID) -> [String] { ["memory:\(id)"] }
        let kinds: [MemberKind] = [.voter, .voter, .voter, .learner, .voter]
        var changes: [MembershipChange] = []
        // Large clusters shrink, small ones grow.
        if let newcomer = nonMembers.isEmpty ? nil : random.pick(nonMembers),
            random.chance(membership.members.count < 4 ? 600 : 250)
        {
            changes.append(.add(newcomer, addresses: addresses(newcomer), as: random.pick(kinds)))
            if random.chance(250) { hangMachine(of: nodes[newcomer.simulatedIndex], for: 5_000_000_000) }
        }
        switch random.next(in: 0...9) {
        case 0...2 where changes.isEmpty || random.chance(500):
            changes.append(.remove(random.pick(membership.members).member.id))
        case 3: if let learner = learners.first { changes.append(.promote(learner)) }
        case 4: if membership.voters.count > 1 { changes.append(.demote(random.pick(membership.voters))) }
        case 5: changes = [.setVoters(membership.members.map(\.member.id).filter { _ in random.chance(600) })]
        case 6:
            changes = nonMembers.map { .add($0, addresses: addresses($0), as: random.pick(kinds)) }
            if !changes.isEmpty { changes.append(.setVoters(nonMembers)) }
        case 7:
            let member = random.pick(membership.members).member.id
            changes.append(.setAddresses(member, addresses(member) + ["memory:\(member)-\(random.next(in: 0...9))"]))
        default: break
        }
        if changes.isEmpty { changes = [.remove(random.pick(membership.members).member.id)] }
        return changes
    }

    /// Returns calls to living processes that never completed; nil if there are none.
    func openAdministration() -> String? {
        administration.first { !$0.hasEnded && !$0.process.isDead }.map { "\($0.what) never ended" }
    }
}
