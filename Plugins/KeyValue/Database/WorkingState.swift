import RaftCore

/// The state of a database in memory: its last commit, and the transaction after it.
struct WorkingState: Sendable {
    private(set) var machine: KeyValueMachine
    /// The last commit, without its tree.
    private(set) var committed: StoreFolder.Root
    /// The number of commits, and the number of those that are checkpointed.
    private(set) var commits = 0
    private(set) var checkpointedCommits = 0
    /// The reason why `machine` has no keys: the database is closed, or corruption kept it from building the tree.
    private(set) var obstacle: (any Error)?
    private var isInTransaction = false

    /// Creates the state of a root that is checkpointed.
    init(_ root: StoreFolder.Root, obstacle: (any Error)? = nil) {
        machine = root.machine
        committed = StoreFolder.Root(machine: root.machine.withoutTree, records: root.records)
        self.obstacle = obstacle
    }

    /// The size of the puts that earlier commits have not checkpointed; 0 if the transaction adds none.
    var backlogOfPuts: Int {
        let backlog = committed.machine.state.keys.values.dirtyPutBytes
        return machine.state.keys.values.dirtyPutBytes > backlog ? backlog : 0
    }

    /// Changes the state within the transaction.
    @inline(__always)
    mutating func change<Result>(_ body: (inout KeyValueMachine) throws -> Result) throws -> Result {
        if let obstacle { throw obstacle }
        isInTransaction = true
        return try body(&machine)
    }

    mutating func commit(_ changes: [StateRecord]) throws {
        if let obstacle { throw obstacle }
        committed.machine = machine.withoutTree
        for change in changes { committed.records[change.key] = change.value.isEmpty ? nil : change.value }
        commits += 1
        isInTransaction = false
    }

    mutating func rollback() {
        guard exchange(&isInTransaction, with: false) else { return }
        var later = exchange(&machine, with: committed.machine)
        do { try machine.state.keys.takeTree(from: &later.state.keys) } catch {
            machine = committed.machine
            obstacle = error
        }
    }

    /// Returns the last commit with its tree. Within a transaction, that costs a rollback of a copy.
    func lastCommit() throws -> KeyValueMachine {
        if let obstacle { throw obstacle }
        guard isInTransaction else { return machine }
        var copy = self
        copy.rollback()
        return try copy.lastCommit()
    }

    /// Takes the result of a checkpoint. It has all rows that the last commit needs, so a transaction may be open.
    mutating func adopt(_ checkpointed: SegmentList, ofCommit number: Int) {
        machine.state.keys.adopt(checkpointed)
        committed.machine.state.keys.adopt(checkpointed)
        checkpointedCommits = number
    }

    mutating func use(_ reporter: StoreReporter?) {
        machine.reporter = reporter?.starting(at: machine.compactedRevision)
        committed.machine.reporter = machine.reporter
    }
}
