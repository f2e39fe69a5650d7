import DequeModule

/// The open streams of a node, and the order in which they are served.
///
/// A stream is *due* when its reader wants a part and the state machine may have one. A slow reader costs one entry
/// here, however much it has missed.
struct StreamTable: ~Copyable {
    /// The reason to ask for a part.
    enum Reason {
        case triggered
        case progress
    }

    private struct Entry {
        let stream: any StreamReader
        var reason: Reason? = .triggered
        var hasBegun = false
        var isWanted = false
        var isQueued = false
        /// Whether the state machine's set may know the stream.
        var wasAsked = false
    }

    private var entries: [StreamID: Entry] = [:]
    private var awaitingBatch: Set<StreamID> = []
    /// The streams that are due, and some that were closed while they were.
    private var due: Deque<StreamID> = []
    /// The closed streams that the state machine's set may still know.
    private var closed: Deque<StreamID> = []

    var count: Int { entries.count }
    var hasDue: Bool { !due.isEmpty }
    var hasClosed: Bool { !closed.isEmpty }

    /// Adds a stream. It is not asked before `begin`.
    mutating func add(_ stream: any StreamReader, as id: StreamID) { entries[id] = Entry(stream: stream) }

    mutating func begin(_ id: StreamID) { update(id) { $0.hasBegun = true } }

    /// Records that the reader wants one part.
    mutating func want(_ id: StreamID) { update(id) { $0.isWanted = true } }

    /// Has a stream asked for this reason, or for a trigger that has occurred already.
    mutating func wake(_ id: StreamID, for reason: Reason) {
        update(id) { if $0.reason != .triggered { $0.reason = reason } }
    }

    /// Wakes the streams that wait for a batch, in the order of their numbers, so that a simulation can be replayed.
    mutating func wakeAfterBatch() {
        guard !awaitingBatch.isEmpty else { return }
        for id in exchange(&awaitingBatch, with: []).sorted() { wake(id, for: .triggered) }
    }

    /// Returns the stream that has been due for longest.
    mutating func popDue() -> (id: StreamID, stream: any StreamReader, reason: Reason)? {
        while let id = due.popFirst() {
            guard var entry = entries[id], let reason = entry.reason.take() else { continue }
            entry.isWanted = false
            entry.isQueued = false
            entry.wasAsked = true
            entries[id] = entry
            return (id, entry.stream, reason)
        }
        return nil
    }

    /// Records the trigger of the part that a stream has got.
    mutating func setTrigger(_ trigger: StreamTrigger, of id: StreamID) {
        guard entries[id] != nil else { return }
        if trigger == .nextBatch { awaitingBatch.insert(id) } else { awaitingBatch.remove(id) }
        if trigger == .immediate { wake(id, for: .triggered) }
    }

    mutating func remove(_ id: StreamID) {
        guard let entry = entries.removeValue(forKey: id) else { return }
        awaitingBatch.remove(id)
        if entry.wasAsked { closed.append(id) }
        // A state machine that hangs takes none, while readers may continue to open and close streams.
        if due.count > 2 * entries.count + 64 { due = due.filter { entries[$0] != nil } }
    }

    /// Removes all streams, and returns them in the order of their numbers.
    mutating func removeAll() -> [any StreamReader] {
        let all = exchange(&entries, with: [:]).sorted { $0.key < $1.key }
        closed += all.filter(\.value.wasAsked).map(\.key)
        awaitingBatch = []
        due = []
        return all.map(\.value.stream)
    }

    /// Returns some of the closed streams, each once.
    mutating func popClosed(atMost count: Int) -> [StreamID] {
        defer { closed.removeFirst(min(count, closed.count)) }
        return Array(closed.prefix(count))
    }

    private mutating func update(_ id: StreamID, _ change: (inout Entry) -> Void) {
        guard var entry = entries[id] else { return }
        change(&entry)
        if entry.hasBegun, entry.isWanted, entry.reason != nil, !entry.isQueued {
            entry.isQueued = true
            due.append(id)
        }
        entries[id] = entry
    }
}
