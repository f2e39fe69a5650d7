import Glibc
import RaftCore
import RaftMembership
import Synchronization

/// A mistake in a stored state machine.
enum StoredFault: String, CaseIterable, Sendable {
    case throwsAnything, losesFirstCommand, noSnapshots, readsFail, randomDigest, randomAnswer
    case outputByBatch, digestByBatch, timerByBatch, refusedCounts
    case keepsDeletedRecords, truncatesKeys, openForgetsTimer, closeCommits
    case rollbackKeepsState, rollbackKeepsTimer, rollbackKeepsMigration
    case installKeepsRecords, installForgetsTimer, installChangesDigest, installIgnoresEnd
    case installsBeforeEnd, installSwallowsErrors, lazyView, installChangesViews
    case readerSeesTransaction, answerSeesTransaction, installClearsFirst, commitInTwoSteps
    case liveReader, commitWaitsForReaders, problemInTwoLines
    case copyIsOriginal, copiesOnlyAtFirst, installChangesCopies, lateSyncWritesOldState, syncSavesTransaction
    case temporaryHasState, temporaryChangesOriginal, temporaryStays, temporaryFindsLeftovers
    case readsAfterClose, closeEmptiesReaders
    case renamesUnsynced, writesInPlace, recordsAfterState, syncDoesNothing, syncsOnlyOwnCommits
    case fullIsIOError, fullIsRefusal, showsUnwritten, syncIgnoresErrors, stuckTimer
    case ignoresChecksum, corruptFileIsEmpty, corruptionIsIOError, installKeepsCorruption
    case readHidesCorruption, corruptValueIsEmpty, digestHidesCorruption, sendsCorruption, corruptionIsRefusal
}

/// Accounts in a file, with a timer and two versions. It has every property, except for the mistake that is set.
final class FileAccounts: StoredStateMachine {
    enum Command: Codable, Sendable {
        /// Starts the timer. Is refused if the balance would be negative. For the second account that also undoes the
        /// transaction, as some errors of SQLite do.
        case add(account: Int, amount: Int)
        /// Adds 1 to the first account, a second after the timer was started.
        case payInterest
    }

    struct Accounts: Codable, Sendable {
        var balances = [0, 0]
        var deadline: Duration?
        /// A part of the digest that readers do not see.
        var hidden = 0
    }

    struct Reader {
        let balances: () -> [Int]
    }

    struct Failure: Error {}

    private struct Content: Codable, Sendable {
        var accounts = Accounts()
        var records: [Int64: [UInt8]] = [:]
    }

    private struct State {
        var committed = Content()
        var working = Accounts()
        /// A copy of `working.deadline`, as a database keeps it in memory.
        var timer: Duration?
        var time = Duration.zero
        var isMigrated = false
        var commandsInBatch = 0
        var isOpen = false
        var hasApplied = false
        var hasWritten = false
        var installs = 0
        var openReaders = 0
        var reads = 0
        /// Whether another thread has read before the first entry. In the suite, that one reads all the time.
        var isWatched = false
        /// The corruption that was found.
        var corruption: String?
        /// Whether the file `index` is corrupt. It stands for data that is verified only when a call reads it.
        var isIndexCorrupt = false
    }

    /// Version 2 has a third account.
    static let version = 2

    private let file: AtomicFile
    private let fault: StoredFault?
    private let isTemporary: Bool
    private let makesCopies: Bool
    /// The state machine of which this one is a copy.
    private let original: FileAccounts?
    private let writer = pthread_self()
    private let state = Mutex(State())
    private var now: State { state.withLock { $0 } }
    private var index: AtomicFile { AtomicFile(file.path + ".index") }

    init(
        at path: String, _ fault: StoredFault? = nil, isTemporary: Bool = false, makesCopies: Bool = false,
        original: FileAccounts? = nil
    ) {
        file = AtomicFile(path)
        self.fault = fault
        self.isTemporary = isTemporary
        self.makesCopies = makesCopies || [.copyIsOriginal, .copiesOnlyAtFirst, .installChangesCopies].contains(fault)
        self.original = original
    }

    var health: StateHealth {
        StateHealth(
            corruption: now.corruption,
            problems: fault == .problemInTwoLines ? [RaftProblem("a\nb", advice: "wait")] : [])
    }

    func open() throws -> [StateRecord] {
        var content = Content()
        do {
            content = try file.read(Content.self, verifies: fault != .ignoresChecksum) ?? content
        } catch let error as StorageError where error.code == .corrupt {
            if fault == .corruptionIsIOError { throw StorageError(.io, error.message) }
            if fault != .corruptFileIsEmpty { state.withLock { $0.corruption = error.message } }
        }
        do { _ = try index.read(Int.self) } catch { state.withLock { $0.isIndexCorrupt = true } }
        show(content)
        state.withLock { state in
            state.isOpen = true
            if fault == .openForgetsTimer { state.timer = nil }
        }
        return content.records.map { StateRecord(key: $0.key, value: $0.value) }
    }

    func close() {
        if fault == .closeCommits { try? commit([]) }
        state.withLock { $0.isOpen = fault == .readsAfterClose }
        if isTemporary, fault != .temporaryStays {
            file.remove()
            index.remove()
        }
    }

    func makeTemporary() throws -> FileAccounts {
        if fault == .temporaryChangesOriginal { try file.replace(with: Content()) }
        let temporary = FileAccounts(at: file.path + ".temporary", fault, isTemporary: true)
        if fault != .temporaryFindsLeftovers { temporary.file.remove() }
        if fault == .temporaryHasState { try temporary.file.replace(with: Content(accounts: now.working)) }
        return temporary
    }

    /// Throws if the index is corrupt, and reports that.
    private func verifyIndex() throws {
        guard now.isIndexCorrupt else { return }
        (original ?? self).state.withLock { $0.corruption = "the index is corrupt" }
        throw StorageError(.corrupt, "the index is corrupt")
    }

    // MARK: Transactions

    static func traits(of command: Command) -> CommandTraits {
        if case .add(account: 2, _) = command { CommandTraits(version: 2) } else { CommandTraits() }
    }

    func advance(to entry: EntryPosition) {
        state.withLock { state in
            state.time = entry.time
            state.hasApplied = true
            guard entry.version == 2, !state.isMigrated else { return }
            state.working.balances.append(0)
            state.isMigrated = true
        }
    }

    func apply(_ command: Command, at entry: EntryPosition) throws -> Int {
        advance(to: entry)
        if fault == .corruptionIsRefusal, now.isIndexCorrupt { throw CommandRefused("the index is corrupt") }
        try verifyIndex()
        if fault == .fullIsRefusal, (try? AtomicFile(file.path + ".new").overwrite(with: 0)) == nil {
            throw CommandRefused("the disk is full")
        }
        return try state.withLock { state in
            defer { state.timer = state.working.deadline }
            state.commandsInBatch += 1
            guard case .add(let account, let amount) = command else {
                guard let deadline = state.working.deadline, deadline <= state.time else { return 0 }
                state.working.balances[0] += 1
                if fault != .stuckTimer { state.working.deadline = nil }
                return 1
            }
            guard state.working.balances.indices ~= account, state.working.balances[account] + amount >= 0 else {
                if fault == .losesFirstCommand || account == 1 && state.commandsInBatch > 1 {
                    state.working = Accounts()
                    throw TransactionLost()
                }
                if fault == .refusedCounts { state.working.hidden += 1 }
                throw fault == .throwsAnything ? Failure() : CommandRefused("the balance is too low")
            }
            state.working.balances[account] += amount
            state.working.deadline = state.working.deadline ?? state.time + .seconds(1)
            return state.working.balances[account] + (fault == .outputByBatch ? state.commandsInBatch : 0)
        }
    }

    var nextTimer: CommandTimer<Command>? { now.timer.map { CommandTimer(at: $0, .payInterest) } }

    func commit(_ changes: [StateRecord]) throws {
        let before = now
        var content = Content(accounts: before.working, records: before.committed.records)
        if fault == .digestByBatch { content.accounts.hidden += 1 }
        if fault == .commitWaitsForReaders, before.openReaders > 0 { block(atMost: .seconds(5)) { false } }
        if fault == .commitInTwoSteps, before.isWatched {
            state.withLock { $0.committed.accounts.balances = [] }
            let reads = now.reads
            block(atMost: .seconds(30)) { now.reads > reads + 3 }
        }
        if fault == .recordsAfterState { try file.replace(with: content) }
        try store(content, with: changes)
        if fault == .timerByBatch, before.commandsInBatch > 1 { state.withLock { $0.timer = .zero } }
    }

    func rollback() {
        let before = now
        show(before.committed)
        state.withLock { state in
            if fault == .rollbackKeepsState { state.working = before.working }
            if fault == .rollbackKeepsTimer { state.timer = before.timer }
            if fault == .rollbackKeepsMigration { state.isMigrated = before.isMigrated }
        }
    }

    func sync() throws -> @Sendable () throws -> Void {
        if fault == .syncDoesNothing || fault == .syncsOnlyOwnCommits && !now.hasWritten { return {} }
        return { [self, before = now] in
            if fault == .lateSyncWritesOldState, now.installs > before.installs {
                try file.replace(with: before.committed)
            }
            if fault == .syncSavesTransaction {
                try file.replace(with: Content(accounts: now.working, records: now.committed.records))
            }
            do { try file.sync() } catch  where fault == .syncIgnoresErrors {}
        }
    }

    private func store(_ content: Content, with changes: [StateRecord]) throws {
        var content = content
        for change in changes {
            let key = fault == .truncatesKeys ? Int64(Int32(truncatingIfNeeded: change.key)) : change.key
            content.records[key] = change.value.isEmpty && fault != .keepsDeletedRecords ? nil : change.value
        }
        if fault == .showsUnwritten { show(content) }
        do {
            if fault == .writesInPlace {
                try file.overwrite(with: content)
            } else {
                try file.replace(with: content, syncsContent: fault != .renamesUnsynced)
            }
        } catch  where fault == .fullIsIOError {
            throw StorageError(.io, "\(error)")
        }
        show(content)
        state.withLock { $0.hasWritten = true }
    }

    /// Makes `content` the last commit, and begins the next transaction.
    private func show(_ content: Content) {
        state.withLock { state in
            state.committed = content
            state.working = content.accounts
            state.timer = content.accounts.deadline
            state.isMigrated = content.accounts.balances.count > 2
            state.commandsInBatch = 0
        }
    }

    private func block(atMost time: Duration, until condition: () -> Bool) {
        let limit = ContinuousClock.now + time
        while !condition(), .now < limit { usleep(100) }
    }

    // MARK: Reading

    func copy() -> FileAccounts? {
        guard makesCopies, fault != .copiesOnlyAtFirst || !now.hasApplied else { return nil }
        if fault == .copyIsOriginal { return self }
        let copy = FileAccounts(at: file.path, fault, original: self)
        copy.state.withLock { [now] in $0 = now }
        return copy
    }

    func withReader<Value>(_ body: (Reader) throws -> Value) throws -> Value {
        // Only its copies may be read.
        if makesCopies, fault == nil { throw Failure() }
        let first = state.withLock { state in
            state.openReaders += 1
            state.reads += 1
            if !state.hasApplied, pthread_self() != writer { state.isWatched = true }
            return state
        }
        defer { state.withLock { $0.openReaders -= 1 } }
        guard first.isOpen, fault != .readsFail else { throw Failure() }
        if fault == .readHidesCorruption, first.isIndexCorrupt { throw Failure() }
        if fault == .corruptValueIsEmpty, first.isIndexCorrupt { return try body(Reader { [] }) }
        if fault != .digestHidesCorruption { try verifyIndex() }
        return try body(
            Reader { [self] in
                switch fault {
                case .readerSeesTransaction: first.working.balances
                case .liveReader: now.committed.accounts.balances
                case .closeEmptiesReaders where !now.isOpen: []
                case .installChangesCopies where original?.now.installs != first.installs: []
                default: first.committed.accounts.balances
                }
            })
    }

    /// Returns the sum of the first accounts.
    func answer(_ count: Int) throws -> Int {
        if fault == .randomAnswer { return .random(in: 0...Int.max) }
        let balances = fault == .answerSeesTransaction ? now.working.balances : try withReader { $0.balances() }
        return balances.prefix(count).reduce(0, +)
    }

    // MARK: Snapshots: number of accounts, deadline, hidden number, balances, and one last byte

    private struct View: SnapshotView {
        let accounts: @Sendable (_ isForDigest: Bool) throws -> Accounts

        func write(to sink: SnapshotSink) throws { try write(accounts(false), to: sink) }
        func writeForDigest(to sink: SnapshotSink) throws { try write(accounts(true), to: sink) }

        private func write(_ accounts: Accounts, to sink: SnapshotSink) throws {
            let deadline = accounts.deadline.map { Int(clamping: $0.attoseconds / 1_000_000_000_000_000) } ?? -1
            for number in [accounts.balances.count, deadline, accounts.hidden] + accounts.balances {
                try sink.write(number)
            }
            try sink.write(UInt8(0))
        }
    }

    func snapshot() -> (any SnapshotView)? {
        let first = now
        guard fault != .noSnapshots else { return nil }
        return View { [self] isForDigest in
            if fault == .digestHidesCorruption, first.isIndexCorrupt { throw Failure() }
            if fault == .sendsCorruption, first.isIndexCorrupt, !isForDigest { return Accounts(hidden: 1) }
            try verifyIndex()
            return switch fault {
            case .randomDigest: Accounts(hidden: .random(in: 0...Int.max))
            case .lazyView: now.committed.accounts
            case .installChangesViews where now.installs > first.installs: now.committed.accounts
            default: first.committed.accounts
            }
        }
    }

    func install(_ source: SnapshotSource, records: [StateRecord]) throws {
        let before = now.committed
        if fault == .installClearsFirst { show(Content()) }
        var content = Content(records: fault == .installKeepsRecords ? before.records : [:])
        do {
            let (count, deadline, hidden): (Int, Int, Int) = try (source.read(), source.read(), source.read())
            content.accounts = Accounts(
                balances: try (0..<count).map { _ in try source.read() },
                deadline: deadline < 0 ? nil : .milliseconds(deadline),
                hidden: hidden + (fault == .installChangesDigest ? 1 : 0))
            if fault == .installsBeforeEnd { try store(content, with: records) }
            if fault != .installIgnoresEnd { _ = try source.read(UInt8.self) }
            try index.replace(with: 0)
            try store(content, with: records)
        } catch {
            if fault == .installClearsFirst { show(before) }
            guard fault == .installSwallowsErrors else { throw error }
        }
        state.withLock { state in
            state.installs += 1
            state.isIndexCorrupt = false
            if fault != .installKeepsCorruption { state.corruption = nil }
            if fault == .installForgetsTimer { state.timer = nil }
        }
    }
}
