import Synchronization

/// A list that tasks append to.
public final class Notes<Note: Sendable & Equatable>: Sendable {
    private let notes = Mutex<[Note]>([])

    public init() {}

    public var all: [Note] { notes.withLock { $0 } }
    public func add(_ note: Note) { notes.withLock { $0.append(note) } }
    public func become(_ expected: [Note]) async -> Bool { await eventually { all == expected } }
}
