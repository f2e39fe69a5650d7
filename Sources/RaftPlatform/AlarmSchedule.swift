/// The timers of an ``AlarmThread``, sorted by time.
///
/// A sorted array is enough, because a node has only a few timers. A heap would need an index to find a timer by its
/// id. The latest timer is first, so that the earliest can be removed from the end.
struct AlarmSchedule: Sendable {
    private struct Alarm: Sendable {
        let id: UInt64
        let time: UInt64
        let fire: @Sendable () -> Void
    }

    private var alarms: [Alarm] = []

    /// The time of the earliest timer, or nil if no timer is set.
    var earliest: UInt64? { alarms.last?.time }

    /// Sets a timer and returns the function of the timer with the same id that it replaces. Timers with the same time
    /// fire in the order in which they were set.
    mutating func set(
        _ id: UInt64, at time: UInt64, _ fire: @escaping @Sendable () -> Void
    ) -> (@Sendable () -> Void)? {
        let replaced = cancel(id)
        var low = 0
        var high = alarms.count
        while low < high {
            let middle = (low + high) / 2
            if alarms[middle].time > time { low = middle + 1 } else { high = middle }
        }
        alarms.insert(Alarm(id: id, time: time, fire: fire), at: low)
        return replaced
    }

    /// Removes a timer and returns its function, or nil if no timer has this id.
    mutating func cancel(_ id: UInt64) -> (@Sendable () -> Void)? {
        guard let position = alarms.firstIndex(where: { $0.id == id }) else { return nil }
        return alarms.remove(at: position).fire
    }

    /// Removes the earliest timer if its time has come, and returns its function.
    mutating func popDue(at now: UInt64) -> (@Sendable () -> Void)? {
        guard let earliest, earliest <= now else { return nil }
        return alarms.removeLast().fire
    }
}
