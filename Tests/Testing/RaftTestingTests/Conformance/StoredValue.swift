import RaftCore
import RaftMembership
import RaftTesting
import Synchronization

/// Keeps the snapshot of a state machine in a file, so that one mistake can be planted in both suites.
///
/// It has only what the checks of codecs and upgrades need: no records, no durability, and no isolation of readers.
final class StoredValue<Value: StateMachine>: StoredStateMachine {
    private struct Content: Codable {
        var version: Int
        var snapshot: [UInt8]
    }

    private let file: AtomicFile
    private let state: Mutex<(value: Value, version: Int)>
    private var value: Value { state.withLock { $0.value } }

    init(_ value: Value, in directory: String) {
        file = AtomicFile(directory + "/state")
        state = Mutex((value, 1))
    }

    static var version: Int { Value.version }
    static func traits(of command: Value.Command) -> CommandTraits { Value.traits(of: command) }

    func open() throws -> [StateRecord] {
        if let content = try file.read(Content.self) {
            try load(SnapshotSource(content.snapshot, version: content.version))
        }
        return []
    }

    func commit(_ changes: [StateRecord]) throws {
        let version = state.withLock { $0.version }
        let snapshot = try snapshot()?.bytes(version: version) ?? []
        try file.overwrite(with: Content(version: version, snapshot: snapshot), syncs: false)
    }

    func install(_ source: SnapshotSource, records: [StateRecord]) throws {
        try load(source)
        try commit(records)
    }

    private func load(_ source: SnapshotSource) throws {
        var restored = value
        try restored.restore(from: source)
        state.withLock { [restored, version = source.version] in $0 = (restored, version) }
    }

    func advance(to entry: EntryPosition) {
        state.withLock { state in
            state.value.advance(to: entry)
            state.version = entry.version
        }
    }

    func apply(_ command: Value.Command, at entry: EntryPosition) throws -> Value.Output {
        state.withLock { $0.version = entry.version }
        return try state.withLock { try $0.value.apply(command, at: entry) }
    }

    func answer(_ query: Value.Query) throws -> Value.Answer { try value.answer(query) }
    func withReader<Result>(_ body: (Value) throws -> Result) throws -> Result { try body(value) }
    func snapshot() throws -> (any SnapshotView)? { try value.snapshot() }
    func rollback() {}
    func sync() -> @Sendable () throws -> Void { {} }
    func makeTemporary() throws -> StoredValue { throw StorageError(.misuse, "there is no temporary state machine") }
    func close() {}

    // MARK: Codecs

    static func encodeCommand(_ command: Value.Command, into bytes: inout [UInt8]) throws {
        try Value.encodeCommand(command, into: &bytes)
    }
    static func encodeQuery(_ query: Value.Query, into bytes: inout [UInt8]) throws {
        try Value.encodeQuery(query, into: &bytes)
    }
    static func encodeAnswer(_ answer: Value.Answer, into bytes: inout [UInt8]) throws {
        try Value.encodeAnswer(answer, into: &bytes)
    }
    static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> Value.Command {
        try Value.decodeCommand(bytes)
    }
    static func decodeQuery(_ bytes: UnsafeRawBufferPointer) throws -> Value.Query { try Value.decodeQuery(bytes) }
    static func decodeAnswer(_ bytes: UnsafeRawBufferPointer) throws -> Value.Answer { try Value.decodeAnswer(bytes) }
}
