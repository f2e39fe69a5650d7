import Glibc

/// An axis on which equal distances are equal ratios.
struct LogarithmicAxis: Hashable, Sendable {
    /// The labelled values, which are positive and ascending. The axis ends at the first and the last one.
    let ticks: [Double]

    init(ticks: [Double]) { self.ticks = ticks }

    /// Creates an axis that contains all positive values. Its ticks are at 1, 2, 5, 10, 20, 50 and so on.
    init(around values: [Double]) {
        let positive = values.filter { $0 > 0 }
        let lowest = positive.min() ?? 1
        let highest = positive.max() ?? 1
        let exponents = Int(log10(lowest).rounded(.down))...Int(log10(highest).rounded(.up))
        let steps: [Double] = exponents.flatMap { exponent in
            [1.0, 2.0, 5.0].map { $0 * pow(10, Double(exponent)) }
        }
        let first = steps.lastIndex { $0 <= lowest } ?? 0
        let last = steps.firstIndex { $0 >= highest } ?? steps.count - 1
        ticks = Array(steps[first...max(last, first + 1)])
    }

    /// Returns the position of a value, from 0 at the first tick to 1 at the last one.
    func position(of value: Double) -> Double {
        guard let first = ticks.first, let last = ticks.last, first < last else { return 0.5 }
        return log10(value / first) / log10(last / first)
    }

    /// Returns a tick as text, such as `1,000` or `0.5`.
    static func label(_ tick: Double) -> String {
        guard tick < 1 else { return BenchResult.grouped(tick) }
        return JSON.number(tick, Int((-log10(tick)).rounded(.up))).text
    }
}
