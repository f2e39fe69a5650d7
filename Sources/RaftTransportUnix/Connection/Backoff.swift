import RaftCore

/// The backoff between attempts to connect (rule P5). They double up to a limit. Each is partly random, so that members
/// which lost each other at the same time do not connect to each other at the same time again and again.
struct Backoff {
    private let shortest: UInt64
    private let longest: UInt64
    private var current: UInt64

    /// - Parameters:
    ///   - shortest: Nanoseconds of the first pause.
    ///   - longest: Nanoseconds of the longest pause.
    init(shortest: UInt64, longest: UInt64) {
        self.shortest = max(1, shortest)
        self.longest = max(self.shortest, longest)
        current = self.shortest
    }

    mutating func reset() { current = shortest }

    /// Returns the nanoseconds to wait before the next attempt: between half of the present pause and the whole of it.
    mutating func next(random: UInt64) -> UInt64 {
        defer { current = min(longest, current * 2) }
        return current / 2 + random % (current / 2 + 1)
    }
}
