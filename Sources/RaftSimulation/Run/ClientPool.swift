import RaftCore
import RaftMembership
import RaftTesting

/// The clients of a simulation, each with one call at a time. They look for the leader, follow hints, give up after a
/// while, and record what they saw.
///
/// Unchecked, because a simulation is confined to one thread.
final class ClientPool<Work: Workload>: @unchecked Sendable {
    struct Client {
        /// The node that it considers the leader.
        var target: Int?
        /// The call that it waits for. It may have given up on earlier ones.
        var waitsFor: Int?
        /// The time when it gives up on that call.
        var giveUpTime = Instant.distantFuture
        /// Its own random source.
        var random: SeededRandom
        /// Its session, if it uses one.
        var session: Session?
        /// Whether a timeout event is scheduled. There is at most one for each client, however many calls it makes.
        var isWatching = false
    }

    struct Call {
        var client: Int
        /// The operation; nil for a call that opens a session.
        var operation: Work.Operation?
        var invoked: UInt64
        /// The command as written in the log; nil for a read.
        var payload: [UInt8]?
        var reading = ReadKind.linearizable
        /// The session command of which this is an attempt.
        var session: SessionCall?
        /// The index that a read must see (rule R1).
        var mustSee: LogIndex
        var process: SimulatedProcess
        /// The task that awaits the outcome; nil if a callback gets it.
        var task: SimulatedTask?
        /// The calls whose outcomes come together with this one, itself among them; nil outside a batch.
        var batch: Range<Int>?
        /// Whether its task has yet to submit this command or a later one, and so may wait for backpressure.
        var isInPipeline = false
        /// Whether the client knows the outcome or has given up.
        var isSettled = false
        /// Whether the node has answered.
        var hasEnded = false
    }

    let cluster: SimulatedCluster<Work.Machine>
    let core: ClusterCore
    let world: SimulatedWorld<Work.Machine>
    private var workload: Work
    private let plan: SimulationPlan
    var clients: [Client]
    var calls: [Call] = []
    var history: [WorkloadRecord<Work.Operation, Work.Answer>] = []
    private var rejected: [[UInt8]] = []
    /// The numbers of the calls of probes and bursts. No client waits for them.
    private var sideCalls: [Int] = []
    private lazy var bursts = BurstClient(of: self)
    /// The number of the first call that may still be open.
    private var firstOpen = 0
    private var isRunning = false
    var completed = 0
    var unknown = 0

    init(_ cluster: SimulatedCluster<Work.Machine>, _ workload: Work, plan: SimulationPlan) {
        self.cluster = cluster
        core = cluster.core
        world = SimulatedWorld(cluster)
        self.workload = workload
        self.plan = plan
        // The first one also owns the side calls.
        clients = (0..<max(1, plan.clients)).map { client in
            Client(
                random: SeededRandom(seed: plan.seed, of: .client, client), session: Self.session(of: client, plan))
        }
        core.write = { [unowned self] in probe(at: $0, completion: $1) }
        core.recountCalls = { [unowned self] in recountCalls(of: $0) }
        core.ended = { [unowned self] in processEnded($0) }
    }

    func start() {
        isRunning = true
        workload.start(in: world)
        for client in 0..<plan.clients { next(client) }
        if plan.clients > 0 { bursts.start() }
    }

    /// Releases the tasks that still wait, after the run.
    func discardTasks() { bursts.discardTasks() }

    func stop() {
        isRunning = false
        world.isEnding = true
    }

    private func next(_ client: Int) {
        guard isRunning else { return }
        var pause = clients[client].random.next(in: plan.thinkTime)
        if let rest = plan.rest, completed >= 1000, clients[client].random.chance(50) {
            pause += clients[client].random.next(in: rest)
        }
        // Phase 2 needs a steady load, but looks for no races.
        if core.areFaultsOver { pause += 50_000_000 }
        core.world.after(pause) { [unowned self] in call(client) }
    }

    // MARK: A call

    private func call(_ client: Int) {
        guard isRunning else { return }
        guard !core.pausesClients else { return core.world.after(500_000_000) { [unowned self] in next(client) } }
        let node = core.nodes[clients[client].target ?? clients[client].random.index(below: core.nodes.count)]
        if clients[client].random.chance(50) { clients[client].target = nil }
        guard let process = node.process, let raft = cluster.raft(node) else {
            clients[client].target = nil
            next(client)
            return
        }
        if attempt(client, on: process, raft) { return }
        let operation = nextOperation(of: client)
        guard let command = workload.command(for: operation) else {
            read(operation, of: client, at: process, raft)
            return
        }
        guard let payload = try? Work.Machine.encoded(command) else {
            preconditionFailure("a workload's command can be encoded")
        }
        if begin(operation, payload: payload, for: client, on: process, raft) { return }
        let number = begin(operation, of: client, at: process)
        calls[number].payload = payload
        propose(number, on: raft)
        wait(for: number)
    }

    /// Sends the command of a call, and handles its outcome.
    /// - Parameter isRemote: Whether it enters the node as the command of a remote client does.
    func propose(
        _ number: Int, as request: SessionRequest? = nil, isRemote: Bool = false,
        on raft: SimulatedCluster<Work.Machine>.Node, then observe: @escaping @Sendable (RaftError?) -> Void = { _ in }
    ) {
        guard let payload = calls[number].payload else { return }
        let witness = CallWitness(at: calls[number].process)
        let completion: CallbackProposal<Work.Machine.Output>.Completion = { [unowned self] result in
            witness.recordAnswer()
            proposed(number, result)
            if case .failure(let error) = result { observe(error) } else { observe(nil) }
        }
        // A daemon's clients have an entry of their own, for state machines whose outputs are bytes.
        guard isRemote, Work.Machine.Output.self == [UInt8].self,
            let traits = try? raft.release.traits(of: payload, atMost: raft.maximumCommandBytes)
        else { return raft.propose(encoded: payload, as: request, isRemote: isRemote, completion: completion) }
        raft.host.proposeForClient(payload, traits: traits, as: request, trace: nil) { [unowned self] result in
            if case .success = result { core.world.coverage.add(.remoteAnsweredWithBytes) }
            completion(result.map { (unsafeBitCast($0.output, to: Work.Machine.Output.self), $0.index) })
        }
    }

    /// Records a call with the workload's next command, for which no client waits. It is a part of the history like
    /// any other, as an operation of client 0.
    /// - Returns: The number of the call and its command; nil if the clients of this workload only read.
    func beginSideCall(at process: SimulatedProcess) -> (number: Int, command: Work.Machine.Command)? {
        for _ in 0..<100 {
            let operation = workload.nextOperation(of: 0, using: &clients[0].random)
            guard let command = workload.command(for: operation), let payload = try? Work.Machine.encoded(command)
            else { continue }
            sideCalls.append(calls.count)
            calls.append(
                Call(
                    client: 0, operation: operation, invoked: cluster.now, payload: payload, mustSee: .zero,
                    process: process))
            return (calls.count - 1, command)
        }
        return nil
    }

    /// Proposes the workload's next command for a `HealthProbe`.
    private func probe(at process: SimulatedProcess, completion: @escaping HealthProbe.Completion) {
        guard let raft = cluster.raft(process.node) else { return }
        guard let (number, _) = beginSideCall(at: process) else { return completion(nil) }
        propose(number, on: raft) { error in
            // A command that the state machine itself refuses has been committed and applied.
            completion(error?.code == .refused && error?.refusal(as: SwitchingLibrary.self) == nil ? nil : error)
        }
    }

    /// Reads in one of all the ways. Some are answered by the leader only, the others by any node.
    private func read(
        _ operation: Work.Operation, of client: Int, at process: SimulatedProcess,
        _ raft: SimulatedCluster<Work.Machine>.Node
    ) {
        let (kind, isAnywhere) = ReadMix.next(onlyByLease: isLeaseReader(client), using: &clients[client].random)
        var process = process
        var raft = raft
        let other = core.nodes[clients[client].random.index(below: core.nodes.count)]
        if isAnywhere, let otherProcess = other.process, let otherRaft = cluster.raft(other) {
            process = otherProcess
            raft = otherRaft
        }
        let number = begin(operation, of: client, at: process)
        calls[number].reading = kind
        raft.read(
            ReadGuarantee(kind: kind),
            proven: { [unowned self, witness = CallWitness(at: process)] in
                witness.recordAnswer()
                read(number, $0, proof: $1)
            })
        wait(for: number)
    }

    private func isLeaseReader(_ client: Int) -> Bool { client >= plan.clients - plan.leaseReaders }

    /// Returns the next operation. Some clients only read, if the workload has reads.
    private func nextOperation(of client: Int) -> Work.Operation {
        var operation = workload.nextOperation(of: client, using: &clients[client].random)
        var attempts = 0
        while isLeaseReader(client), workload.command(for: operation) != nil, attempts < 32 {
            operation = workload.nextOperation(of: client, using: &clients[client].random)
            attempts += 1
        }
        return operation
    }

    private func begin(_ operation: Work.Operation, of client: Int, at process: SimulatedProcess) -> Int {
        calls.append(
            Call(
                client: client, operation: operation, invoked: cluster.now,
                mustSee: core.properties.highestAcknowledged, process: process))
        clients[client].waitsFor = calls.count - 1
        return calls.count - 1
    }

    func wait(for number: Int) {
        guard !calls[number].isSettled else { return }
        let client = calls[number].client
        clients[client].giveUpTime = core.world.now + clients[client].random.next(in: 2_000_000_000...8_000_000_000)
        watch(client)
    }

    /// Gives up on a call that takes too long.
    private func watch(_ client: Int) {
        guard !clients[client].isWatching else { return }
        clients[client].isWatching = true
        core.world.at(clients[client].giveUpTime) { [unowned self] in
            clients[client].isWatching = false
            guard let number = clients[client].waitsFor else { return }
            if clients[client].giveUpTime <= core.world.now { giveUp(number) } else { watch(client) }
        }
    }

    func proposed(_ number: Int, _ result: Result<(output: Work.Machine.Output, index: LogIndex), RaftError>) {
        guard end(number), let payload = calls[number].payload, let operation = calls[number].operation else { return }
        switch result {
        case .success(let (output, index)):
            checkCommitted(payload, index)
            // These checks are about the moment of the answer, and a task continues later.
            if calls[number].task == nil { core.properties.answered(at: index, on: calls[number].process) }
            if let call = calls[number].session { checkFirst(call, output, at: index) }
            core.properties.highestAcknowledged = max(core.properties.highestAcknowledged, index)
            core.world.coverage.add(.proposalCommitted)
            settle(number, workload.answer(to: operation, output: output))
        case .failure(let error) where error.outcome == .rejected:
            core.world.coverage.add(.rejection(error))
            // Repeated session commands may be in the log without being applied.
            if calls[number].session == nil { rejected.append(payload) }
            reject(number, error)
        case .failure(let error)
        where plan.cluster.has(.library) && error.refusal(as: SwitchingLibrary.self) != nil:
            // The command is in the log, but the history must be right without it (rule C17).
            core.world.coverage.add(.refusedDuringSwitch)
            attemptWasRefused(number)
            reject(number, error)
        case .failure(let error) where error.code == .refused && mayHaveDroppedValue(of: error, in: calls[number]):
            settle(number, nil)
        case .failure(let error) where error.code == .refused:
            settle(number, workload.answer(to: operation, refusal: error))
        case .failure:
            core.world.coverage.add(.proposalUnknown)
            settle(number, nil)
        }
    }

    /// Returns whether a retry may have learned only that its command was refused, because the results of idempotency
    /// keys are at their limit (rule W12).
    private func mayHaveDroppedValue(of refusal: RaftError, in call: Call) -> Bool {
        refusal.refusalValue == nil && call.session != nil && clients[call.client].session?.usesKeys == true
            && core.options.raft.idempotencyKeyBytes < RaftOptions().idempotencyKeyBytes
    }

    /// Checks that the entry committed at `index` is this command, and was applied there (rule W3).
    private func checkCommitted(_ payload: [UInt8], _ index: LogIndex) {
        guard let entry = core.properties.committedEntry(at: index),
            entry.withPayload(at: 0, { $0.elementsEqual(payload) })
        else {
            core.world.fail("W3", "a command is reported as committed at \(index), but another one is there")
            return
        }
        if core.properties.sessionFate(at: index) ?? .executed != .executed {
            core.world.fail("W3", "a command is reported as committed at \(index), but was not applied there")
        }
    }

    private func read(
        _ number: Int, _ result: Result<WatchedMachine<Work.Machine>, RaftError>, proof: ReadProof?
    ) {
        guard end(number), let operation = calls[number].operation else { return }
        switch result {
        case .success(let watched):
            let state = watched.visible
            judge(calls[number], at: state.position, proof)
            core.world.coverage.add(.readAnswered)
            settle(number, workload.answer(to: operation, reading: state.machine))
        case .failure(let error):
            core.world.coverage.add(error.code == .tooStale ? .staleReadRejected : .readFailed)
            reject(number, error)
        }
    }

    /// Checks the guarantees of a read at the moment of its answer.
    private func judge(_ call: Call, at position: LogIndex, _ proof: ReadProof?) {
        core.properties.answeredRead(call.process.node)
        // A state on disk without copies is read on another queue, some time after the node has checked the guarantee.
        let isLate = core.options.isStored && !call.process.storeMakesCopies
        if case .stale(let age) = call.reading {
            core.world.coverage.add(.staleRead)
            core.properties.answeredStale(
                call.process.node, at: position, atMost: age + (isLate ? cluster.now - call.invoked : 0))
            return
        }
        if proof == .lease, !core.world.steers(.lateRead, if: isLate) {
            core.properties.answeredByLease(call.process.node)
        }
        switch call.reading {
        case .lease: core.world.coverage.add(proof == .lease ? .leaseRead : .leaseReadByRound)
        case .follower: core.world.coverage.add(.followerRead)
        default: break
        }
        guard position < call.mustSee else { return }
        core.world.fail(
            "R1",
            "node \(call.process.node.id) answers a \(call.reading) read at \(position) that must see \(call.mustSee)")
    }

    // MARK: Its end

    /// Marks a call as completed. Returns false if the answering process is dead, so that no client gets the answer.
    func end(_ number: Int) -> Bool {
        if calls[number].process.isDead { return false }
        if calls[number].hasEnded { core.world.fail("W1", "call \(number) ended twice") }
        calls[number].hasEnded = true
        core.world.trace.record(core.world.now, .call(calls[number].client, "call \(number) ends"))
        return true
    }

    private func settle(_ number: Int, _ answer: Work.Answer?) {
        let call = calls[number]
        guard !call.isSettled else { return }
        calls[number].isSettled = true
        guard call.session == nil, let operation = call.operation else {
            if let answer { settleAttempt(number, answer) } else { attemptIsUnknown(number) }
            if answer != nil, !plan.cluster.has(.idempotency) { clients[call.client].target = call.process.node.index }
            return goOn(number)
        }
        if answer == nil { unknown += 1 } else { completed += 1 }
        // A read without an answer proves nothing, and a stale read is checked by its age.
        let mayBeOld = if case .stale = call.reading { true } else { false }
        if !mayBeOld && (answer != nil || call.payload != nil) {
            history.append(
                WorkloadRecord(
                    client: call.client, operation: operation, answer: answer, invoked: call.invoked,
                    returned: answer == nil ? nil : cluster.now))
        }
        let isLeaders = call.payload != nil || call.reading == .linearizable || call.reading == .lease
        if answer != nil, isLeaders { clients[call.client].target = call.process.node.index }
        goOn(number)
    }

    /// Handles a rejected call. The error may name the leader.
    func reject(_ number: Int, _ error: RaftError) {
        if error.code == .overloaded { checkOverload(of: calls[number], error) }
        guard !calls[number].isSettled else { return }
        calls[number].isSettled = true
        attemptWasRejected(number, error)
        clients[calls[number].client].target = error.leader?.id.simulatedIndex
        goOn(number)
    }

    /// Checks that a call is rejected as overloaded only if the run can reach a limit (rules P8, W4, W12).
    ///
    /// The oracle knows when sessions and keys are at their limits. For the queues, recounts show a leak.
    private func checkOverload(of call: Call, _ error: RaftError) {
        let properties = core.properties
        _ = properties.sessionFate(at: properties.lastCommitted)
        let usesTable = call.session != nil || call.operation == nil
        let invoked = Instant(nanoseconds: core.world.now.rawValue - (cluster.now - call.invoked))
        let before = properties.count(committedBy: invoked)
        if usesTable, let index = properties.sessions.lastOverload, index.rawValue > before {
            return core.world.coverage.add(.tableFull)
        }
        let options = core.options
        let mayWait = call.payload != nil || usesTable
        let isLimited = options.hasSmallQueues || mayWait && (options.has(.space) || options.has(.transactions))
        guard !core.world.steers(.overloadedQueue, if: isLimited) else { return }
        core.world.fail("P8", "node \(call.process.node.id) is far from all limits, but rejects a call: \(error)")
    }

    func goOn(_ number: Int) {
        let client = calls[number].client
        guard clients[client].waitsFor == number else { return }
        clients[client].waitsFor = nil
        next(client)
    }

    private func giveUp(_ number: Int) {
        guard !calls[number].isSettled else { return }
        core.world.coverage.add(.callTimedOut)
        clients[calls[number].client].target = nil
        settle(number, nil)
    }

    /// Breaks the connections to a dead process.
    private func processEnded(_ process: SimulatedProcess) {
        for number in sideCalls where calls[number].process === process {
            settle(number, nil)
        }
        for (client, state) in clients.enumerated() {
            guard let number = state.waitsFor, calls[number].process === process else { continue }
            clients[client].target = nil
            settle(number, nil)
        }
    }

    // MARK: Judgement

    /// Checks that some queue of a process holds each command whose caller still waits (rule W1).
    private func recountCalls(of process: SimulatedProcess) {
        firstOpen = calls[firstOpen...].firstIndex { !$0.hasEnded && !$0.process.isDead } ?? calls.count
        let waiting = calls.indices[firstOpen...].filter {
            calls[$0].process === process && !calls[$0].hasEnded && calls[$0].payload != nil
                && calls[$0].task?.isRunnable != true && !calls[$0].isInPipeline
        }
        guard !waiting.isEmpty, let driver = process.driver else { return }
        let held = Set(driver.heldProposals.map(\.payload))
        for number in waiting {
            let awaited = calls[calls[number].batch ?? number..<number + 1]
            guard !awaited.contains(where: { $0.payload.map(held.contains) == true }) else { continue }
            core.world.fail("W1", "call \(number) is open, but no queue of node \(process.node.id) holds it")
        }
    }

    /// Returns calls to living processes that never completed; nil if there are none (rules W1, R3).
    func openCalls() -> String? {
        guard let number = calls.lastIndex(where: { !$0.hasEnded && !$0.process.isDead }) else { return nil }
        let call = calls[number]
        return "call \(number) on node \(call.process.node.id), a \(call.payload == nil ? "read" : "proposal") made at "
            + "\(call.invoked / 1_000_000) ms, never ended"
    }

    /// Checks what the clients saw.
    /// - Throws: a one-line description of the violation.
    func judge() throws {
        var allowed = world.proposed
        for call in calls { if let payload = call.payload { allowed[payload, default: 0] += 1 } }
        for payload in rejected { allowed[payload, default: 0] -= 1 }
        for entry in core.properties.committed where entry.kind(at: 0) == .command {
            // A command of a session may be in the log several times, and is applied once (rules W4, W6).
            if let fate = core.properties.sessionFate(at: entry.firstIndex), fate != .executed { continue }
            let payload = entry.withPayload(at: 0) { [UInt8]($0) }
            if core.properties.times.timerCommands.contains(payload) { continue }
            allowed[payload, default: 0] -= 1
            if allowed[payload, default: 0] < 0 {
                throw Violation(
                    property: entry.extensions(at: 0)?.forwarded == nil ? "W1" : "W8",
                    what: "the command at \(entry.firstIndex) was reported as rejected, or is there twice",
                    at: core.world.now)
            }
        }
        try bursts.judge()
        closeHistory()
        try workload.check(history)
    }
}
