import DequeModule

/// The open streams of a node, and the order in which the state machine is asked for their parts.
///
/// A stream is *due* when its reader wants a part and the state machine may have one. It waits in the index whether
/// its reader wants a part or not. So a slow reader costs one entry here, however much it has missed.
struct StreamTable<Reader>: ~Copyable {
    private struct Entry {
        let reader: Reader
        /// The reason to ask the state machine; nil if there is none.
        var wakeUp: StreamWakeUp?
        /// The place of the stream in the index; `nothing` if it is not there.
        var wait = StreamWait.nothing
        var isWanted = false
        var isQueued = false
    }

    private var entries: [StreamID: Entry] = [:]
    private var index = StreamIndex()
    /// The streams that are due, and some that were closed while they were.
    private var due: Deque<StreamID> = []

    var count: Int { entries.count }
    var hasWaiting: Bool { !index.isEmpty }
    var hasDue: Bool { !due.isEmpty }

    /// Adds a stream. It is not asked before `begin`.
    mutating func add(_ reader: Reader, as id: StreamID) { entries[id] = Entry(reader: reader) }

    mutating func begin(_ id: StreamID) { update(id) { $0.wakeUp = .unknown } }

    /// Records that the reader wants one part.
    mutating func want(_ id: StreamID) { update(id) { $0.isWanted = true } }

    /// Has a waiting stream asked although nothing concerns it. Any other one is asked anyway.
    mutating func requestProgress(_ id: StreamID) {
        update(id) { if $0.wait != .nothing { $0.wakeUp = .idle } }
    }

    /// Ends the wait of the streams that a change of these keys concerns. Nil stands for all keys.
    mutating func wake(concernedBy keys: [[UInt8]]?, as wakeUp: StreamWakeUp) {
        for id in index.take(concernedBy: keys) {
            update(id) {
                $0.wait = .nothing
                $0.wakeUp = wakeUp
            }
        }
    }

    /// Returns the stream that has been due for longest. Call `finish` or `remove` for it before the next command.
    mutating func takeDue() -> (id: StreamID, reader: Reader, wakeUp: StreamWakeUp)? {
        while let id = due.popFirst() {
            guard var entry = entries[id], let wakeUp = entry.wakeUp else { continue }
            entry.wakeUp = nil
            entry.isWanted = false
            entry.isQueued = false
            entries[id] = entry
            return (id, entry.reader, wakeUp)
        }
        return nil
    }

    /// Records the wait of the part that the state machine has returned.
    mutating func finish(_ id: StreamID, waitingFor wait: StreamWait) {
        guard let former = entries[id]?.wait else { return }
        if wait != former {
            index.remove(id, waitingFor: former)
            index.insert(id, waitingFor: wait)
        }
        update(id) {
            $0.wait = wait
            $0.wakeUp = wait == .nothing ? .unknown : nil
        }
    }

    /// Undoes `takeDue` for a stream that was not asked, except that its reader must want a part again.
    mutating func putBack(_ id: StreamID, _ wakeUp: StreamWakeUp) { update(id) { $0.wakeUp = wakeUp } }

    @discardableResult
    mutating func remove(_ id: StreamID) -> Reader? {
        guard let entry = entries.removeValue(forKey: id) else { return nil }
        index.remove(id, waitingFor: entry.wait)
        // A state machine that hangs takes none, while readers may go on to open and close streams.
        if due.count > 2 * entries.count + 64 { due = due.filter { entries[$0] != nil } }
        return entry.reader
    }

    /// Removes all streams, and returns their readers in the order of their numbers.
    mutating func removeAll() -> [Reader] {
        let readers = entries.sorted { $0.key < $1.key }.map(\.value.reader)
        self = StreamTable()
        return readers
    }

    private mutating func update(_ id: StreamID, _ change: (inout Entry) -> Void) {
        guard var entry = entries[id] else { return }
        change(&entry)
        if entry.isWanted, entry.wakeUp != nil, !entry.isQueued {
            entry.isQueued = true
            due.append(id)
        }
        entries[id] = entry
    }
}
