/// A duration as text, such as `50ms` or `1.5s`, in settings and on the command line.
package struct DurationText: LosslessStringConvertible, Hashable, Sendable {
    package let nanoseconds: UInt64

    package init(_ nanoseconds: UInt64) { self.nanoseconds = nanoseconds }

    /// - Parameter duration: A duration that is not negative.
    package init(_ duration: Duration) {
        let (seconds, attoseconds) = duration.components
        nanoseconds = UInt64(seconds) * 1_000_000_000 + UInt64(attoseconds / 1_000_000_000)
    }

    package var duration: Duration { .nanoseconds(Int64(clamping: nanoseconds)) }

    private static let units: [(name: String, nanoseconds: UInt64)] = [
        ("ns", 1), ("us", 1_000), ("µs", 1_000), ("ms", 1_000_000), ("s", 1_000_000_000), ("m", 60_000_000_000),
        ("h", 3_600_000_000_000),
    ]

    package init?(_ text: String) {
        let number = text.prefix { $0.isASCII && $0.isNumber || $0 == "." }
        let parts = number.split(separator: ".", omittingEmptySubsequences: false)
        let decimals = parts.count == 2 ? parts[1].count : 0
        guard parts.count <= 2, !parts.contains(""), decimals <= 9, let digits = UInt64(parts.joined()),
            let unit = Self.units.first(where: { $0.name == text[number.endIndex...] })
        else { return nil }
        let scale = (0..<decimals).reduce(1 as UInt128) { scale, _ in scale * 10 }
        let (whole, rest) = (UInt128(digits) * UInt128(unit.nanoseconds)).quotientAndRemainder(dividingBy: scale)
        guard rest == 0, whole <= Int64.max else { return nil }
        nanoseconds = UInt64(whole)
    }

    /// Parses a duration whose unit may be left out, for options of tools.
    package init?(_ text: String, defaultUnit: String) {
        self.init(text.last?.isNumber == true ? text + defaultUnit : text)
    }

    /// The duration in the largest unit that needs no fraction.
    package var description: String {
        guard nanoseconds > 0 else { return "0s" }
        let exact = Self.units.last { nanoseconds % $0.nanoseconds == 0 && $0.name != "µs" }
        let unit = exact ?? Self.units[0]
        return "\(nanoseconds / unit.nanoseconds)\(unit.name)"
    }
}
