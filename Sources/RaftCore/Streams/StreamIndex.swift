/// The number of a stream on its node.
typealias StreamID = UInt64

/// The streams that wait, by the change that they wait for. A command costs time only for the streams that it concerns.
struct StreamIndex: ~Copyable {
    /// The number of intervals from which on one command wakes all streams. Emptying the index is much faster than
    /// removing each interval, and heartbeats may wait for it (rule P6).
    static var maximumIntervals: Int { 2048 }

    private var forAnyCommand: Set<StreamID> = []
    private var byKey: [[UInt8]: Set<StreamID>] = [:]
    private var byInterval: [KeyInterval: Set<StreamID>] = [:]
    /// The keys of `byInterval`.
    private var intervals = IntervalTree()

    var isEmpty: Bool { forAnyCommand.isEmpty && byKey.isEmpty && byInterval.isEmpty }

    mutating func insert(_ id: StreamID, waitingFor wait: StreamWait) {
        switch wait.kind {
        case .nothing: break
        case .anyCommand: forAnyCommand.insert(id)
        case .key(let key): byKey[key, default: []].insert(id)
        case .keys(let interval):
            if byInterval[interval] == nil { intervals.insert(interval) }
            byInterval[interval, default: []].insert(id)
        }
    }

    mutating func remove(_ id: StreamID, waitingFor wait: StreamWait) {
        switch wait.kind {
        case .nothing: break
        case .anyCommand: forAnyCommand.remove(id)
        case .key(let key):
            byKey[key]?.remove(id)
            if byKey[key]?.isEmpty == true { byKey[key] = nil }
        case .keys(let interval):
            byInterval[interval]?.remove(id)
            guard byInterval[interval]?.isEmpty == true else { return }
            byInterval[interval] = nil
            intervals.remove(interval)
        }
    }

    /// Removes the streams that a command concerns.
    /// - Parameter keys: The keys that it has changed; nil if it may have changed any.
    /// - Returns: The streams in the order of their numbers, so that a simulation can be replayed.
    mutating func take(concernedBy keys: [[UInt8]]?) -> [StreamID] {
        var taken: [StreamID] = []
        if !forAnyCommand.isEmpty {
            taken += forAnyCommand
            forAnyCommand = []
        }
        if keys.map({ take(concernedBy: $0, into: &taken) }) != true {
            taken += byKey.values.joined()
            taken += byInterval.values.joined()
            self = StreamIndex()
        }
        if taken.count > 1 { taken.sort() }
        return taken
    }

    /// - Returns: False if it has stopped, because the keys are in too many intervals.
    private mutating func take(concernedBy keys: [[UInt8]], into taken: inout [StreamID]) -> Bool {
        var room = Self.maximumIntervals
        var found: [KeyInterval] = []
        for key in keys {
            if !byKey.isEmpty, let streams = byKey.removeValue(forKey: key) { taken += streams }
            intervals.find(key, into: &found, limit: room)
            room -= found.count
            guard room > 0 else { return false }
            while let interval = found.popLast() {
                taken += byInterval.removeValue(forKey: interval) ?? []
                intervals.remove(interval)
            }
        }
        return true
    }
}
