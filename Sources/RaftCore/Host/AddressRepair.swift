import RaftMembership
import RaftTracing

/// Finds members whose addresses changed without a membership change, for example because all hosts got new ones.
///
/// Each node also tries the member addresses in its own settings, and the leader records those that work.
struct AddressRepair {
    private enum Attempt {
        case reached(String)
        /// The member answers at none of its addresses.
        case failed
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
            guard id != engine.member.id, connected.contains(id), let attempt = attempts[id],
                !isRecorded(attempt, record)
            else { return nil }
            return id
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
        attempts[id] = address.map { .reached($0) } ?? .failed
        if address == nil { warnIfUndialled(id, engine, at: now) } else { nextWarnings[id] = nil }
        planCheck(engine, at: now)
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
        tracer.warning(.peerUndialled, "\(message)", fields: [.peer(id.rawValue), .address(addresses)])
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
        pause = min(2 * pause, Self.pauses.upperBound)
    }

    /// Looks for members whose recorded addresses may be wrong, if this node leads. Tries the recorded addresses first.
    mutating func check(_ engine: RaftEngine, at now: Instant) {
        isCheckPlanned = false
        found = [:]
        for record in misplaced(engine) where engine.role == .leader {
            let id = record.member.id
            var candidates = record.addresses
            if case .reached(let address) = attempts[id] { candidates.append(address) }
            candidates += configured[id] ?? []
            _ = transport.findNode(id, at: candidates[...]) { [mailbox] result in
                if case .success(let address) = result { mailbox.post(.peer(.found(id, at: address))) }
            }
        }
        planCheck(engine, at: now)
    }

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

    // MARK: Changes by operators

    /// Tries the new addresses of members before a membership change records them. Otherwise a wrong address could stay
    /// unnoticed while existing connections still work.
    /// - Returns: false if no address can be tried. Otherwise mail follows that continues or fails the call.
    func testAddresses(of request: ChangeRequest, for call: CallID, _ engine: RaftEngine) -> Bool {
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
    fileprivate func findNode(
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
