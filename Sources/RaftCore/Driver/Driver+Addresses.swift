import RaftMembership
import RaftTracing

// Handles addresses that changed without a membership change, for example because all hosts got new ones. Each node
// also tries the member addresses in its own settings, and the leader records those that work.
extension Driver {
    /// Members that have connected to this node, but do not answer at any of their recorded addresses. If the nodes
    /// that they connect to are down, no other node finds them.
    var unreachableMembers: [NodeID] {
        engine.membership.members.compactMap { record in
            let id = record.member.id
            guard id != node, directory.connected.contains(id), let attempt = directory.attempts[id],
                !isRecorded(attempt, record)
            else { return nil }
            return id
        }
    }

    private func isRecorded(_ attempt: MemberDirectory.Attempt?, _ record: Membership.Record) -> Bool {
        guard case .reached(let address) = attempt else { return false }
        // The transport may format the same address differently.
        return record.addresses.contains { $0 == address || (try? RaftAddress($0))?.description == address }
    }

    func setMemberAddresses(_ addresses: [NodeID: [String]]) {
        directory.configured = addresses
        guard !engine.membership.isEmpty else { return }
        transport.updatePeers(peers())
        planAddressCheck()
    }

    func noteDialled(_ id: NodeID, at address: String?) {
        directory.attempts[id] = address.map { .reached($0) } ?? .failed
        if address == nil { warnIfUndialled(id) } else { directory.nextWarnings[id] = nil }
        planAddressCheck()
    }

    /// Warns once a minute while this leader drops the commands of a member, because it cannot connect to the member
    /// (rule N6). The first failures do not count: a node that starts connects to others before it listens.
    private func warnIfUndialled(_ id: NodeID) {
        guard !engine.hasReached(id), let slot = engine.membership.slot(of: id) else { return }
        let due = directory.nextWarnings[id] ?? now + MemberDirectory.shortestPause
        directory.nextWarnings[id] = due
        guard engine.role == .leader, now >= due else { return }
        directory.nextWarnings[id] = now + MemberDirectory.longestPause
        let addresses = engine.membership.members[slot].addresses.joined(separator: ", ")
        let message =
            "node \(id) has connected to this leader, but does not answer at \(addresses), so it cannot forward "
            + "commands: open that address for this node, or correct it"
        tracer.warning(.peerUndialled, "\(message)", fields: [.peer(id.rawValue), .address(addresses)])
    }

    func noteConnected(_ id: NodeID) {
        directory.connected.insert(id)
        directory.nextWarnings[id] = nil
        // The member may have started after the last attempt.
        if case .failed = directory.attempts[id] { directory.attempts[id] = nil }
    }

    // MARK: Recording what works

    /// Members whose recorded addresses may be wrong. For itself, a node only compares the record with its own
    /// settings.
    private var misplaced: [Membership.Record] {
        engine.membership.members.filter { record in
            let id = record.member.id
            let attempt = directory.attempts[id]
            if isRecorded(attempt, record) { return false }
            if id != node, case .reached = attempt { return true }
            return id == node
                && (directory.configured[id] ?? []).contains { !isRecorded(.reached($0), record) }
        }
    }

    /// Schedules a check if recorded addresses may be wrong. The delay gives a member that has just started time to
    /// listen on all its addresses.
    private func planAddressCheck() {
        guard !directory.isCheckPlanned, !isStopped else { return }
        guard !misplaced.isEmpty else {
            directory.pause = MemberDirectory.shortestPause
            return
        }
        directory.isCheckPlanned = true
        let job = ClosureJob { [mailbox] in mailbox.post(.peer(.addressCheck)) }
        environment.driverQueue.schedule(job, at: now + directory.pause)
        directory.pause = min(2 * directory.pause, MemberDirectory.longestPause)
    }

    /// Looks for members whose recorded addresses may be wrong, if this node leads. Tries the recorded addresses first.
    func checkAddresses() {
        directory.isCheckPlanned = false
        directory.found = [:]
        if engine.role == .leader {
            for record in misplaced {
                let id = record.member.id
                var places = record.addresses
                if case .reached(let address) = directory.attempts[id] { places.append(address) }
                places += directory.configured[id] ?? []
                _ = transport.findNode(id, at: places[...]) { [mailbox] result in
                    if case .success(let address) = result { mailbox.post(.peer(.found(id, at: address))) }
                }
            }
        }
        planAddressCheck()
    }

    func noteFound(_ id: NodeID, at address: String) {
        directory.attempts[id] = .reached(address)
        guard let slot = engine.membership.slot(of: id) else { return }
        if !isRecorded(.reached(address), engine.membership.members[slot]) { directory.found[id] = address }
        recordAddresses()
    }

    /// Starts a membership change that records the addresses that work. Does nothing while another change is in
    /// progress.
    func recordAddresses() {
        guard engine.role == .leader, engine.change == nil, engine.effective.id == engine.committed.id else { return }
        let moved = engine.membership.members.compactMap { record in
            directory.found[record.member.id].map { (id: record.member.id, address: $0) }
        }
        directory.found = [:]
        guard !moved.isEmpty else { return }
        for (id, address) in moved {
            tracer.notice(
                .memberMoved, "node \(id) is found at \(address) and not where it is recorded: this is corrected",
                fields: [.peer(id.rawValue), .address(address)])
        }
        // If the change fails, the next check finds these addresses again. Addresses found in the meantime are recorded
        // afterwards.
        let request = ChangeRequest(moved.map { .setAddresses($0.id, [$0.address]) }, expected: engine.effective.id)
        step(.changeRequested(Self.addressRepair, request))
    }

    static let addressRepair = CallID(rawValue: 0)

    // MARK: Changes by operators

    /// Tries the new addresses of members before a membership change records them. Otherwise a wrong address could stay
    /// unnoticed while existing connections still work.
    /// - Returns: false if no address can be tried; the caller then makes the change. Otherwise the change continues or
    ///   fails after the attempt.
    func testAddresses(of request: ChangeRequest, for call: CallID) -> Bool {
        guard engine.role == .leader, request.refusal(inEffect: engine.effective.id) == nil else { return false }
        let moves = Membership.addressChanges(in: request.changes).filter { engine.membership.slot(of: $0.id) != nil }
        return transport.findNodes(moves[...]) { [mailbox] failure in
            mailbox.post(failure.map { .callFailed(call, $0) } ?? .input(.changeRequested(call, request)))
        }
    }
}

extension Transport {
    /// Looks for each node at its addresses. `completion` gets the reason why one was not found; nil if all were.
    /// - Returns: false if there is no node, or this transport cannot identify nodes; `completion` is then not called.
    fileprivate func findNodes(
        _ nodes: ArraySlice<(id: NodeID, addresses: [String])>, completion: @escaping @Sendable (String?) -> Void
    ) -> Bool {
        guard let (id, addresses) = nodes.first else { return false }
        return findNode(id, at: addresses[...]) { [weak self] result in
            if case .failure(let error) = result {
                return completion("node \(id) cannot be reached at the new address: \(error); start it there first")
            }
            if self?.findNodes(nodes.dropFirst(), completion: completion) != true { completion(nil) }
        }
    }

    /// Looks for node `id` at one address after the other. `completion` gets the first address at which the node
    /// answers, or an error if it answers at none of them.
    /// - Returns: false if this transport cannot identify nodes; `completion` is then not called.
    func findNode(
        _ id: NodeID, at addresses: ArraySlice<String>,
        completion: @escaping @Sendable (Result<String, TransportError>) -> Void
    ) -> Bool {
        guard let address = addresses.first else {
            completion(.failure(TransportError("no address is given")))
            return true
        }
        return identifyNode(at: address, expecting: id) { [weak self] answer in
            let reason: String
            switch answer {
            case .success(let found) where found == id: return completion(.success(address))
            case .success(let found): reason = "node \(found) answers at \(address)"
            case .failure(let error): reason = "\(address): \(error)"
            }
            let rest = addresses.dropFirst()
            if !rest.isEmpty, let self, self.findNode(id, at: rest, completion: completion) { return }
            completion(.failure(TransportError(reason)))
        }
    }
}
