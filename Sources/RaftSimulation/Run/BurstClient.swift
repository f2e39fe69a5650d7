import RaftCore
import RaftMembership
import RaftTesting

/// The client that sends many commands to a node at one instant, during phase 1.
///
/// Most come from tasks in the node's process, which propose one command or a batch, or submit several, and may be
/// cancelled. The others come from remote clients. Each is a ``TaggedCommand`` with the number of its call, and some
/// are large.
///
/// Unchecked, because a simulation is confined to one thread.
final class BurstClient<Work: Workload>: @unchecked Sendable {
    private typealias Node = SimulatedCluster<Work.Machine>.Node
    private typealias Command = WatchedCommand<Work.Machine.Command>
    private typealias Outcome = Result<Work.Machine.Output, RaftError>

    /// The size from which a command exceeds all the byte limits of a plan with low limits.
    private static var largeSize: Int { 2048 }

    private unowned let pool: ClientPool<Work>
    private let core: ClusterCore
    private var random: SeededRandom
    private var tasks: [SimulatedTask] = []
    private var batches: [Range<Int>] = []
    private var pipelines: [Range<Int>] = []
    private var remoteCalls: Set<Int> = []
    /// The calls whose tasks were cancelled after their submission.
    private var detachedCalls: [Int] = []
    /// The entry at which the command of each call was applied, in the log up to `searchedThrough`.
    private var indexes: [Int: LogIndex] = [:]
    private var searchedThrough = LogIndex.zero
    private var isOver = false

    init(of pool: ClientPool<Work>) {
        self.pool = pool
        core = pool.core
        random = SeededRandom(seed: pool.core.seed, of: .bursts)
    }

    // MARK: Sending

    func start() {
        // Bursts that follow each other closely meet the commits and the queues of earlier ones.
        let pause = random.next(in: random.chance(400) ? 0...10_000_000 : 0...2_000_000_000)
        core.world.after(pause) { [unowned self] in
            guard !core.areFaultsOver, !core.world.isForked else { return }
            let node = (random.chance(500) ? pool.cluster.leader : nil) ?? random.pick(core.nodes)
            for _ in 0..<random.pick([1, 1, 2, 3, 6]) {
                send(to: node)
            }
            start()
        }
    }

    private func send(to node: SimulatedNode) {
        guard let process = node.process, let raft = pool.cluster.raft(node) else { return }
        if random.chance(250) {
            guard let (number, _) = beginCall(at: process) else { return }
            remoteCalls.insert(number)
            return pool.propose(number, isRemote: true, on: raft) { [unowned self] error in
                if error == nil { core.world.coverage.add(.remoteAnswered) }
            }
        }
        guard !raft.waitsForFormation, !raft.driver.engine.membership.isEmpty else { return }
        let isBatch = random.chance(400)
        let isPipeline = isBatch && random.chance(400)
        let first = pool.calls.count
        let commands = (0..<(isBatch ? random.pick([1, 2, 3, 6]) : 1)).compactMap { _ in
            beginCall(at: process)?.command
        }
        guard !commands.isEmpty else { return }
        let numbers = first..<pool.calls.count
        let task = SimulatedTask(in: process) { [unowned self] in
            guard !isPipeline else { return handle(await submit(commands, as: numbers, on: raft), of: numbers) }
            handle(await Self.propose(commands, asBatch: isBatch, on: raft), of: numbers)
        }
        tasks.append(task)
        if isPipeline {
            pipelines.append(numbers)
        } else {
            batches.append(numbers)
        }
        for number in numbers {
            pool.calls[number].task = task
            pool.calls[number].batch = numbers
            pool.calls[number].isInPipeline = isPipeline
        }
        guard random.chance(150) else { return }
        guard random.chance(800) else { return task.cancel() }
        core.world.after(random.next(in: 0...random.pick([0, 1_000_000, 100_000_000]))) { [unowned self] in
            task.cancel()
            guard !task.isRunnable, !task.hasReturned else { return }
            core.world.fail("W13", "the task of call \(first) was cancelled, and still waits for node \(node.id)")
        }
    }

    private func beginCall(at process: SimulatedProcess) -> (number: Int, command: Command)? {
        guard let (number, command) = pool.beginSideCall(at: process), let plain = pool.calls[number].payload else {
            return nil
        }
        let padding = random.chance(200) ? random.index(below: 2 * Self.largeSize) : 0
        let payload = TaggedCommand.encode(plain, tag: number, padding: padding)
        pool.calls[number].payload = payload
        return (number, Command(bytes: payload, command: command))
    }

    private static func propose(_ commands: [Command], asBatch isBatch: Bool, on raft: Node) async -> [Outcome] {
        do throws(RaftError) {
            return isBatch ? try await raft.propose(batch: commands) : [.success(try await raft.propose(commands[0]))]
        } catch {
            return commands.map { _ in .failure(error) }
        }
    }

    private func submit(_ commands: [Command], as numbers: Range<Int>, on raft: Node) async -> [Outcome] {
        var pending: [PendingOutput<Work.Machine.Output>] = []
        for command in commands {
            do { pending.append(try await raft.submit(command)) } catch {
                pending.append(PendingOutput { () throws(RaftError) in throw error })
            }
            if !isOver, random.chance(500) {
                await pause()
            }
        }
        for number in numbers where !isOver {
            pool.calls[number].isInPipeline = false
        }
        var outcomes: [Outcome] = []
        for output in pending {
            do { outcomes.append(.success(try await output.value)) } catch { outcomes.append(.failure(error)) }
        }
        return outcomes
    }

    /// Suspends the current task for up to an election, or until it is cancelled.
    private func pause() async {
        let time = random.next(in: 0...random.pick([1_000_000, 1_000_000_000]))
        try? await CancellableCall<Void>.run(ifCancelled: .cancelledWait) { call in
            core.world.after(time) { call.complete(with: .success(())) }
        }
    }

    /// Lets all tasks return, without effect on the run.
    func discardTasks() {
        isOver = true
        for task in tasks {
            task.discard()
        }
    }

    // MARK: Outcomes

    private func handle(_ outcomes: [Outcome], of numbers: Range<Int>) {
        guard !isOver else { return }
        guard outcomes.count == numbers.count else {
            return core.world.fail("W1", "a batch of \(numbers.count) commands has \(outcomes.count) outcomes")
        }
        for (number, outcome) in zip(numbers, outcomes) {
            switch outcome {
            case .success(let output):
                guard let index = index(of: number) else {
                    return core.world.fail("W3", "call \(number) has an output, but its command is not committed")
                }
                core.world.coverage.add(.taskAnswered)
                pool.proposed(number, .success((output, index)))
            case .failure(let error):
                if error == .cancelledBeforeSending { core.world.coverage.add(.cancelledBeforeSending) }
                if error == .cancelledAfterSending { detachedCalls.append(number) }
                pool.proposed(number, .failure(error))
            }
        }
    }

    /// Returns the committed entry at which the command of a call is applied; nil if there is none so far.
    private func index(of number: Int) -> LogIndex? {
        while let entry = core.properties.committedEntry(at: searchedThrough.next) {
            searchedThrough = searchedThrough.next
            guard entry.kind(at: 0) == .command, let tag = entry.withPayload(at: 0, { TaggedCommand.tag(of: $0) }),
                core.properties.sessionFate(at: searchedThrough) ?? .executed == .executed
            else { continue }
            indexes[tag] = searchedThrough
            if entry.byteCount >= Self.largeSize { core.world.coverage.add(.largeCommandApplied) }
            if remoteCalls.contains(tag), entry.extensions(at: 0)?.forwarded != nil {
                core.world.fail("W11", "a member has forwarded call \(tag) of a remote client in its own session")
            }
        }
        return indexes[number]
    }

    /// Checks that commands are applied in their order, and those of a batch without a gap (rules W1, W6, W14).
    func judge() throws(Violation) {
        for pipeline in pipelines {
            let applied = pipeline.compactMap { index(of: $0) }
            guard applied == applied.sorted() else {
                let what = "the commands that were submitted from call \(pipeline.lowerBound) on are entries \(applied)"
                throw Violation(property: "W14", what: what, at: core.world.now)
            }
        }
        for batch in batches where batch.count > 1 {
            let applied = batch.map { index(of: $0) }
            let prefix = applied.prefix { $0 != nil }.compactMap { $0 }
            guard prefix == applied.compactMap({ $0 }).sorted() else {
                let places = applied.map { $0?.description ?? "none" }.joined(separator: ", ")
                let what = "the batch from call \(batch.lowerBound) on has a gap or another order: entries \(places)"
                throw Violation(property: "W1", what: what, at: core.world.now)
            }
            guard !prefix.isEmpty else { continue }
            core.world.coverage.add(prefix.count == batch.count ? .batchApplied : .batchPartlyApplied)
        }
        core.world.coverage.add(.cancelledAndApplied, detachedCalls.count { index(of: $0) != nil })
    }
}
