/// A histogram with fixed buckets, like those of Prometheus: the number of values in each bucket, and their sum.
public struct RaftHistogram: Hashable, Sendable {
    /// The inclusive upper bound of each bucket, in ascending order.
    public let bounds: [UInt64]
    /// The number of values in each bucket, not cumulative. The last element counts the values above the last bound.
    public private(set) var counts: [UInt64]
    /// The sum of all values. It wraps around.
    public private(set) var sum: UInt64 = 0
    /// The first possible bucket for a value, by the number of the value's bits.
    private let starts: [UInt8]

    /// Creates an empty histogram.
    /// - Parameter bounds: At most 255 bounds, in ascending order.
    package init(bounds: [UInt64]) {
        precondition(bounds.count <= Int(UInt8.max) && zip(bounds, bounds.dropFirst()).allSatisfy { $0 < $1 })
        self.bounds = bounds
        counts = [UInt64](repeating: 0, count: bounds.count + 1)
        starts = (0...UInt64.bitWidth).map { bits in
            let smallest: UInt64 = bits == 0 ? 0 : 1 << UInt64(bits - 1)
            return UInt8(bounds.firstIndex { $0 >= smallest } ?? bounds.count)
        }
    }

    /// The number of values.
    public var count: UInt64 { counts.reduce(0, &+) }

    /// Adds a value, once or several times.
    package mutating func record(_ value: UInt64, times: UInt64 = 1) {
        var bucket = Int(starts[UInt64.bitWidth - value.leadingZeroBitCount])
        while bucket < bounds.count, bounds[bucket] < value { bucket += 1 }
        counts[bucket] &+= times
        sum &+= value &* times
    }

    /// Adds the values of a histogram with the same bounds.
    package mutating func add(_ other: RaftHistogram) {
        precondition(bounds == other.bounds)
        for bucket in counts.indices { counts[bucket] &+= other.counts[bucket] }
        sum &+= other.sum
    }

    /// Returns an estimate of a quantile, or nil if the histogram is empty.
    ///
    /// Values are assumed to be evenly distributed within a bucket. Values above the last bound count as that bound.
    ///
    /// - Parameter fraction: from 0 to 1; 0.5 for the median.
    public func quantile(_ fraction: Double) -> Double? {
        let total = count
        guard total > 0 else { return nil }
        let rank = min(max(fraction, 0), 1) * Double(total)
        var below: UInt64 = 0
        for (bucket, bound) in bounds.enumerated() {
            let upTo = below &+ counts[bucket]
            if counts[bucket] > 0, Double(upTo) >= rank {
                let start = bucket == 0 ? 0 : Double(bounds[bucket - 1])
                return start + (Double(bound) - start) * (rank - Double(below)) / Double(counts[bucket])
            }
            below = upTo
        }
        return bounds.last.map { Double($0) }
    }

    /// Returns a copy with its own memory, so that the next write does not copy the original.
    func copied() -> RaftHistogram {
        var copy = self
        copy.counts = counts.map { $0 }
        return copy
    }
}

extension RaftHistogram {
    /// A histogram for nanoseconds: 1, 2 and 5 of each power of ten from 1 µs to 50 s.
    package static var durations: RaftHistogram { RaftHistogram(bounds: decades(from: 1000, count: 8)) }
    /// A histogram for numbers of entries: 1, 2 and 5 of each power of ten up to 50,000.
    package static var sizes: RaftHistogram { RaftHistogram(bounds: decades(from: 1, count: 5)) }
    /// A histogram for bytes: powers of four from 64 to 64 MiB.
    package static var bytes: RaftHistogram {
        RaftHistogram(bounds: (3...13).map { (power: UInt64) in 1 << (2 * power) })
    }

    private static func decades(from first: UInt64, count: Int) -> [UInt64] {
        var bounds: [UInt64] = []
        var decade = first
        for _ in 0..<count {
            bounds += [decade, 2 * decade, 5 * decade]
            decade *= 10
        }
        return bounds
    }
}
