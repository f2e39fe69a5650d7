import RaftMembership
import RaftTracing

/// Finds members whose addresses changed without a membership change, for example because all hosts got new ones.
///
/// Each node also tries the member addresses in its own settings, and the leader records those that work. A node whose
/// own settings have a new address for it advertises that address, and another member probes it (rule M8).
struct AddressRepair {
    private enum Attempt {
        case reached(String)
        /// The member has answered at none of its addresses since this time.
        case failed(since: Instant)
    }

    /// The identifier of the membership changes that record addresses. No caller waits for them.
    static let call = CallID(rawValue: 0)
    private static let pauses: ClosedRange<UInt64> = 1_000_000_000...64_000_000_000

    private let transport: any Transport
    private let mailbox: Mailbox
    private let queue: any TimedQueue
    private let tracer: RaftTracer
    /// Member addresses from this node's settings. They are tried if the recorded addresses do not work.
    var configured: [NodeID: [String]] = [:]
    /// The result of the last known attempt to connect to each member.
    private var attempts: [NodeID: Attempt] = [:]
    /// The recorded addresses of each member when this node last tried them.
    ///
    /// A connection can be older than the record, as when founders name each other differently. It then says nothing
    /// about the recorded addresses.
    private var tried: [NodeID: [String]] = [:]
    /// The earliest time at which this node, unless it leads, tries the same recorded addresses of a member again.
    private var nextRetries: [NodeID: Instant] = [:]
    private(set) var connected: Set<NodeID> = []
    /// Addresses at which members answer, and that are not recorded yet.
    private var found: [NodeID: String] = [:]
    /// The earliest time for a warning about each member that this node cannot connect to.
    private var nextWarnings: [NodeID: Instant] = [:]
    private var isCheckPlanned = false
    /// The delay before the next check of the addresses, in nanoseconds.
    private var pause = pauses.lowerBound

    init(transport: any Transport, mailbox: Mailbox, queue: any TimedQueue, tracer: RaftTracer) {
        self.transport = transport
        self.mailbox = mailbox
        self.queue = queue
        self.tracer = tracer
    }

    /// Returns the members that have connected to this node, but do not answer at any of their recorded addresses. If
    /// the nodes that they connect to are down, no other node finds them.
    func unreachableMembers(_ engine: RaftEngine) -> [NodeID] {
        engine.membership.members.compactMap { record in
            let id = record.member.id
            guard id != engine.member.id, connected.contains(id) else { return nil }
            // The last attempt may have reached an earlier process of the member.
            guard engine.hasReached(id) else { return id }
            guard attempts[id] != nil, tried[id] == record.addresses else { return nil }
            return isRecorded(attempts[id], record) ? nil : id
        }
    }

    private func isRecorded(_ attempt: Attempt?, _ record: Membership.Record) -> Bool {
        guard case .reached(let address) = attempt else { return false }
        // The transport may format the same address differently.
        return record.addresses.contains { $0 == address || (try? RaftAddress($0))?.description == address }
    }

    mutating func connected(_ id: NodeID) {
        connected.insert(id)
        nextWarnings[id] = nil
        // The member may have started after the last attempt.
        if case .failed = attempts[id] { attempts[id] = nil }
    }

    mutating func disconnected(_ id: NodeID) { connected.remove(id) }

    mutating func dialled(_ id: NodeID, at address: String?, _ engine: RaftEngine, now: Instant) {
        // The transport tries the recorded addresses first.
        tried[id] = engine.membership.slot(of: id).map { engine.membership.members[$0].addresses }
        if let address {
            attempts[id] = .reached(address)
            nextWarnings[id] = nil
        } else {
            attempts[id] = .failed(since: failingSince(id) ?? now)
            warnIfUndialled(id, engine, at: now)
        }
        planCheck(engine, at: now)
    }

    private func failingSince(_ id: NodeID) -> Instant? {
        if case .failed(let since) = attempts[id] { since } else { nil }
    }

    /// Warns once a minute while this leader drops the commands of a member, because it cannot connect to the member
    /// (rule N6). The first failures do not count: a node that starts connects to others before it listens.
    private mutating func warnIfUndialled(_ id: NodeID, _ engine: RaftEngine, at now: Instant) {
        guard !engine.hasReached(id), let slot = engine.membership.slot(of: id) else { return }
        let due = nextWarnings[id] ?? now + Self.pauses.lowerBound
        nextWarnings[id] = due
        guard engine.role == .leader, now >= due else { return }
        nextWarnings[id] = now + Self.pauses.upperBound
        let addresses = engine.membership.members[slot].addresses.joined(separator: ", ")
        let message =
            "node \(id) has connected to this leader, but does not answer at \(addresses), so it cannot forward "
            + "commands: open that address for this node, or correct it"
        tracer.warning(.peerUnreachable, "\(message)", fields: [.peer(id.rawValue), .address(addresses)])
    }

    // MARK: Recording what works

    /// Returns the members whose recorded addresses may be wrong. For itself, a node only compares the record with its
    /// own settings.
    private func misplaced(_ engine: RaftEngine) -> [Membership.Record] {
        engine.membership.members.filter { record in
            let id = record.member.id
            if isRecorded(attempts[id], record) { return false }
            if id == engine.member.id { return (configured[id] ?? []).contains { !isRecorded(.reached($0), record) } }
            return if case .reached = attempts[id] { true } else { false }
        }
    }

    /// Schedules a check if recorded addresses may be wrong. The delay gives a member that has just started time to
    /// listen on all its addresses.
    mutating func planCheck(_ engine: RaftEngine, at now: Instant) {
        guard !isCheckPlanned, !engine.hasFailed else { return }
        guard !misplaced(engine).isEmpty else {
            pause = Self.pauses.lowerBound
            return
        }
        isCheckPlanned = true
        queue.schedule(ClosureJob { [mailbox] in mailbox.post(.peer(.addressCheck)) }, at: now + pause)
        // Any other node must find a new leader soon.
        pause = engine.role == .leader ? min(2 * pause, Self.pauses.upperBound) : Self.pauses.lowerBound
    }

    /// Looks for members whose recorded addresses may be wrong. Tries the recorded addresses first.
    ///
    /// Only a leader can correct the address of another member. Any other node looks only to keep its status true.
    mutating func check(_ engine: RaftEngine, at now: Instant) {
        isCheckPlanned = false
        found = [:]
        for record in misplaced(engine) {
            let id = record.member.id
            let isOwn = id == engine.member.id
            let isDue = isOwn ? engine.leader != nil : tried[id] != record.addresses || now >= nextRetries[id] ?? now
            guard engine.role == .leader || isDue else { continue }
            nextRetries[id] = now + Self.pauses.upperBound
            var candidates = record.addresses
            // A node may be unable to reach itself where others do, as behind NAT. So it does not judge alone.
            if !isOwn || engine.others.isEmpty {
                if case .reached(let address) = attempts[id] { candidates.append(address) }
                candidates += configured[id] ?? []
            }
            // A clone finds its original at the recorded address, and so never advertises its own.
            _ = transport.findNode(id, at: candidates[...], stopsIfUnresponsive: isOwn) { [mailbox] result in
                if (try? result.get().address).map(record.addresses.contains) != true {
                    mailbox.post(.peer(.notFound(id, at: record.addresses)))
                }
                switch result {
                case .success(let found): mailbox.post(.peer(.found(id, at: found.address)))
                case .failure(let error): if isOwn, !error.isUnresponsive { mailbox.post(.peer(.ownAddressVacated)) }
                }
            }
        }
        planCheck(engine, at: now)
    }

    /// Remembers that the check has tried these recorded addresses of a member in vain.
    mutating func notFound(_ id: NodeID, at recorded: [String]) { tried[id] = recorded }

    /// Keeps an address at which the check has found a member.
    /// - Returns: The result of `nextChange`.
    mutating func found(_ id: NodeID, at address: String, _ engine: RaftEngine) -> Input? {
        attempts[id] = .reached(address)
        guard let slot = engine.membership.slot(of: id) else { return nil }
        if !isRecorded(.reached(address), engine.membership.members[slot]) { found[id] = address }
        return nextChange(engine)
    }

    /// Returns a membership change that records the addresses that work; nil if there are none, or while another change
    /// is in progress. If the change fails, the next check finds these addresses again.
    mutating func nextChange(_ engine: RaftEngine) -> Input? {
        guard engine.role == .leader, engine.change == nil, engine.effective.id == engine.committed.id else {
            return nil
        }
        let moved = engine.membership.members.compactMap { record in
            found[record.member.id].map { (id: record.member.id, address: $0) }
        }
        found = [:]
        guard !moved.isEmpty else { return nil }
        for (id, address) in moved {
            tracer.notice(
                .memberMoved,
                "node \(id) answers at \(address), not at its recorded address: the leader corrects the configuration",
                fields: [.peer(id.rawValue), .address(address)])
        }
        let changes: [MembershipChange] = moved.map { .setAddresses($0.id, [$0.address]) }
        return .changeRequested(Self.call, ChangeRequest(changes, expected: engine.effective.id))
    }

    // MARK: Members that have moved

    /// Sends the addresses in this node's settings to the leader, or as the leader to all other members.
    mutating func advertise(directory: UInt64, _ engine: RaftEngine, at now: Instant) {
        guard let leader = engine.leader, !engine.hasFailed else { return }
        let own = engine.member
        attempts[own.id] = .failed(since: now)
        let addresses = (configured[own.id] ?? []).filter { $0.utf8.count <= 1024 }.prefix(16)
        let message = Advertisement(node: own.id, directory: directory, addresses: Array(addresses))
        for receiver in leader == own ? engine.others : [leader] {
            transport.send(Envelope(from: own, to: receiver, message: .advertisement(message)))
        }
    }

    /// Probes the addresses that a member has advertised, after its recorded ones. The message alone proves nothing
    /// (rule N6).
    /// - Parameter isSameDirectory: Whether the sender has the data directory that this node last found at the member's
    ///   address, and not a copy of it.
    func probe(
        _ advertised: [String], of member: Member, isSameDirectory: Bool, _ engine: RaftEngine, at now: Instant
    ) {
        guard let slot = engine.membership.slot(of: member), isSameDirectory, mayMove(member, engine) else { return }
        let record = engine.membership.members[slot]
        let hasLeft =
            switch attempts[member.id] {
            case .failed(let since): now - since >= engine.options.electionTimeout.upperBound
            // The settings of this node have another address too.
            case .reached: !isRecorded(attempts[member.id], record)
            case nil: false
            }
        guard hasLeft else { return }
        let cluster = engine.hard.cluster
        _ = transport.findNode(member.id, at: (record.addresses + advertised)[...], stopsIfUnresponsive: true) {
            [mailbox] result in
            guard case .success(let (address, identity)) = result, identity.member == member,
                identity.cluster == cluster, !record.addresses.contains(address)
            else { return }
            mailbox.post(.peer(.foundMoved(member, at: address)))
        }
    }

    /// Returns whether a member is this node's leader, or a follower that has all the data that it has acknowledged.
    private func mayMove(_ member: Member, _ engine: RaftEngine) -> Bool {
        engine.role == .leader ? engine.trusts(member) : engine.leader == member
    }

    /// Keeps an advertised address at which the probe has found its member, or confirms it to that leader.
    /// - Returns: The result of `nextChange`.
    mutating func found(moved member: Member, at address: String, _ engine: RaftEngine) -> Input? {
        guard mayMove(member, engine), !engine.hasFailed else { return nil }
        if engine.role == .leader {
            found[member.id] = address
        } else {
            let confirmation = Advertisement(node: member.id, addresses: [address])
            transport.send(Envelope(from: engine.member, to: member, message: .advertisement(confirmation)))
        }
        return nextChange(engine)
    }

    /// Keeps an address that this leader has advertised, and at which a follower has found it.
    /// - Returns: The result of `nextChange`.
    mutating func confirm(_ addresses: [String], by follower: Member, _ engine: RaftEngine) -> Input? {
        let own = engine.member.id
        guard engine.trusts(follower), failingSince(own) != nil, let slot = engine.ownSlot,
            let address = addresses.first,
            configured[own]?.contains(address) == true, !isRecorded(.reached(address), engine.membership.members[slot])
        else { return nil }
        found[own] = address
        return nextChange(engine)
    }

    // MARK: Changes by operators

    /// Tries the new addresses of members before a membership change records them. Otherwise a wrong address could stay
    /// unnoticed while existing connections still work.
    /// - Returns: false if no address can be tried. Otherwise mail follows that continues or fails the call.
    func testAddresses(of request: ChangeRequest, for call: CallID, _ engine: RaftEngine) -> Bool {
        guard engine.role == .leader, request.validationError(inEffect: engine.effective.id) == nil else {
            return false
        }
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
    /// - Parameter stopsIfUnresponsive: Whether to fail at an address whose process hangs, because it may be the node.
    /// - Returns: false if this transport cannot identify nodes; `completion` is then not called.
    fileprivate func findNode(
        _ id: NodeID, at addresses: ArraySlice<String>, stopsIfUnresponsive: Bool = false,
        completion: @escaping @Sendable (Result<(address: String, identity: NodeIdentity), TransportError>) -> Void
    ) -> Bool {
        guard let address = addresses.first else {
            completion(.failure(TransportError("no address is given")))
            return true
        }
        return identifyNode(at: address, expecting: id) { [weak self] answer in
            let reason: String
            switch answer {
            case .success(let found) where found.member.id == id: return completion(.success((address, found)))
            case .success(let found): reason = "node \(found.member.id) answers at \(address)"
            case .failure(let error) where error.isUnresponsive && stopsIfUnresponsive:
                return completion(.failure(error))
            case .failure(let error): reason = "\(address): \(error)"
            }
            let rest = addresses.dropFirst()
            if !rest.isEmpty, let self,
                self.findNode(id, at: rest, stopsIfUnresponsive: stopsIfUnresponsive, completion: completion)
            {
                return
            }
            completion(.failure(TransportError(reason)))
        }
    }
}
