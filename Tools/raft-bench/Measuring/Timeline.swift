/// The latency of a load over time.
struct Timeline {
    /// The operations that ended in one interval.
    struct Point: Hashable, Sendable {
        /// The start of the interval, from the start of the measurement.
        var seconds: Double
        var latency: LatencySummary
    }

    /// The length of an interval, in nanoseconds.
    static let interval: UInt64 = 100_000_000

    private var finished: [Point] = []
    private var current: (number: UInt64, histogram: LatencyHistogram)?

    /// The intervals in which an operation has ended.
    var points: [Point] { finished + (currentPoint.map { [$0] } ?? []) }

    /// Records an operation.
    /// - Parameters:
    ///   - latency: Its latency, in nanoseconds.
    ///   - end: The nanoseconds from the start of the measurement to its end. They must not decrease.
    mutating func record(_ latency: UInt64, endedAt end: UInt64) {
        if current?.number != end / Self.interval {
            if let currentPoint { finished.append(currentPoint) }
            current = (end / Self.interval, LatencyHistogram())
        }
        current?.histogram.record(latency)
    }

    private var currentPoint: Point? {
        current.map {
            Point(
                seconds: Double($0.number * Self.interval) / 1e9, latency: LatencyHistogram.summary(of: [$0.histogram]))
        }
    }
}
