package import RaftCore
import RaftMembership

/// An observer of every command that reaches a state machine.
protocol MachineWatcher: AnyObject {
    /// Called when the state machine reaches an entry. If it applies a command there, `willApply` follows.
    func advanced(to entry: EntryPosition)
    /// Returns whether the state has diverged after the entry at `index`.
    func isFlawed(at index: LogIndex, wasFlawed: Bool) -> Bool
    /// Called before a command is applied.
    /// - Throws: the error with which the state machine is to fail.
    func willApply(_ bytes: [UInt8], at index: LogIndex) throws
    /// Called with the output of the command at `index`; nil if the state machine's outputs have no codec.
    func applied(at index: LogIndex, _ output: () -> [UInt8]?)
    func restored(to index: LogIndex)
    /// Called with the encoded command of each timer that the node sees.
    func hasTimer(_ bytes: [UInt8])
}

package struct WatchedCommand<Command: Sendable>: Sendable {
    var bytes: [UInt8]
    var command: Command
}

/// The user's state machine, with the last entry that it has reached.
package struct WatchedState<Machine: StateMachine>: Sendable {
    package var machine: Machine
    var position = LogIndex.zero
    /// The disk space that its commands have taken; nil unless the run simulates disk space (rule D15).
    var historyBytes: Int?
    /// Whether the state has diverged. Only snapshots and digests show that, so clients still get the right answers.
    var isFlawed = false

    mutating func reach(_ entry: EntryPosition, watcher: (any MachineWatcher)?) {
        position = entry.index
        isFlawed = watcher?.isFlawed(at: entry.index, wasFlawed: isFlawed) ?? isFlawed
    }

    func snapshot() throws -> (any SnapshotView)? {
        try machine.snapshot().map {
            WatchedView(position: position, isFlawed: isFlawed, historyBytes: historyBytes, inner: $0)
        }
    }

    mutating func restore(from source: SnapshotSource) throws {
        position = LogIndex(try source.read(UInt64.self))
        isFlawed = try source.read(UInt8.self) != 0
        if historyBytes != nil { historyBytes = Int(try source.read(UInt32.self)) }
        try machine.restore(from: source)
    }
}

/// The user's state machine with an observer. Its state is in memory, or in a `SimulatedStore`.
package struct WatchedMachine<Machine: StateMachine>: StreamingStateMachine, StateMachineWrapper {
    private var memory: WatchedState<Machine>
    var store: SimulatedStore<Machine>?
    package let release: StateMachineRelease
    package var wrappedStore: (any StoredStateMachine)? { store }
    package var wrappedErrors: DeclaredErrors { memory.machine.declaredErrors }
    private let watcher: Watcher
    package let isInline: Bool
    /// The workload's observer of commands.
    var observer: Callback<AppliedCommand<Machine>>?

    /// Unchecked, because a simulation is confined to one thread.
    struct Watcher: @unchecked Sendable { weak var watcher: (any MachineWatcher)? }

    /// - Parameter release: the release to simulate; nil for that of `machine`.
    init(_ machine: Machine, watcher: (any MachineWatcher)?, isInline: Bool, release: StateMachineRelease? = nil) {
        memory = WatchedState(machine: machine)
        var release = release ?? StateMachineRelease(of: machine)
        let traits = release.traitsOfCommand
        release.traitsOfCommand = { try traits(TaggedCommand.command(in: $0)) }
        self.release = release
        self.watcher = Watcher(watcher: watcher)
        self.isInline = isInline
    }

    package func wrapping(_ copy: any StoredStateMachine) -> Self {
        var wrapper = self
        wrapper.store = copy as? SimulatedStore<Machine>
        return wrapper
    }

    /// The state that reads, queries and streams see.
    package var visible: WatchedState<Machine> { store?.read() ?? memory }

    /// The state machine with all commands so far, also those that are not committed to its store.
    private var machine: Machine { (store?.working ?? memory).machine }

    package mutating func apply(_ command: WatchedCommand<Machine.Command>, at entry: EntryPosition) throws
        -> Machine.Output
    {
        reach(entry)
        try watcher.watcher?.willApply(command.bytes, at: entry.index)
        do {
            let output =
                if let store { try store.apply(command.command, at: entry) } else {
                    try memory.machine.apply(command.command, at: entry)
                }
            watcher.watcher?.applied(at: entry.index) { try? Machine.encoded(output: output) }
            report(command, at: entry, result: .success(output))
            return output
        } catch {
            // A declared error is a refusal in every run, although some simulate a store or an old feature level.
            guard let refusal = error as? CommandRefused ?? wrappedErrors.refusal(ofCommand: error) else { throw error }
            report(command, at: entry, result: .failure(RaftError(refusal: refusal)))
            throw refusal
        }
    }

    private func report(
        _ command: WatchedCommand<Machine.Command>, at entry: EntryPosition, result: Result<Machine.Output, RaftError>
    ) {
        observer?(AppliedCommand(position: entry, command: command.command, result: result, machine: machine))
    }

    package mutating func advance(to entry: EntryPosition) {
        reach(entry)
        if let store {
            store.working.machine.advance(to: entry)
        } else {
            memory.machine.advance(to: entry)
        }
    }

    /// Shows an entry to the watcher, with or without a command, and records it in the state.
    private mutating func reach(_ entry: EntryPosition) {
        watcher.watcher?.advanced(to: entry)
        if let store {
            store.working.reach(entry, watcher: watcher.watcher)
        } else {
            memory.reach(entry, watcher: watcher.watcher)
        }
    }

    package var nextTimer: CommandTimer<WatchedCommand<Machine.Command>>? {
        machine.nextTimer.map { timer in
            let bytes = (try? Machine.encoded(timer.command)) ?? []
            watcher.watcher?.hasTimer(bytes)
            return CommandTimer(at: timer.deadline, WatchedCommand(bytes: bytes, command: timer.command))
        }
    }

    package func snapshot() throws -> (any SnapshotView)? {
        if let store { try store.snapshot() } else { try memory.snapshot() }
    }

    package mutating func restore(from source: SnapshotSource) throws {
        try memory.restore(from: source)
        watcher.watcher?.restored(to: memory.position)
    }

    package static func encodeOutput(_ output: Machine.Output, into bytes: inout [UInt8]) throws {
        try Machine.encodeOutput(output, into: &bytes)
    }

    package static func decodeOutput(_ bytes: UnsafeRawBufferPointer) throws -> Machine.Output {
        try Machine.decodeOutput(bytes)
    }

    package static func encodeCommand(_ command: WatchedCommand<Machine.Command>, into bytes: inout [UInt8]) {
        bytes += command.bytes
    }

    package static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> WatchedCommand<Machine.Command> {
        WatchedCommand(bytes: [UInt8](bytes), command: try Machine.decodeCommand(TaggedCommand.command(in: bytes)))
    }
}

// Queries and streams are those of the user's state machine.
extension WatchedMachine {
    package typealias Query = Machine.Query
    package typealias Answer = Machine.Answer

    package func answer(_ query: Query) throws -> Answer { try visible.machine.answer(query) }

    package func makeStreamSet() -> any StreamSet<Self> { WatchedStreams(inner: machine.makeOwnOrDefaultStreamSet()) }

    package static func encodeQuery(_ query: Query, into bytes: inout [UInt8]) throws {
        try Machine.encodeQuery(query, into: &bytes)
    }

    package static func decodeQuery(_ bytes: UnsafeRawBufferPointer) throws -> Query { try Machine.decodeQuery(bytes) }

    package static func encodeAnswer(_ answer: Answer, into bytes: inout [UInt8]) throws {
        try Machine.encodeAnswer(answer, into: &bytes)
    }

    package static func decodeAnswer(_ bytes: UnsafeRawBufferPointer) throws -> Answer {
        try Machine.decodeAnswer(bytes)
    }
}

private struct WatchedStreams<Inner: StateMachine>: StreamSet {
    var inner: any StreamSet<Inner>

    mutating func nextPart(
        of id: StreamID, at cursor: Inner.Query, in watched: WatchedMachine<Inner>, isIdle: Bool
    ) throws -> StreamPart<Inner.Query, Inner.Answer> {
        try inner.nextPart(of: id, at: cursor, in: watched.visible.machine, isIdle: isIdle)
    }

    mutating func advance(to watched: WatchedMachine<Inner>) -> [StreamID] {
        inner.advance(to: watched.visible.machine)
    }
    mutating func close(_ id: StreamID) { inner.close(id) }
}

private struct WatchedView: SnapshotView {
    let position: LogIndex
    let isFlawed: Bool
    let historyBytes: Int?
    let inner: any SnapshotView

    var hasReproducibleDigest: Bool { inner.hasReproducibleDigest }
    var digestFormat: Int { inner.digestFormat }

    func write(to sink: SnapshotSink) throws {
        try writeHeader(to: sink)
        try inner.write(to: sink)
    }

    func writeForDigest(to sink: SnapshotSink) throws {
        try writeHeader(to: sink)
        try inner.writeForDigest(to: sink)
    }

    private func writeHeader(to sink: SnapshotSink) throws {
        try sink.write(position.rawValue)
        try sink.write(UInt8(isFlawed ? 1 : 0))
        if let historyBytes { try sink.write(UInt32(historyBytes)) }
    }
}
