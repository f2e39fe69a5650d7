import RaftMembership
import RaftMemory
import Synchronization
import TestHelpers
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("The applier with a state on disk")
struct StoredApplierTests {
    /// One process: an applier, and the log that it shares with earlier processes.
    private final class Process {
        let applier: Applier<StoredList, Int>
        let forwarded = ForwardedCalls()
        let answers = DriverBench.Outcomes<Int>()
        private let mail = DriverBench.Outcomes<Mail>()
        private let log: MemoryStorage
        private var last: LogIndex

        init(
            _ disk: ListDisk, _ log: MemoryStorage = MemoryStorage(), clock: @escaping @Sendable () -> UInt64 = { 0 }
        ) throws {
            let machine = StoredList(disk)
            let store = try StateStore(opening: machine)
            self.log = log
            last = try log.recover().terms.last.index
            applier = Applier(
                machine,
                stored: StoredState(store, readers: ReaderPool(limit: 0) { ManualQueue() }),
                in: ApplierContext(
                    queue: ManualQueue(), storage: log, clock: clock, report: { [mail] in mail.append(.success($0)) }),
                calls: ApplierCalls(forwarded: forwarded))
            run(.apply(through: last, entries: [], waiters: WaiterQueue()))
        }

        func run(_ request: ApplyRequest) {
            applier.submit(request)
            applier.run()
        }

        /// Syncs the state, and returns whether it is durable.
        func sync(through index: LogIndex) -> Bool {
            guard case .begun(let wait) = applier.sync(through: index) else { return false }
            return (try? wait()) != nil
        }

        func makeProposal() -> Proposal {
            CallbackProposal<Int>(payload: []) { [answers] in answers.append($0.map(\.output)) }
        }

        /// Applies the entries as one batch. A caller waits for each command that was not forwarded.
        func apply(_ entries: [(kind: EntryKind, extensions: EntryExtensions, payload: [UInt8])]) throws {
            var builder = EntryBatchBuilder(firstIndex: last.next)
            var waiters: [Waiter] = []
            for (kind, extensions, payload) in entries {
                last = last.next
                builder.append(kind, term: 1, extensions: extensions.encode(), payload: payload)
                guard kind == .command, extensions.forwarded == nil else { continue }
                waiters.append(Waiter(id: LogID(term: 1, index: last), proposal: makeProposal()))
            }
            let batch = builder.finish()
            try log.commit([StorageBatch(entries: batch)])
            run(.apply(through: last, entries: [batch], waiters: WaiterQueue(waiters)))
        }

        func apply(_ numbers: Int..., as extensions: EntryExtensions = EntryExtensions()) throws {
            try apply(numbers.map { (.command, extensions, try StoredList.encoded($0)) })
        }

        func openSession(_ limits: SessionLimits = SessionLimits(), at time: UInt64 = 1) throws -> SessionID {
            try apply([(.session, EntryExtensions(leaderTime: time), ControlCommand.open(nonce: 7, limits).encode())])
            return SessionID(index: last, nonce: 7)
        }

        var halts: [RaftStatus.Halt] {
            mail.values.compactMap { if case .input(.machineHalted(let halt)) = $0 { halt } else { nil } }
        }

        var reports: [LogIndex] {
            mail.values.compactMap { if case .input(.applied(let index, _)) = $0 { index } else { nil } }
        }

        var lowSpaceReports: [Bool] {
            mail.values.compactMap {
                guard case .condition(let change) = $0 else { return nil }
                var condition = NodeCondition()
                change(&condition)
                return condition.fitness.isLowOnSpace
            }
        }

        var failures: [String] { mail.values.compactMap { if case .failure(let why) = $0 { why.reason } else { nil } } }

        var delays: [UInt64] {
            mail.values.compactMap { if case .retryApply(let delay, _) = $0 { delay / 1_000_000 } else { nil } }
        }
    }

    private let disk = ListDisk()

    @Test("A batch that takes long is committed in parts, and still halts exactly before a command that fails (C13)")
    func longBatch() throws {
        // Each look at the clock takes four milliseconds, so a part has three commands.
        let time = Mutex<UInt64>(0)
        let process = try Process(disk) {
            time.withLock { time in
                time += 4_000_000
                return time
            }
        }
        try process.apply(1, 2, 3, 4, 5, StoredList.poison)
        #expect(disk.numbers == [1, 2, 3, 4, 5] && process.answers.values == [1, 2, 3, 4, 5])
        #expect(process.reports == [0, 3, 5] && process.halts.map(\.index) == [6])
    }
    private static let full = StorageError(.full, "no space left")

    private func call(_ session: SessionID, _ serial: UInt64) -> EntryExtensions {
        EntryExtensions(call: SessionCall(session: session, serial: serial, lowestUnanswered: 1), leaderTime: 1)
    }

    @Test("A retry of a skipped command is refused in its session, also by a later process (C22, W4)")
    func skippedCommand() throws {
        let log = MemoryStorage()
        let process = try Process(disk, log)
        let session = try process.openSession()
        try process.apply(StoredList.poison, as: call(session, 1))
        try process.apply(5)
        var orders = SkipOrders(named: [2])
        process.run(.skips(orders))
        #expect(disk.numbers.isEmpty)
        orders.committed.decided = [2]
        process.run(.skips(orders))
        #expect(disk.numbers == [5])

        process.run(.finish(savesCheckpoint: false) {})
        let next = try Process(disk, log)
        try next.apply(StoredList.poison, as: call(session, 1))
        #expect(next.answers.errors.map(\.code) == [.refused])
        #expect(next.applier.state.sessions.skippedEntries == 1)
    }

    @Test(
        "A new process applies only what the state lacks, and a command of a session only once (C5, W4)",
        arguments: [false, true])
    func restart(losesPower: Bool) throws {
        let log = MemoryStorage()
        let first = try Process(disk, log)
        let session = try first.openSession()
        try first.apply(5, as: call(session, 1))
        #expect(first.sync(through: 2))
        try first.apply(6, as: call(session, 2))
        if losesPower { disk.cutPower() }
        #expect(disk.numbers == (losesPower ? [5] : [5, 6]))
        let next = try Process(disk, log)
        try next.apply(5, as: call(session, 1))
        #expect(next.answers.values == [1] && disk.numbers == [5, 6])
    }

    @Test("A commit stores only the sessions that have changed, and deletes those that have ended (C5)")
    func changedSessions() throws {
        let process = try Process(disk)
        let sessions = try (1...3).map { _ in try process.openSession() }
        try process.apply(5, as: call(sessions[1], 1))
        #expect(disk.now.changedKeys == [0, 2])
        try process.apply(6)
        #expect(disk.now.changedKeys == [0])
        try process.apply([(.session, EntryExtensions(leaderTime: 1), ControlCommand.close(sessions[0]).encode())])
        #expect(disk.now.committed.records.keys.sorted() == [0, 2, 3])
    }

    @Test("A commit does not store the results of idle members again, and a restart has those of all (C5, W6)")
    func changedMembers() throws {
        let log = MemoryStorage()
        let process = try Process(disk, log)
        for id in [2, 3, 1] as [UInt64] {
            let run = MemberRun(member: TestEngine.member(id), start: 1)
            let call = ForwardedCall(run: run, serial: 1, lowestUnanswered: 1)
            try process.apply(id == 3 ? -1 : 5, as: EntryExtensions(forwarded: call))
            #expect(disk.now.changedKeys == [0, -2 - Int64(id)])
        }
        #expect(try Process(disk, log).applier.state.sessions.encode() == process.applier.state.sessions.encode())
    }

    @Test("Reads share one copy of the last commit, which is dropped before the next entry and when idle (C13)")
    func copies() throws {
        disk.change { $0.makesCopies = true }
        let process = try Process(disk)
        let seen = DriverBench.Outcomes<[Int]?>()
        func read() {
            let read = CallbackRead<StoredList>(completion: { seen.append($0.map { try? $0.answer(0) }) })
            process.run(.read(read, .round))
        }
        let before = disk.now.copies
        try process.apply(5)
        #expect(disk.now.copies == before)
        read()
        read()
        #expect(disk.now.copies == before + 1 && disk.now.lastCopy != nil)
        disk.fail(.apply, with: Self.full)
        try process.apply(6)
        #expect(disk.now.lastCopy == nil)
        disk.fail(.apply, with: nil)
        process.run(.goOn)
        read()
        process.run(.measureDisk)
        #expect(seen.values == [[5], [5], [5, 6]] && disk.now.lastCopy == nil)
    }

    @Test("A wrapper passes on the reader of its state machine, if that has the wanted type")
    func unwrappedReader() throws {
        try Process(disk).apply(5)
        let wrapper = AnyStateMachine(StoredList(disk))
        #expect(try wrapper.withUnwrapped(as: [Int].self) { $0 } == [5])
        #expect(try wrapper.withUnwrapped(as: StoredList.self) { try $0.answer(0) } == [5])
        #expect(throws: RaftError.self) { try wrapper.withUnwrapped(as: String.self) { $0 } }
    }

    @Test("The reads of one turn wake their callers' thread after the last answer")
    func oneWakeUp() throws {
        let bench = try DriverBench(isInline: false)
        bench.ring()
        bench.settle()
        let steps = DriverBench.Outcomes<String>()
        let wakeUps = bench.driver.applyQueue.wakeUps
        for number in 1...3 {
            let read = CallbackRead<ListMachine>(completion: { result in
                steps.append(result.map { _ in "answer" })
                if number == 1 { wakeUps.afterAnswers { steps.append(.success("wake")) } }
            })
            bench.driver.mailbox.post(read: read)
        }
        bench.settle()
        wakeUps.afterAnswers { steps.append(.success("at once")) }
        #expect(steps.values == ["answer", "answer", "answer", "wake", "at once"])
    }

    @Test("Sessions keep their order of use after a restart, also if they were used at the same time (C5, W4)")
    func orderOfUse() throws {
        let log = MemoryStorage()
        let first = try Process(disk, log)
        let sessions = try (1...4).map { _ in try first.openSession() }
        for position in [2, 0] { try first.apply(1, as: call(sessions[position], 1)) }
        let second = try Process(disk, log)
        #expect(second.applier.state.sessions.encode() == first.applier.state.sessions.encode())
        try second.apply(1, as: call(sessions[3], 1))
        #expect(try Process(disk, log).applier.state.sessions.encode() == second.applier.state.sessions.encode())
    }

    @Test(
        "A batch that finds the disk full is undone with its sessions and calls, and tried again (C13)",
        arguments: [ListDisk.Call.apply, .commit])
    func postponed(_ failing: ListDisk.Call) throws {
        let process = try Process(disk)
        let session = try process.openSession()
        let run = MemberRun(member: TestEngine.member(1), start: 1)
        #expect(process.forwarded.add(process.makeProposal(), of: run, until: .distantFuture, EngineOptions()))
        let forwarded = EntryExtensions(forwarded: ForwardedCall(run: run, serial: 1, lowestUnanswered: 1))
        disk.fail(failing, with: Self.full)
        try process.apply([
            (.command, EntryExtensions(), try StoredList.encoded(-1)),
            (.command, call(session, 1), try StoredList.encoded(5)), (.command, forwarded, try StoredList.encoded(6)),
        ])
        try process.apply(7)
        process.run(.goOn)
        #expect(process.answers.results.isEmpty && disk.numbers.isEmpty && process.forwarded.count == 1)
        disk.fail(failing, with: nil)
        process.run(.goOn)
        #expect(process.answers.results.count == 4 && process.answers.values == [1, 2, 3])
        #expect(disk.numbers == [5, 6, 7] && process.halts.isEmpty && process.delays == [10, 20])
    }

    @Test("A failed commit undoes the idempotency keys of its batch, and keeps the earlier ones (C13, W12)")
    func undoneKeys() throws {
        func propose(_ numbers: Int..., on process: Process) throws {
            for number in numbers {
                let call = KeyedCall(try IdempotencyKey("\(number)"), RaftOptions())
                try process.apply(number, as: EntryExtensions(leaderTime: 1, keyed: call))
            }
        }
        let log = MemoryStorage()
        let first = try Process(disk, log)
        try propose(5, on: first)
        first.run(.finish(savesCheckpoint: false) {})

        let second = try Process(disk, log)
        try propose(6, on: second)
        disk.fail(.commit, with: Self.full)
        try propose(7, on: second)
        disk.fail(.commit, with: nil)
        second.run(.goOn)
        try propose(5, 6, 7, on: second)
        #expect(second.answers.values == [2, 3, 1, 2, 3])
        second.run(.finish(savesCheckpoint: false) {})

        try propose(5, 6, 7, on: Process(disk, log))
        #expect(disk.numbers == [5, 6, 7])
    }

    @Test("A state machine whose disk stays full halts, names the cause, and resumes by itself (C13, C11)")
    func haltsForNow() throws {
        let process = try Process(disk)
        disk.fail(.commit, with: Self.full)
        try process.apply(5)
        for _ in 1...8 { process.run(.goOn) }
        try process.apply(6)
        #expect(process.halts.map(\.index) == [1] && process.halts[0].isTemporary)
        #expect(process.halts[0].reason.hasSuffix("no space left"))
        #expect(process.halts[0].cause == .diskFull)
        #expect(process.delays == [10, 20, 40, 80, 160, 320, 640, 1000, 1000])
        #expect(process.answers.results.map { (try? $0.get()) == nil } == [true, true])
        disk.fail(.commit, with: nil)
        process.run(.goOn)
        try process.apply(7)
        #expect(disk.numbers == [5, 6, 7] && process.answers.values == [3])
    }

    @Test("A state is short below its reserve, after it has given back what it can, and until it has some more (D15)")
    func reserve() throws {
        let process = try Process(disk)
        let steps = [
            (100, 0, 0, false), (60, 0, 40, false), (99, 0, 0, true), (112, 0, 0, true), (60, 53, 0, false),
            (200, -101, 0, true), (200, 0, 0, false), (24, 500, 0, true),
        ]
        for (available, reusable, releasable, isLowOnSpace) in steps {
            disk.change { $0.space = DiskSpace(total: 800, available: available, reusable: reusable) }
            disk.change { $0.releasable = releasable }
            process.run(.measureDisk)
            #expect(process.lowSpaceReports.last ?? false == isLowOnSpace, "\(available) \(reusable)")
        }
        #expect(process.lowSpaceReports.count == 5)
    }

    @Test("The disk is measured after a commit, and a batch that found it full gives its space back (D15, C13)")
    func measuredAfterCommit() throws {
        let time = Mutex<UInt64>(0)
        let process = try Process(disk) { time.withLock { $0 } }
        disk.change { $0.space = DiskSpace(total: 800, available: 100) }
        process.run(.measureDisk)
        disk.change { $0.space?.available = 50 }
        time.withLock { $0 = 5_000_000 }
        try process.apply(5)
        #expect(process.lowSpaceReports == [true])
        disk.change { $0.releasable = 7 }
        disk.fail(.commit, with: Self.full)
        try process.apply(6)
        #expect(disk.now.space?.available == 57)
    }

    @Test("A command that fails leaves nothing behind, and the commands before it are committed (C13, C11)")
    func failedCommand() throws {
        let process = try Process(disk)
        try process.apply(5, 6, StoredList.poison, 7)
        process.run(.goOn)
        #expect(disk.numbers == [5, 6] && process.halts.map(\.index) == [3] && !process.halts[0].isTemporary)
        #expect(process.answers.results.count == 4 && process.answers.values == [1, 2])
    }

    @Test(
        "A failed commit or sync stops the node, and no caller gets an output (D2, C13)",
        arguments: [ListDisk.Call.commit, .sync, .waitForSync])
    func failedDisk(call: ListDisk.Call) throws {
        let process = try Process(disk)
        disk.fail(call, with: StorageError(.io, "input/output error"))
        if call == .commit { try process.apply(5) } else { #expect(!process.sync(through: .zero)) }
        #expect(process.failures.count == 1 && process.failures[0].hasSuffix("input/output error"))
        #expect(process.answers.values.isEmpty)
    }

    @Test("A state of a later version halts the state machine at the start (C5, C10, C11)")
    func laterVersion() throws {
        var state = FrameworkState()
        state.last = LogID(term: 1, index: 5)
        state.version = 2
        try StateStore(opening: StoredList(disk)).commit(&state)
        let halts = try Process(disk).halts
        #expect(halts.map(\.index) == [6] && halts[0].reason.hasSuffix("version 1: upgrade this node"))
    }

    @Test("Corrupt records are an error at the start, and the state machine is closed (C5)")
    func corruptRecords() throws {
        let process = try Process(disk)
        try process.apply(5, as: call(try process.openSession(), 1))
        let good = disk.now.committed
        for (key, value) in good.records {
            for count in 1..<value.count {
                disk.change { $0.committed = good }
                disk.change { $0.committed.records[key] = Array(value.prefix(count)) }
                #expect(throws: StorageError.self) { try StateStore(opening: StoredList(disk)) }
                #expect(!disk.now.isOpen)
            }
        }
    }
}
