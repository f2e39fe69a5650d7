public import RaftMembership

/// A state machine that keeps its state on disk, together with the position up to which it has applied the log (rule
/// C5).
///
/// A plain state machine lives in memory: at each start it is restored from the newest snapshot, and the rest of the
/// log is applied again. A durable state machine continues where its last transaction ended.
///
/// The node stops if the database belongs to another cluster than its log, unless a snapshot replaces the state first.
public protocol DurableStateMachine: StateMachine {
    /// Returns what the last transaction wrote; `DurableState.initial` for a new state machine. Called once, before
    /// anything else.
    ///
    /// Return nil if the state machine is in memory after all, for example because of a setting. It is then treated as
    /// a plain state machine.
    /// - Throws: any error if the state cannot be read. The node then stops.
    func recoverDurableState() throws -> DurableState?

    /// Writes all changes since the last call, and `state`, in one transaction. After a crash either all of it is there
    /// or nothing.
    ///
    /// Called after each batch of entries, and after the state machine was replaced by a restored copy.
    /// - Throws: any error if the state cannot be written. The node then stops.
    mutating func makeDurable(_ state: DurableState) throws
}

/// The framework's data that a durable state machine stores with its own state (rule C5).
public struct DurableState: Hashable, Sendable {
    /// The last entry whose effects the state holds.
    public var applied: LogIndex
    /// The framework's own record, which mainly describes client sessions. The state machine stores the bytes
    /// unchanged.
    public var record: [UInt8]

    public init(applied: LogIndex, record: [UInt8]) {
        self.applied = applied
        self.record = record
    }

    /// The state of a state machine to which nothing was applied.
    public static let initial = DurableState(applied: .zero, record: [])
}

extension StateMachine {
    /// Makes a durable state machine write its state. Does nothing for any other state machine.
    package mutating func makeDurableIfPossible(_ state: DurableState) throws {
        try (Self.self as? any DurableStateMachine.Type)?.makeDurable(&self, state)
    }
}

extension DurableStateMachine {
    /// Calls `makeDurable` on a state machine whose type is known only at run time.
    ///
    /// Works on the state machine in place: a copy would share its storage, and the state machine would have to copy
    /// what it changes.
    fileprivate static func makeDurable(_ machine: inout some StateMachine, _ state: DurableState) throws {
        try withUnsafeMutablePointer(to: &machine) {
            try $0.withMemoryRebound(to: Self.self, capacity: 1) { try $0.pointee.makeDurable(state) }
        }
    }
}
