import RaftCore
import RaftSimulation

/// A state machine whose state gets a flaw from a command with the number of its host, or from a careless release.
struct FlawedMachine: StateMachine, SnapshotView {
    /// An executable. The raw value is its checksum.
    enum Release: UInt32 {
        case original = 1
        /// Another build of the same source.
        case rebuilt
        /// A correct release with other bytes in its snapshots.
        case newFormat
        /// The effect of the usual command, or of the rare one, has changed without a version.
        case changedUsual, changedRare
        /// A command was added without a version.
        case addedCommand
    }

    /// The releases that are installed. Unchecked, because a simulation is confined to one thread.
    final class Hosts: @unchecked Sendable {
        var releases: [Release]
        /// The host whose process is starting.
        var starting = 0

        init(count: Int) { releases = Array(repeating: .original, count: count) }
    }

    /// The usual command, and two more that have the same effect on every host.
    static let harmless = UInt8.max
    static let rare = harmless - 1
    static let added = harmless - 2

    let host: Int
    let hosts: Hosts
    private(set) var isFlawed = false
    var hasReproducibleDigest: Bool { true }
    var digestFormat: Int { installed == .newFormat ? 2 : 0 }
    private var installed: Release { hosts.releases[host] }

    /// Returns whether the state has the flaw.
    mutating func apply(_ command: UInt8, at entry: EntryPosition) throws -> Bool {
        try requireKnown(command)
        switch (command, installed) {
        case (UInt8(host), _), (Self.harmless, .changedUsual), (Self.rare, .changedRare): isFlawed = true
        default: break
        }
        return isFlawed
    }

    private func requireKnown(_ command: UInt8) throws {
        guard command != Self.added || installed == .addedCommand else { throw UndecodableCommand(MachineFailure()) }
    }

    func snapshot() -> (any SnapshotView)? { self }

    func write(to sink: SnapshotSink) throws {
        try sink.write(UInt8(digestFormat))
        try sink.write(UInt8(!isFlawed ? 0 : installed == .changedUsual ? 2 : 1))
    }

    mutating func restore(from source: SnapshotSource) throws {
        _ = try source.read(UInt8.self)
        let flaw = try source.read(UInt8.self)
        // One careless release leaves snapshots that no other can read.
        guard flaw < 2 || installed == .changedUsual else { throw MachineFailure() }
        isFlawed = flaw > 0
    }

    static func encodeCommand(_ command: UInt8, into bytes: inout [UInt8]) { bytes.append(command) }

    static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> UInt8 { bytes[0] }
}

// All releases are one type, so the static codec cannot say which commands one of them knows.
extension FlawedMachine: StateMachineWrapper {
    var release: StateMachineRelease {
        StateMachineRelease(version: 1) { command in
            try requireKnown(command[0])
            return CommandTraits()
        }
    }

    var wrappedStore: (any StoredStateMachine)? { nil }

    var wrappedErrors: DeclaredErrors { DeclaredErrors() }

    func wrapping(_ copy: any StoredStateMachine) -> Self { self }
}
