import RaftCore
import RaftMembership

/// One input to one node, with all its effects on that node, in order, and the properties that a single node can
/// violate.
///
/// Some work that is asynchronous in production happens at once here, where no property can tell the difference.
/// Applying a command only raises `applied`; only the state of a snapshot takes time (`ModelErrand`). Entries and
/// pieces of a snapshot body are read from storage before anything else happens, so late answers from storage are not
/// explored.
struct ServerStep {
    let before: ModelServer
    private(set) var engine: RaftEngine
    private(set) var hard: HardState
    private(set) var disk: LogHandle
    private(set) var base: ModelBase?
    private(set) var memory: LogHandle
    private(set) var writes: [ModelWrite]
    var errands: ModelErrands
    var ghost: ModelGhost

    private(set) var sends: [ModelMessage] = []
    private(set) var heartbeats: [ModelMessage] = []
    var landmarks: ModelLandmarks = []
    var violation: ModelViolation?
    /// The highest index that the engine ordered to be applied.
    var applied: LogIndex
    /// The log covered by the snapshot in the received message.
    private(set) var arriving = LogHandle.empty
    /// A snapshot body that is now complete, so that the disk may name the snapshot.
    var finished: (snapshot: ModelSnapshot, isReceived: Bool)?

    init(_ server: ModelServer) {
        before = server
        engine = server.engine
        hard = server.hard
        disk = server.disk
        base = server.base
        memory = server.memory
        writes = server.writes
        errands = server.errands
        ghost = server.ghost
        applied = server.engine.applySubmitted
    }

    var result: ModelServer {
        ModelServer(
            slot: before.slot, engine: engine, hard: hard, disk: disk, base: base, memory: memory, writes: writes,
            errands: errands, ghost: ghost)
    }

    // MARK: Inputs

    mutating func run(_ input: Input, at moment: ModelMoment, _ logs: inout LogTree) {
        feed(input, at: moment, &logs)
        if case .received(let envelope) = input { checkReception(of: envelope) }
        finish(&logs)
    }

    mutating func deliver(_ message: ModelMessage, at moment: ModelMoment, _ logs: inout LogTree) {
        arriving = message.log
        run(.received(message.envelope), at: moment, &logs)
    }

    mutating func propose(_ payload: UInt8, _ logs: inout LogTree) {
        landmarks.insert(ModelLandmarks(.proposal))
        let now = engine.setClock(to: .recent)
        let (count, refusal) = Admission.propose([[payload]], to: &engine, at: now)
        if (count == 0) != (refusal != nil) { fail("W1", "a proposal is not either accepted or refused") }
        carryOutEffects(&logs)
        finish(&logs)
    }

    /// Requests a read that must see everything up to `index`.
    mutating func requestRead(_ id: UInt64, sees index: LogIndex, _ logs: inout LogTree) {
        ghost.reads.append((id, index))
        run(.readRequested(ReadID(rawValue: id), .linearizable), at: .recent, &logs)
    }

    /// Requests a read from a follower, as the only read of an event-loop iteration (rules R7, R9).
    mutating func requestFollowerRead(_ id: UInt64, sees index: LogIndex, _ logs: inout LogTree) {
        ghost.reads.append((id, index))
        ghost.hasFollowerReads = true
        feed(.readRequested(ReadID(rawValue: id), .follower), at: .recent, &logs)
        run(.readRequestDue, at: .recent, &logs)
    }

    mutating func change(_ changes: [MembershipChange], _ logs: inout LogTree) {
        let newMembers = Membership.newMembers(in: changes).map { ModelRoot.member(Int($0.id.rawValue) - 1) }
        run(.changeRequested(CallID(rawValue: 1), ChangeRequest(changes, known: newMembers)), at: .recent, &logs)
    }

    mutating func transfer(to slot: Int, _ logs: inout LogTree) {
        run(
            .transferRequested(CallID(rawValue: 2), to: ModelRoot.member(slot).id, givesUp: false), at: .recent, &logs)
    }

    /// Tells the engine that the write at `position` is durable. The writes before it are durable too.
    mutating func complete(_ position: Int, _ logs: inout LogTree) {
        if position > 0 { landmarks.insert(ModelLandmarks(.outOfOrderCompletion)) }
        makeDurable(position + 1)
        let id = writes.remove(at: position).id
        run(.persisted(id), at: .recent, &logs)
    }

    /// Crashes and restarts the node. The first `count` of its writes are durable.
    mutating func crash(durable count: Int, _ logs: inout LogTree) {
        landmarks.insert(ModelLandmarks(.crash))
        if count < writes.count { landmarks.insert(ModelLandmarks(.lostWrite)) }
        if engine.snapshots.installing != nil || errands.receiving != nil {
            landmarks.insert(ModelLandmarks(.installCrash))
        }
        makeDurable(count)
        writes = []
        errands = ModelErrands()
        memory = disk
        ghost.reads = []
        // As `NodeStartup` does: all data is verified and the start is counted.
        hard.startCounter += 1
        do {
            let purged = base.flatMap { logs.prefix(of: disk, through: $0.purged) } ?? .empty
            var recovery = LogRecovery(base: logs.last(of: purged))
            for entry in logs.entries(of: disk) where entry.firstIndex > logs.lastIndex(of: purged) {
                try entry.withUnsafeBytes { try recovery.visit($0) }
            }
            engine = RaftEngine(
                EngineArguments(
                    options: engine.options, hardState: hard,
                    recovered: recovery.finish(hardState: hard, snapshot: base?.held.snapshot), seed: 1))
        } catch {
            fail("D3", "the data on disk cannot be recovered: \(error)")
            return
        }
        if hard.term < logs.last(of: disk).term || hard.commitHint > logs.lastIndex(of: disk) {
            fail("L7", "the hard state and the log on disk contradict each other")
        }
        applied = engine.applySubmitted
        run(.started, at: .recent, &logs)
    }

    /// Crashes and restarts the node. Its disk has lost the last durable entry (rules L3, M10).
    mutating func forget(_ logs: inout LogTree) {
        let last = logs.lastIndex(of: disk)
        guard last > max(1, base?.index ?? .zero), let rest = logs.prefix(of: disk, through: last.previous) else {
            return
        }
        landmarks.insert(ModelLandmarks(.amnesia))
        disk = rest
        hard.commitHint = min(hard.commitHint, last.previous)
        ghost.isAmnesiac = true
        crash(durable: 0, &logs)
    }

    private mutating func makeDurable(_ count: Int) {
        for position in 0..<count where !writes[position].isDurable {
            writes[position].isDurable = true
            hard = writes[position].hardState
            disk = writes[position].log
            base = writes[position].base
        }
    }

    // MARK: Effects

    /// Whether the node has a reason to fence itself: it has received an entry of an unknown kind.
    private var mayFence: Bool { landmarks.contains(ModelLandmarks(.unknownKind)) }

    private mutating func feed(_ input: Input, at moment: ModelMoment, _ logs: inout LogTree) {
        engine.step(input, at: moment)
        carryOutEffects(&logs)
    }

    private mutating func carryOutEffects(_ logs: inout LogTree) {
        let effects = engine.drainEffects()
        var answers: [Input] = []
        // The log in memory comes first because the checks of the other effects use it.
        for (batch, id) in zip(effects.writes, effects.writeIDs) { submit(batch, as: id, &logs) }
        for order in effects.orders {
            switch order {
            case .readEntries(let first, let last, let peer, let attempt):
                if first <= newestBase?.purged ?? .zero { fail("L4", "entry \(first) is read after it was compacted") }
                let batch = logs.entries(of: disk, from: first, through: last)
                answers.append(.entriesRead(batch, for: peer, attempt: attempt))
            case .apply(let index): apply(index, logs)
            case .readReady(let id, _): endRead(id, isAnswered: true)
            case .readFailed(let id, _): endRead(id, isAnswered: false)
            case .fence(let reason) where !mayFence:
                fail("no healthy node stops after an error", reason)
            case .trace(let event): recordEvent(event)
            case .takeSnapshot, .openSnapshot, .readSnapshot, .receiveSnapshot, .dropReceived, .restore, .callEnded,
                .haltForCorruption:
                carryOut(order, answers: &answers, logs)
            case .fence, .giveUpIncarnation, .membershipChanged, .identityChanged,
                .probeDisk, .openSnapshotStream, .roundTrip, .leadershipBegan, .leadershipEnded, .abandon:
                break
            }
        }
        for envelope in effects.messages { send(envelope, logs) }
        // The engine does not depend on when the state machine has applied commands, except for snapshots.
        if engine.appliedIndex < engine.applySubmitted, errands.restores.isEmpty {
            answers.append(.applied(through: engine.applySubmitted))
        }
        for answer in answers { feed(answer, at: .recent, &logs) }
    }

    private mutating func submit(_ batch: StorageBatch, as id: WriteID, _ logs: inout LogTree) {
        var log = memory
        if let index = batch.truncateAfter { log = logs.prefix(of: log, through: index) ?? log }
        if !batch.entries.isEmpty {
            guard batch.entries.firstIndex == logs.lastIndex(of: log).next else {
                fail("L7", "a write of entry \(batch.entries.firstIndex) follows \(logs.lastIndex(of: log))")
                return
            }
            log = logs.extend(log, by: batch.entries)
        }
        let base = compact(&log, by: batch, logs)
        memory = log
        writes.append(ModelWrite(id: id, hardState: batch.hardState ?? hard, log: log, base: base))
    }

    private mutating func send(_ envelope: Envelope, _ logs: LogTree) {
        // No node of the model is pristine, so none accepts this message.
        if case .adopt = envelope.message { return }
        // Incarnations never change in a model, so a suspect stays one.
        if case .outdatedIncarnation = envelope.message { return }
        check(envelope.message, to: envelope.to, logs)
        let message = ModelMessage(envelope, bringing: held(by: envelope.message, logs), logs)
        if case .heartbeat = envelope.message { heartbeats.append(message) } else { sends.append(message) }
    }

    private mutating func apply(_ index: LogIndex, _ logs: LogTree) {
        if index < applied { fail("C4", "applied goes back from \(applied) to \(index)") }
        guard let entries = logs.prefix(of: memory, through: index), logs.isPrefix(entries, of: disk) else {
            fail("C6", "entry \(index) is applied, but is not durable on the node")
            return
        }
        applied = index
    }

    private mutating func endRead(_ id: ReadID, isAnswered: Bool) {
        guard let position = ghost.reads.firstIndex(where: { $0.id == id.rawValue }) else {
            fail("R3", "a read completes that was never made or has already completed")
            return
        }
        let read = ghost.reads.remove(at: position)
        landmarks.insert(ModelLandmarks(isAnswered ? .readAnswered : .readFailed))
        if isAnswered, engine.role != .leader { landmarks.insert(ModelLandmarks(.followerReadAnswered)) }
        if isAnswered, applied < read.sees {
            fail(
                "linearizable reads (R1, R2, R9, C8)",
                "a read sees entries up to \(applied), but \(read.sees) was committed before it began")
        }
    }

    private mutating func recordEvent(_ event: EngineEvent) {
        switch event {
        case .roleChanged(let role, _):
            if role == .leader { landmarks.insert(ModelLandmarks(.election)) }
            if before.engine.role == .leader, role != .leader { landmarks.insert(ModelLandmarks(.stepDown)) }
        case .voteRejected: landmarks.insert(ModelLandmarks(.rejectedVote))
        case .configurationAdopted(_, let membership):
            if membership.isJoint { landmarks.insert(ModelLandmarks(.jointEntered)) }
            if before.engine.membership.isJoint, !membership.isJoint { landmarks.insert(ModelLandmarks(.jointLeft)) }
        case .removed: landmarks.insert(ModelLandmarks(.removed))
        case .electionStarted(_, let isPreVote) where !isPreVote && before.engine.role == .follower:
            landmarks.insert(ModelLandmarks(.transfer))
        case .truncated: landmarks.insert(ModelLandmarks(.repair))
        case .snapshotTaken: landmarks.insert(ModelLandmarks(.snapshotTaken))
        case .snapshotInstalled: landmarks.insert(ModelLandmarks(.snapshotInstalled))
        case .peerSuspect(let peer, _):
            ghost.suspects |= 1 << UInt8(peer.rawValue - 1)
            ghost.committedAtSuspicion = max(ghost.committedAtSuspicion, engine.commitIndex)
            landmarks.insert(ModelLandmarks(.suspect))
        case .protocolViolation(let what) where !mayFence:
            fail("no node breaks the protocol", what)
        default: break
        }
    }
}
