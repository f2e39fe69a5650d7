import RaftCore
import RaftMembership
import RaftTracing

/// An error that a call of the state machine under test has thrown.
struct FailedMachineCall: Error, CustomStringConvertible {
    let name: String
    /// The release whose call it was, if a check runs two.
    var release: String?
    let cause: any Error

    var description: String { "`\(name)` threw\(release.map { " in \($0)" } ?? ""): \(cause)" }
}

/// An open state machine under test, which is called as a node calls it. It is closed with this object.
final class StoredReplica<Machine: StoredStateMachine> {
    typealias Records = [Int64: [UInt8]]

    let directory: String
    private(set) var machine: Machine
    /// The position of the last commit. A check that opens existing files sets it.
    var committed = 0 { didSet { applied = committed } }
    /// The records of the last commit.
    private(set) var records: Records = [:]
    /// Each commit and install that was tried. One that threw may have reached the disk too.
    private(set) var attempts: [(position: Int, records: Records)] = []
    /// Whether the state machine made a copy when it was opened.
    private(set) var makesCopies = false
    private var applied = 0
    private var isOpen = false
    private let trial: StoredMachineTrial<Machine>

    /// Opens `machine`, or else a state machine that the suite makes for `directory`.
    init(_ trial: StoredMachineTrial<Machine>, in directory: String, _ machine: Machine? = nil) throws {
        self.trial = trial
        self.directory = directory
        do {
            self.machine = try machine ?? trial.suite.make(directory)
        } catch {
            throw FailedMachineCall(name: "make", cause: error)
        }
        records = try open()
        self.machine.offerTracer(.discarding)
    }

    deinit { if isOpen { machine.close() } }

    func call<Value>(_ name: String, _ body: () throws -> Value) throws(FailedMachineCall) -> Value {
        do { return try body() } catch { throw FailedMachineCall(name: name, cause: error) }
    }

    // MARK: Opening and closing

    private func open() throws -> Records {
        let found = try call("open") { try machine.open() }
        isOpen = true
        makesCopies = machine.copy() != nil
        let records = Records(found.map { ($0.key, $0.value) }) { first, _ in first }
        guard records.count == found.count else { throw trial.failure("`open` returned two records with one key") }
        return records
    }

    func close() {
        trial.log.add("close")
        if isOpen { machine.close() }
        isOpen = false
    }

    /// Opens the files with a new state machine, and checks that it has the last commit.
    func reopen() throws {
        if isOpen { close() }
        trial.log.add("open again")
        machine = try call("make") { try trial.suite.make(directory) }
        let found = try open()
        if let key = Set(found.keys).union(records.keys).sorted().first(where: { found[$0] != records[$0] }) {
            let sizes = [found[key], records[key]].map { $0.map { "\($0.count) bytes" } ?? "nothing" }
            throw trial.failure("`open` returned \(sizes[0]) for the record \(key), not what was stored (\(sizes[1]))")
        }
        applied = committed
        try requireLastCommit()
    }

    // MARK: Transactions

    /// Applies one entry, and returns the outcome of its command.
    func apply(_ entry: StoredMachineTrial<Machine>.Entry) throws -> Machine.Outcome? {
        let time = " at \(entry.position.time)"
        let version = Machine.version > 1 ? " in version \(entry.position.version)" : ""
        trial.log.add("apply \(entry.command.map { "\($0)" } ?? "an entry without a command")\(time)\(version)")
        applied += 1
        guard let command = entry.command else {
            machine.advance(to: entry.position)
            return nil
        }
        return try call("apply") { try machine.outcome(of: command, at: entry.position) }
    }

    /// Applies the entries up to a position, and compares their outcomes with those of the first run.
    ///
    /// After `TransactionLost` it commits the entries before that command, as a node does.
    func apply(through position: Int) throws {
        while applied < position {
            let before = applied
            let entry = trial.entries[applied]
            do {
                guard let outcome = try apply(entry), let expected = entry.outcome else { continue }
                guard Machine.areEqual(outcome, expected) else {
                    throw trial.failure("the command gave \(outcome), and \(expected) on another node")
                }
            } catch let error as FailedMachineCall where error.cause is TransactionLost && before > committed {
                rollback()
                try commit(through: before)
            }
        }
    }

    /// Commits with these changes of records, or with random ones.
    func commit(_ changes: [StateRecord]? = nil) throws {
        trial.log.add("commit")
        let changes = changes ?? randomRecords(at: applied, mayDelete: true)
        var next = records
        for change in changes { next[change.key] = change.value.isEmpty ? nil : change.value }
        attempts.append((applied, next))
        try call("commit") { try machine.commit(changes) }
        records = next
        committed = applied
    }

    /// Applies the entries up to a position as one batch.
    func commit(through position: Int) throws {
        try apply(through: position)
        try commit()
    }

    /// Commits random batches up to the end of the log, and checks the state after each.
    func finishLog() throws {
        for position in trial.batches(from: committed, to: trial.end) {
            try commit(through: position)
            try requireLastCommit()
        }
    }

    func rollback() {
        trial.log.add("roll back")
        machine.rollback()
        applied = committed
    }

    /// Syncs, and calls `meanwhile` before it waits for the end of that.
    func sync(meanwhile: () throws -> Void = {}) throws {
        let wait = try beginSync()
        try meanwhile()
        try call("sync", wait)
    }

    func beginSync() throws -> @Sendable () throws -> Void {
        trial.log.add("sync")
        return try call("sync") { try machine.sync() }
    }

    /// Returns a first record that no other commit has, and one more.
    private func randomRecords(at position: Int, mayDelete: Bool) -> [StateRecord] {
        let size = mayDelete && trial.random.chance(300) ? 0 : 1 + trial.random.index(below: 200)
        return [
            StateRecord(key: 0, value: Array("\(position) \(trial.random.next())".utf8)),
            StateRecord(
                key: Int64(trial.random.index(below: 5)) + 1, value: Array(repeating: UInt8(size), count: size)),
        ]
    }

    // MARK: Snapshots

    func view() throws -> any SnapshotView {
        guard let view = try call("snapshot", { try machine.snapshot() }) else {
            throw trial.failure("`snapshot` returned nil, so no other node could ever get this state")
        }
        return view
    }

    func snapshot() throws -> StoredSnapshot {
        let view = try view()
        return StoredSnapshot(
            position: committed, bytes: try call("write") { try view.bytes(version: trial.version(at: committed)) })
    }

    /// Installs a snapshot, with new records.
    /// - Parameters:
    ///   - limit: The number of bytes after which the source fails; nil if it does not.
    ///   - beforeEnd: Called when the state machine asks for the last byte.
    func install(_ snapshot: StoredSnapshot, failingAfter limit: Int? = nil, beforeEnd: @escaping () -> Void = {})
        throws
    {
        let fault = limit.map { ", which cannot be read from byte \($0) of \(snapshot.bytes.count) on" } ?? ""
        trial.log.add("install the snapshot of entry \(snapshot.position)\(fault)")
        let bytes = snapshot.bytes
        let version = trial.version(at: snapshot.position)
        var offset = 0
        let source = SnapshotSource(count: UInt64(bytes.count), version: version) { count in
            if offset == limit { throw StorageError(.corrupt, "the snapshot has a wrong checksum") }
            let isLast = offset == bytes.count - 1
            if isLast { beforeEnd() }
            let end = isLast ? bytes.count : min(offset + min(count, 1000), limit ?? bytes.count - 1)
            defer { offset = end }
            return Array(bytes[offset..<end])
        }
        let all = randomRecords(at: snapshot.position, mayDelete: false)
        let next = Records(uniqueKeysWithValues: all.map { ($0.key, $0.value) })
        attempts.append((snapshot.position, next))
        try call("install") { try machine.install(source, records: all) }
        guard source.remaining == 0 else {
            throw trial.failure("`install` returned without the last \(source.remaining) bytes of the snapshot")
        }
        records = next
        committed = snapshot.position
    }

    // MARK: Comparing

    /// Returns the state machine that a node would read: a copy, if it makes one. Call it between two transactions.
    func readable() throws -> Machine {
        let copy = machine.copy()
        guard (copy != nil) == makesCopies else { throw trial.failure("`copy` must return nil always or never") }
        return copy ?? machine
    }

    func visibleState() throws -> VisibleState {
        let timer = machine.nextTimer
        let view = try view()
        let digest = try call("writeForDigest") { try view.bytesForDigest(version: trial.version(at: committed)) }
        let next = ReadResult {
            guard let timer else { return ("none", "none") }
            return ("\(try Machine.encoded(timer.command)) \(timer.deadline)", "\(timer.command) at \(timer.deadline)")
        }
        return VisibleState(reads: trial.suite.reads(of: try readable()), timer: next, digest: digest)
    }

    /// Checks that the state is that of the first run at the position of the last commit.
    func requireLastCommit() throws {
        if let difference = try visibleState().difference(from: trial.expected[committed]) {
            throw trial.failure("after entry \(committed), \(difference)")
        }
    }
}
