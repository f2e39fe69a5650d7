import RaftMembership
import Synchronization
import Testing

@testable import RaftCore

/// A state machine that adds numbers, refuses 99, and supports snapshots.
struct Adder: StateMachine, Codable {
    private(set) var total = 0
    private(set) var applied = 0
    var isInline: Bool { true }

    mutating func apply(_ command: Int, at entry: EntryPosition) throws -> Int {
        applied += 1
        if command == 99 { throw CommandRefused("not 99") }
        total += command
        return total
    }
}

/// An applier with its log, which the test runs step by step.
final class SessionBench<Machine: StateMachine> {
    let applier: Applier<Machine, Machine.Output>
    let gauge = AppliedGauge()
    let forwarded = ForwardedCalls()
    private let lost = DriverBench.Outcomes<String>()
    private(set) var log: [EntryBatch] = []
    private var applied = 0

    init(
        _ machine: Machine, options: RaftOptions = RaftOptions(), crashes: CrashCounter = CrashCounter()
    ) {
        let lost = lost
        applier = Applier(
            machine,
            in: ApplierContext(
                queue: ManualQueue(), isInline: true, storage: CountingStorage(), options: EngineOptions(options),
                report: { report in
                    switch report {
                    case .input(.machineHalted(let halt)): lost.append(.success("\(halt.index): \(halt.reason)"))
                    case .failure(let failure): lost.append(.success(failure.reason))
                    default: break
                    }
                }), calls: ApplierCalls(forwarded: forwarded), gauges: ApplierGauges(applied: gauge, crashes: crashes))
    }

    var failures: [String] { lost.values }

    /// Opens a session with an entry of this time.
    func open(at time: UInt64 = 1, _ limits: SessionLimits = SessionLimits()) -> SessionID {
        append(.session, EntryExtensions(leaderTime: time), payload: ControlCommand.open(nonce: 7, limits).encode())
        return SessionID(index: LogIndex(UInt64(log.count)), nonce: 7)
    }

    func append(_ kind: EntryKind, _ extensions: EntryExtensions, payload: [UInt8]) {
        var builder = EntryBatchBuilder(firstIndex: LogIndex(UInt64(log.count) + 1))
        builder.append(kind, term: 1, extensions: extensions.encode(), payload: payload)
        log.append(builder.finish())
    }

    /// Appends and applies an entry that opens a session for a waiting client.
    func openWaiting(_ limits: SessionLimits, at time: UInt64) -> Result<OpenedSession, RaftError>? {
        _ = open(at: time, limits)
        let outcomes = DriverBench.Outcomes<OpenedSession>()
        let proposal = CallbackProposal<OpenedSession>(payload: [], session: .open(nonce: 7)) {
            outcomes.append($0.map(\.output))
        }
        apply([Waiter(id: LogID(term: 1, index: LogIndex(UInt64(log.count))), proposal: proposal)])
        return outcomes.results.first
    }

    /// Appends and applies an attempt of a command.
    func propose(
        _ command: Machine.Command, _ call: SessionCall?, at time: UInt64 = 1
    ) throws -> Result<(output: Machine.Output, index: LogIndex), RaftError>? {
        append(.command, EntryExtensions(call: call, leaderTime: time), payload: try Machine.encoded(command))
        let outcomes = DriverBench.Outcomes<(output: Machine.Output, index: LogIndex)>()
        let waiter = Waiter(
            id: LogID(term: 1, index: LogIndex(UInt64(log.count))),
            proposal: CallbackProposal<Machine.Output>(payload: []) { outcomes.append($0) })
        apply([waiter])
        return outcomes.results.first
    }

    /// Applies the appended entries.
    func apply(_ waiters: [Waiter] = []) {
        let batches = Array(log[applied...])
        applied = log.count
        applier.submit(
            .apply(through: LogIndex(UInt64(log.count)), entries: batches, waiters: WaiterQueue(waiters)))
        applier.run()
    }

    func look() throws -> Machine {
        let machines = DriverBench.Outcomes<Machine>()
        applier.submit(.read(CallbackRead<Machine> { machines.append($0) }, .round))
        applier.run()
        return try #require(machines.values.first)
    }

    func view() throws -> StateView {
        let views = Mutex<StateView?>(nil)
        applier.submit(.view { result in views.withLock { $0 = (try? result.get()) ?? nil } })
        applier.run()
        return try #require(views.withLock { $0 })
    }

    /// Installs the state of another applier, as from a snapshot that covers `log`.
    func install(
        _ view: StateView, log: [EntryBatch], _ membership: Membership = TestEngine.membership([1])
    ) throws {
        let body = Mutex<[UInt8]>([])
        let sink = SnapshotSink { piece in body.withLock { $0 += Array(piece) } }
        try view.machine.write(to: sink)
        try sink.flush()
        let bytes = body.withLock { $0 }
        let last = LogIndex(UInt64(log.count))
        let snapshot = Snapshot(
            last: LogID(term: 1, index: last), cluster: TestEngine.cluster,
            configuration: LoggedMembership(id: LogID(term: 1, index: 1), membership: membership),
            size: UInt64(bytes.count))
        let taken = Mutex<Restoration?>(nil)
        applier.submit(.restore(snapshot) { restoration in taken.withLock { $0 = restoration } })
        applier.run()
        guard let restoration = taken.withLock({ $0 }) else { return }
        var rest = bytes
        try restoration.restore(
            view.sessions.encode(),
            from: SnapshotSource(count: UInt64(bytes.count)) { count in
                defer { rest.removeFirst(count) }
                return Array(rest.prefix(count))
            })
        applier.submit(.restored(restoration) { $0.release() })
        applier.run()
        self.log = log
        applied = log.count
    }
}
