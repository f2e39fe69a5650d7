public import RaftMembership
public import RaftTracing
import Synchronization

/// A running Raft node, embedded in your program.
///
/// ```swift
/// let raft = try await Raft.start(
///     Counter(), as: 1, storage: .lmdb(at: "counter/1"), transport: .unix(listeningOn: "unix:counter/1.sock"))
/// try await raft.bootstrap([1: "unix:counter/1.sock"])
/// let total = try await raft.propose(5)
/// await raft.shutdown()
/// ```
///
/// It is safe to call from any task. Every call completes, with a value or with a `RaftError` that says what happened.
/// Every member accepts commands and reads. Only the leader changes the membership.
///
/// A call that waits for the cluster throws `cancelled` as soon as its task is cancelled. That only detaches the
/// caller: a command that was already submitted continues, and its outcome is *unknown* (rule W13).
public final class Raft<Machine: StateMachine>: Sendable {
    package let driver: Driver
    package let host: NodeHost
    @usableFromInline let mailbox: Mailbox
    package let tracer: RaftTracer
    /// Whether calls are traced.
    @usableFromInline let hasSpans: Bool
    package let options: RaftOptions
    package let maximumCommandBytes: Int
    /// The versions of the state machine that this program knows.
    package let release: StateMachineRelease
    /// Whether the state machine delegates to another one, and its commands are bytes.
    @usableFromInline let isWrapper: Bool
    /// The limit of the commands of ``submit(_:)`` that are in flight.
    @usableFromInline let window: SubmissionWindow
    /// Whether reads get copies of the state machine. Otherwise they run on threads for readers (rule C13).
    package let readsCopies: Bool
    /// Whether the state machine keeps its state on disk.
    package let isStored: Bool
    let openBackups = BackupSlot.Count()
    /// The state on disk; nil for a state machine in memory.
    let store: StateStore?
    /// The record of the state machine's present work, which outlives the process.
    package let crashes: CrashCounter
    let formation = FormationWait()
    let bootstrapDelay: Duration
    /// Returns the problems of an on-disk state. Any thread may call it.
    package let machineProblems: @Sendable () -> [RaftProblem]
    private let replayCheck: ReplayCheck?
    let shutdownClock: ShutdownClock
    private let termination: Termination
    private let isShuttingDown = Atomic<Bool>(false)
    /// The completion of the first call of ``shutdown()``.
    private let shutdownEnd = Termination()

    /// Creates a node on open storage. It takes no part in its cluster before `begin`.
    package init(
        _ machine: Machine, _ startup: NodeStartup, opened: NodeStartup.Opened, transport: any Transport,
        environment: any RuntimeEnvironment, storageQueue: any SerialQueue, probe: (any EngineProbe)? = nil
    ) {
        let termination = Termination()
        let release = StateMachineRelease(of: machine)
        let recovered = opened.recovered
        bootstrapDelay = startup.options.bootstrapDelay ?? transport.longestReconnectPause * 2
        var arguments = EngineArguments(
            options: startup.options, hardState: opened.hardState, recovered: recovered, seed: environment.random())
        arguments.secret = RandomKey(drawing: environment.random)
        arguments.versions = release.versions
        arguments.versions.machine = opened.usableVersion ?? release.versions.machine
        arguments.isStored = opened.store != nil
        arguments.bootstrapDelay = bootstrapDelay.nanoseconds
        let engine = RaftEngine(arguments)
        host = NodeHost(
            startup, engine, storage: opened.storage, storageQueue: storageQueue, peers: opened.peers,
            transport: transport, environment: environment)
        driver = Driver(machine, engine, on: host, guards: opened.guards, store: opened.store, tracer: startup.tracer) {
            termination.end($0)
        }
        probe?.created(with: arguments)
        driver.observer.probe = probe
        mailbox = host.mailbox
        tracer = startup.tracer
        hasSpans = tracer.hasSpans
        // A command would overtake one that is heavy (rule C21).
        window = SubmissionWindow(startup.options, before: mailbox, isSerial: release.hasHeavyCommands)
        store = opened.store
        crashes = opened.guards.crashes
        replayCheck = opened.guards.replayCheck
        shutdownClock = opened.guards.replayCheck?.shutdown ?? ShutdownClock(clock: environment.readClock)
        options = startup.options.options
        maximumCommandBytes = startup.options.maximumCommandBytes
        self.release = release
        isWrapper = machine is any StateMachineWrapper
        readsCopies = opened.store?.makesCopies ?? true
        isStored = opened.store != nil
        machineProblems = { [store = opened.store] in store?.problems ?? [] }
        self.termination = termination
        startup.tracer.info(
            .storageRecovered,
            "start \(opened.hardState.startCounter) in term \(opened.hardState.term), "
                + "entries \(recovered.terms.base.index.next) to \(recovered.terms.last.index)",
            fields: [.term(opened.hardState.term.rawValue), .index(recovered.terms.last.index.rawValue)])
    }

    /// Starts taking part in the cluster. Call this once the transport listens.
    package func begin() {
        driver.start()
        tracer.notice(.nodeStarted, "node \(host.node) of cluster \(host.clusterName) runs")
    }

    /// Starts a node: opens its storage, listens for other members, and takes part in the cluster that it belongs to.
    ///
    /// A new node belongs to no cluster: call ``bootstrap(_:)``, or have the leader add it with
    /// ``change(_:ifMembershipIs:)``.
    ///
    /// This is consensus alone, for tests and tools: nothing compares the states of the members, which can diverge
    /// unnoticed. A server uses `withRaft` of `RaftDaemon`, or passes the node to `RaftService`.
    ///
    /// - Parameters:
    ///   - machine: the state before any command. Previously committed commands are replayed.
    ///   - id: the node's number in its cluster, starting at 1. Storage of another node is rejected.
    ///   - name: the cluster's name. Storage and peers of another name are rejected.
    ///   - storage: stores the log, such as `.lmdb(at:)` of `RaftStorageLMDB`.
    ///   - transport: connects the members, such as `.unix(listeningOn:)` of `RaftTransportUnix`.
    ///   - options: timeouts and limits. The defaults suit most clusters.
    ///   - tracer: receives the node's events and spans. By default, warnings and errors go to swift-log, and spans to
    ///     the backend of swift-distributed-tracing that the program has bootstrapped.
    /// - Throws: `RaftError`, `StorageError` or `TransportError`, each with a one-line message that says how to fix the
    ///   problem.
    public static func start(
        _ machine: Machine, as id: NodeID, cluster name: String = "raft", storage: StorageProvider,
        transport: TransportProvider, options: RaftOptions = RaftOptions(),
        tracer: RaftTracer = .default
    ) async throws -> Raft {
        do { try options.validate() } catch { throw RaftError(.configuration, error.message) }
        guard id.rawValue != 0, id.rawValue < maximumWireValue else {
            throw RaftError(.configuration, "node id \(id) is not allowed: ids start at 1")
        }
        var startup = NodeStartup(node: id, clusterName: name, options: options)
        startup.tracer = tracer
        return try await start(machine, startup, storage: storage, transport: transport)
    }

    /// Starts a node whose liveness counters work from the first step on.
    package static func start(
        _ machine: Machine, _ startup: NodeStartup, storage: StorageProvider, transport: TransportProvider
    ) async throws -> Raft {
        var startup = startup
        // Nodes of several clusters can share a process, a tracer and an id.
        startup.tracer = startup.tracer.with(.cluster(startup.clusterName), .node(startup.node.rawValue))
            .scoped(to: "core")
        startup.versions = StateMachineRelease(of: machine).versions
        startup.machineType = "\(Machine.self) \(startup.versions.machine)"
        startup.stored = machine.stored
        let (transport, environment) = try transport.make(
            TransportContext(
                node: startup.node, tracer: startup.tracer.scoped(to: "transport"),
                maximumMessageBytes: MessageCodec.maximumMessageBytes))
        let storageQueue = environment.makeQueue(for: .storage)
        do {
            let opened = try await startup.open(storage, in: environment, on: storageQueue)
            let raft = Raft(
                machine, startup, opened: opened, transport: transport, environment: environment,
                storageQueue: storageQueue)
            do {
                // A transport verifies only its peers, and a copy of one may connect as soon as it listens (rule N6).
                transport.updatePeers(raft.host.peers(raft.driver.engine))
                try await transport.start(identity: raft.driver.identity, receiver: raft.host)
            } catch {
                raft.driver.stopQueues()
                await NodeStartup.close(opened, on: storageQueue)
                throw error
            }
            raft.begin()
            return raft
        } catch {
            await transport.shutdown()
            storageQueue.stop()
            // The process may exit at this error.
            startup.tracer.flush()
            throw error
        }
    }

    // MARK: Forming a cluster

    /// Forms a cluster of exactly these members, or waits until it is formed (rule M9).
    ///
    /// Call it on each of them with the same members. On a node that belongs to a cluster, or did, it changes nothing
    /// and returns at once. Cancelling the task cancels the call, but not the formation. Commands and reads of other
    /// tasks wait for the cluster, for at most ``RaftOptions/bootstrapDelay`` and 30 of the longest election timeouts.
    ///
    /// A program may call it at each start only while `members` lists all current members. Otherwise nodes with
    /// replaced disks cause a split brain if a partition hides the others.
    ///
    /// A node that was restored from a backup serves nothing before this call. It waits until all other `members` are
    /// empty, and then adds them (rule M12).
    ///
    /// - Parameter members: the members, this node among them, and where peers reach each of them. The node also looks
    ///   there for members that it cannot reach at their recorded addresses.
    /// - Returns: the identity of the cluster.
    /// - Throws: `RaftError` of code `formation`, with one line that names the node that prevents it.
    @discardableResult
    public func bootstrap(_ members: [NodeID: String]) async throws(RaftError) -> ClusterID {
        try RaftError.checkCancellation()
        expectFormation()
        do {
            return try await submit { .bootstrap(members.mapValues { [$0] }, $0) }
        } catch {
            if !Task.isCancelled { formation.setDeadline(nil) }
            throw error
        }
    }

    /// Submits a call to the driver. If the task is cancelled, throws at once, and cancels what still can be.
    func submit<Value: Sendable>(
        _ makeCall: (@escaping AdminCall.Completion<Value>) -> AdminCall
    ) async throws(RaftError) -> Value {
        let id = CallID(rawValue: host.mailbox.makeID())
        do {
            return try await CancellableCall<Value>.run(ifCancelled: .cancelledAfterSending) { call in
                driver.submit(makeCall { call.complete(with: $0) }, as: id)
            }
        } catch {
            if error == .cancelledAfterSending {
                giveUp(id)
            }
            throw error
        }
    }

    /// Callback variant of ``bootstrap(_:)``, for the simulator, which has no tasks. The callback runs on the
    /// driver's queue and must not block.
    package func bootstrap(
        _ members: [NodeID: [String]], completion: @escaping @Sendable (Result<ClusterID, RaftError>) -> Void
    ) {
        driver.submit(.bootstrap(members, completion))
    }

    /// Starts a cluster of this node alone, or completes its restore. The callback runs on the driver's queue.
    package func bootstrap(
        aloneAt address: String, as id: CallID, completion: @escaping AdminCall.Completion<ClusterID>
    ) {
        expectFormation()
        let call = AdminCall.bootstrap([host.node: [address]]) { result in
            if case .failure(let error) = result, error.outcome == .rejected {
                self.formation.setDeadline(nil)
            }
            completion(result)
        }
        driver.submit(call, as: id)
    }

    /// Cancels a membership change or a bootstrap, as far as that is still possible.
    package func giveUp(_ id: CallID) { host.mailbox.post(.input(.callGivenUp(id))) }

    /// Names more addresses at which this node looks for members that it cannot reach at their recorded addresses. The
    /// leader records the ones that work.
    package func setMemberAddresses(_ addresses: [NodeID: [String]]) {
        host.mailbox.post(.peer(.configured(addresses)))
    }

    // MARK: The end

    /// Waits until the node has stopped, and returns the error that stopped it, or nil after a shutdown.
    ///
    /// - Throws: `RaftError` of code `cancelled` if the task is cancelled. The node keeps running.
    public func waitUntilStopped() async throws(RaftError) -> RaftError? { try await termination.waitUnlessCancelled() }

    /// Waits as ``waitUntilStopped()`` does, even if the task is cancelled. A shutdown must not return before its node
    /// has closed its files.
    package func waitUntilStoppedIgnoringCancellation() async -> RaftError? { await termination.wait() }

    /// Shuts the node down: pending calls fail as rejected or unknown, and connections and files are closed.
    ///
    /// Takes a few seconds at most, even if a disk hangs (rule D5). Only the checkpoint of a large state in memory may
    /// take longer: until 25 seconds after this call, or after ``announceShutdown()`` (rule C20). Further calls wait
    /// for the first one to complete. It also works in a task that is cancelled.
    public func shutdown() async {
        guard !isShuttingDown.exchange(true, ordering: .relaxed) else {
            _ = await shutdownEnd.wait()
            return
        }
        defer { shutdownEnd.end(nil) }
        tracer.notice(.nodeStopping, "node \(host.node) stops")
        shutdownClock.beginStop()
        let start = host.environment.now()
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            let timeout = MovableTimeout(in: host.environment) { [shutdownClock] in
                shutdownClock.deadline(ofShutdownAt: start)
            } expire: { [replayCheck] in
                replayCheck?.shutdownTimedOut()
                continuation.resume()
            }
            driver.requestStop {
                if timeout.cancel() {
                    continuation.resume()
                }
            }
        }
        await host.transport.shutdown()
        driver.stopQueues()
        host.storage.serialQueue.stop()
        tracer.notice(.nodeStopped, "node \(host.node) has stopped")
        tracer.flush()
        // Last, because the process may exit as soon as `waitUntilStopped` returns.
        termination.end(nil)
    }

    // MARK: Tracing

    /// The trace of the client's request that this task serves, or else that of the task itself.
    var callerTrace: TraceContext? { TraceContext.ofRequest.get() ?? tracer.currentTrace }

    /// Runs a call of a task within a span, which continues the task's trace.
    ///
    /// - Parameters:
    ///   - failure: Returns the reason if the value means a failure, else nil.
    ///   - body: Receives the context of the span; nil if nothing is recorded.
    func traced<Value>(
        _ name: SpanName, failure: (Value) -> String? = { _ in nil },
        body: (TraceContext?) async throws(RaftError) -> Value
    ) async throws(RaftError) -> Value {
        guard tracer.hasSpans, let span = tracer.startSpan(name, in: tracer.currentTrace) else {
            return try await body(nil)
        }
        do {
            let value = try await body(span.context)
            if let failure = failure(value) {
                tracer.fail(span, because: failure, [.outcome("failed")])
            } else {
                tracer.end(span, with: nil)
            }
            return value
        } catch {
            tracer.end(span, with: error)
            throw error
        }
    }
}

extension RaftTracer {
    /// Ends the span of a call, which has failed unless `error` is nil.
    func end(_ span: OpenSpan, with error: RaftError?) {
        guard let error else { return end(span, [.outcome("done")]) }
        fail(span, because: error.reasonForSpan, [.outcome("\(error.outcome)")])
    }
}

extension TraceContext {
    /// The trace of the client's request that a task serves.
    package static let ofRequest = TaskLocal<TraceContext?>(wrappedValue: nil)
}
