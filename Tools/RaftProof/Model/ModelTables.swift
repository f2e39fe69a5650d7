import RaftCore
import RaftMembership

/// Tables of all distinct nodes, messages and logs. States refer to them by number.
struct ModelTables: Sendable {
    /// Facts about a node that the checker needs in every state.
    struct Summary: Sendable {
        var disk: LogHandle
        var memory: LogHandle
        var committed: LogHandle
        var committedIndex: UInt32
        var ledTerms: UInt64
        var term: UInt64
        var isLeader: Bool
        /// Whether the node knows another node as its leader.
        var isFollowing: Bool
        var isAmnesiac: Bool
        var isRemoved: Bool
        /// The log covered by the snapshot that the disk names.
        var covered: LogHandle
        /// The `ModelErrand`s that can be done next, as a bit set.
        var errands: UInt8
        var suspects: UInt8
        /// The armed `ModelMoment`s, as a bit set.
        var armed: UInt16
        var writes: UInt8
        var durableWrites: UInt8
    }

    let renaming: Renaming
    var logs = LogTree()
    private(set) var servers: [ModelServer] = []
    private(set) var summaries: [Summary] = []
    /// The fingerprints of each node, one for each renaming.
    private(set) var serverFingerprints: [UInt64] = []
    private var serverNumbers: [UInt64: UInt32] = [:]

    private(set) var messages: [ModelMessage] = []
    private(set) var addressees: [UInt8] = []
    private(set) var links: [UInt8] = []
    private(set) var messageFingerprints: [UInt64] = []
    private var messageNumbers: [UInt64: UInt32] = [:]

    private(set) var results: [LocalResult] = []
    private(set) var sends: [UInt32] = []
    private(set) var violations: [ModelViolation] = []
    private var resultNumbers: [UInt64: Int32] = [:]

    /// Whether to compare the next steps of nodes that are treated as equal.
    let auditsIdentity: Bool
    private(set) var audits = 0
    /// The first error that an audit found.
    private(set) var wronglyTaken: String?

    /// The possible membership changes, by number.
    let changes: [[MembershipChange]]

    init(_ renaming: Renaming, changes: [[MembershipChange]], auditsIdentity: Bool) {
        self.renaming = renaming
        self.changes = changes
        self.auditsIdentity = auditsIdentity
    }

    mutating func number(of server: ModelServer) -> UInt32 {
        let fingerprints = server.fingerprints(renaming, logs)
        if let known = serverNumbers[fingerprints[0]] {
            if auditsIdentity { audit(server, takenFor: servers[Int(known)]) }
            return known
        }
        let number = UInt32(servers.count)
        precondition(number < 1 << 24, "too many states of single nodes")
        serverNumbers[fingerprints[0]] = number
        servers.append(server)
        serverFingerprints += fingerprints
        let engine = server.engine
        var armed: UInt16 = 0
        for moment in ModelMoment.allCases where engine.isArmed(moment) { armed |= 1 << moment.rawValue }
        var errands: UInt8 = 0
        for errand in ModelErrand.allCases where server.errands.isDue(errand) { errands |= 1 << errand.rawValue }
        summaries.append(
            Summary(
                disk: server.disk, memory: server.memory, committed: server.ghost.committed,
                committedIndex: UInt32(logs.lastIndex(of: server.ghost.committed).rawValue),
                ledTerms: server.ghost.ledTerms, term: engine.term.rawValue, isLeader: engine.role == .leader,
                isFollowing: engine.role == .follower && engine.leader != nil, isAmnesiac: server.ghost.isAmnesiac,
                isRemoved: engine.isRemoved, covered: server.base?.held.log ?? .empty, errands: errands,
                suspects: server.ghost.suspects, armed: armed, writes: UInt8(server.writes.count),
                durableWrites: UInt8(server.writes.filter(\.isDurable).count)))
        return number
    }

    mutating func number(of message: ModelMessage) -> UInt32 {
        let fingerprints = renaming.fingerprints(
            content: message.fingerprint, names: [message.from, message.to])
        if let known = messageNumbers[fingerprints[0]] { return known }
        let number = UInt32(messages.count)
        precondition(number < 1 << 28, "too many messages")
        messageNumbers[fingerprints[0]] = number
        messages.append(message)
        addressees.append(UInt8(message.to))
        links.append(UInt8(message.from << 4 | message.to))
        messageFingerprints += fingerprints
        return number
    }

    /// Returns the result of giving `input` to `server`, from the cache if possible.
    mutating func result(of input: LocalInput, on server: UInt32) -> LocalResult {
        let key = input.key(server)
        if let known = resultNumbers[key] { return results[Int(known)] }
        let result = run(input, on: server)
        resultNumbers[key] = Int32(results.count)
        results.append(result)
        return result
    }

    private mutating func run(_ input: LocalInput, on server: UInt32) -> LocalResult {
        let step = step(input, on: servers[Int(server)])
        let after = number(of: step.result)
        let first = Int32(sends.count)
        for message in step.sends + step.heartbeats { sends.append(number(of: message)) }
        var violation: Int32 = -1
        if let found = step.violation {
            violation = Int32(violations.count)
            violations.append(found)
        }
        return LocalResult(
            server: after, firstSend: first, sendCount: UInt8(step.sends.count),
            heartbeatCount: UInt8(step.heartbeats.count), landmarks: step.landmarks, violation: violation)
    }

    private mutating func step(_ input: LocalInput, on server: ModelServer) -> ServerStep {
        var step = ServerStep(server)
        switch input.kind {
        case .deliver: step.deliver(messages[Int(input.number)], at: input.moment, &logs)
        case .complete: step.complete(Int(input.detail), &logs)
        case .deadline: step.run(.deadlineReached, at: input.moment, &logs)
        case .propose: step.propose(input.detail, &logs)
        case .read: step.requestRead(UInt64(input.detail), sees: LogIndex(UInt64(input.number)), &logs)
        case .followerRead:
            step.requestFollowerRead(UInt64(input.detail), sees: LogIndex(UInt64(input.number)), &logs)
        case .change: step.change(changes[Int(input.detail)], &logs)
        case .transfer: step.transfer(to: Int(input.detail), &logs)
        case .crash: step.crash(durable: Int(input.detail), &logs)
        case .forget: step.forget(&logs)
        case .snapshot: step.requestSnapshot(input.detail, &logs)
        case .errand: step.run(input.errand, at: input.moment, &logs)
        case .deliverUnknownKind: step.receiveUnknownKind(messages[Int(input.number)].envelope, &logs)
        case .deliverWithoutEntries: step.receiveWithoutEntries(messages[Int(input.number)].envelope, &logs)
        case .deliverFromEarlierIncarnation:
            step.receiveFromEarlierIncarnation(messages[Int(input.number)].envelope, &logs)
        }
        return step
    }

    // MARK: Audit of node identity

    /// Gives two nodes that are treated as equal the same inputs and compares the results.
    private mutating func audit(_ server: ModelServer, takenFor known: ModelServer) {
        var inputs = [LocalInput.propose(1), .read(1, sees: 0), .crash(durable: server.writes.count)]
        for moment in ModelMoment.allCases where server.engine.isArmed(moment) { inputs.append(.deadline(moment)) }
        for position in server.writes.indices { inputs.append(.complete(position)) }
        inputs.append(.snapshot(0))
        for errand in ModelErrand.allCases where server.errands.isDue(errand) {
            inputs.append(.errand(errand, at: .recent))
        }
        let sent = messages.indices.filter { messages[$0].to == server.slot }.suffix(6)
        for number in sent { inputs.append(.deliver(UInt32(number), at: .recent)) }
        for input in inputs {
            audits += 1
            let one = step(input, on: known)
            let other = step(input, on: server)
            func content(_ step: ServerStep) -> [UInt64] {
                [step.result.fingerprints(renaming, logs)[0]]
                    + (step.sends + step.heartbeats).map {
                        renaming.fingerprints(content: $0.fingerprint, names: [$0.from, $0.to])[0]
                    }
            }
            if content(one) != content(other) || one.violation?.property != other.violation?.property {
                wronglyTaken = "two node states count as equal, but differ after \(input)"
            }
        }
    }
}
