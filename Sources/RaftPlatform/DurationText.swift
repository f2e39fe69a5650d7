/// A duration as text, such as `50ms`, `1.5s` or `1h30m`, in settings and on the command line.
package struct DurationText: LosslessStringConvertible, Hashable, Sendable {
    package let nanoseconds: UInt64

    package init(_ nanoseconds: UInt64) { self.nanoseconds = nanoseconds }

    /// - Parameter duration: A duration that is not negative.
    package init(_ duration: Duration) {
        let (seconds, attoseconds) = duration.components
        nanoseconds = UInt64(seconds) * 1_000_000_000 + UInt64(attoseconds / 1_000_000_000)
    }

    package var duration: Duration { .nanoseconds(Int64(clamping: nanoseconds)) }

    /// The units in ascending order, each with the name that is printed first.
    private static let units: [(names: [String], nanoseconds: UInt64)] = [
        (["ns"], 1), (["us", "\u{B5}s", "\u{3BC}s"], 1_000), (["ms", "msec"], 1_000_000),
        (["s", "sec", "secs", "second", "seconds"], 1_000_000_000),
        (["m", "min", "mins", "minute", "minutes"], 60_000_000_000),
        (["h", "hr", "hrs", "hour", "hours"], hour), (["d", "day", "days"], 24 * hour),
        (["w", "week", "weeks"], 7 * 24 * hour),
    ]
    private static let hour: UInt64 = 3_600_000_000_000

    /// Parses numbers with units, from the largest unit to the smallest. Only 0 needs no unit.
    package init?(_ text: String) {
        let text = ValueText.trimmed(text)
        var rest = (text == "0" ? "0s" : text)[...]
        var total: UInt128 = 0
        var previous = UInt64.max
        repeat {
            // To systemd and others, M is a month.
            guard let part = Quantity(consuming: &rest), part.unit != "M",
                let unit = Self.units.first(where: { $0.names.contains(part.unit.lowercased()) })?.nanoseconds,
                unit < previous
            else { return nil }
            let (value, isExact) = part.times(unit)
            total += value
            guard isExact, total <= Int64.max else { return nil }
            previous = unit
        } while !rest.isEmpty
        nanoseconds = UInt64(total)
    }

    /// Parses a duration whose unit may be left out, for options of tools.
    package init?(_ text: String, defaultUnit: String) {
        self.init(text.contains(where: \.isLetter) ? text : text + defaultUnit)
    }

    /// The duration in the largest unit that needs no fraction, up to hours: Go's parser knows no days.
    package var description: String {
        guard nanoseconds > 0 else { return "0s" }
        let exact = Self.units.last { nanoseconds % $0.nanoseconds == 0 && $0.nanoseconds <= Self.hour }
        let unit = exact ?? Self.units[0]
        return "\(nanoseconds / unit.nanoseconds)\(unit.names[0])"
    }
}
