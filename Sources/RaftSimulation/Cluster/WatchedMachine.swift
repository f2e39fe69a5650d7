import RaftCore
import RaftMembership

/// An observer of every command that reaches a state machine.
protocol MachineWatcher: AnyObject {
    /// Called when the state machine reaches an entry. If it applies a command there, `willApply` follows.
    func advanced(to entry: EntryPosition)
    /// Called before a command is applied.
    /// - Throws: the error with which the state machine is to fail.
    func willApply(_ bytes: [UInt8], at index: LogIndex) throws
    /// Called with the output of the command at `index`; nil if the state machine's outputs have no codec.
    func applied(at index: LogIndex, _ output: () -> [UInt8]?)
    func restored(to index: LogIndex)
    /// Called with the encoded command of each timer that the node sees.
    func hasTimer(_ bytes: [UInt8])
}

struct WatchedCommand<Command: Sendable>: Sendable {
    var bytes: [UInt8]
    var command: Command
}

/// The user's state machine with an observer.
struct WatchedMachine<Machine: StateMachine>: StateMachine, MachineWrapper {
    var machine: Machine
    let release: MachineRelease
    private(set) var position = LogIndex.zero
    private let watcher: Watcher
    let isInline: Bool

    /// Unchecked, because a simulation is confined to one thread.
    struct Watcher: @unchecked Sendable { weak var watcher: (any MachineWatcher)? }

    /// - Parameter release: the release to simulate; nil for that of `machine`.
    init(_ machine: Machine, watcher: any MachineWatcher, isInline: Bool, release: MachineRelease? = nil) {
        self.machine = machine
        self.release = release ?? MachineRelease(of: machine)
        self.watcher = Watcher(watcher: watcher)
        self.isInline = isInline
    }

    mutating func apply(_ command: WatchedCommand<Machine.Command>) throws -> Machine.Output {
        try watcher.watcher?.willApply(command.bytes, at: position)
        let output = try machine.apply(command.command)
        watcher.watcher?.applied(at: position) { try? Machine.encoded(output: output) }
        return output
    }

    mutating func advance(to entry: EntryPosition) {
        position = entry.index
        watcher.watcher?.advanced(to: entry)
        machine.advance(to: entry)
    }

    var nextTimer: CommandTimer<WatchedCommand<Machine.Command>>? {
        machine.nextTimer.map { timer in
            let bytes = (try? Machine.encoded(timer.command)) ?? []
            watcher.watcher?.hasTimer(bytes)
            return CommandTimer(at: timer.deadline, WatchedCommand(bytes: bytes, command: timer.command))
        }
    }

    func snapshot() throws -> (any SnapshotView)? {
        try machine.snapshot().map { WatchedView(position: position, inner: $0) }
    }

    mutating func restore(from source: SnapshotSource) throws {
        position = LogIndex(try source.read(UInt64.self))
        try machine.restore(from: source)
        watcher.watcher?.restored(to: position)
    }

    static func encodeOutput(_ output: Machine.Output, into bytes: inout [UInt8]) throws {
        try Machine.encodeOutput(output, into: &bytes)
    }

    static func decodeOutput(_ bytes: UnsafeRawBufferPointer) throws -> Machine.Output {
        try Machine.decodeOutput(bytes)
    }

    static func encodeCommand(_ command: WatchedCommand<Machine.Command>, into bytes: inout [UInt8]) {
        bytes += command.bytes
    }

    static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> WatchedCommand<Machine.Command> {
        WatchedCommand(bytes: [UInt8](bytes), command: try Machine.decodeCommand(bytes))
    }
}

private struct WatchedView: SnapshotView {
    let position: LogIndex
    let inner: any SnapshotView

    func write(to sink: SnapshotSink) throws {
        try sink.write(position.rawValue)
        try inner.write(to: sink)
    }
}
