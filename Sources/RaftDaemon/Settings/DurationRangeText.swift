import RaftClient
import RaftPlatform

/// A range of durations as text, such as `150ms..300ms`.
struct DurationRangeText: LosslessStringConvertible, Hashable, Sendable {
    let nanoseconds: ClosedRange<UInt64>

    init(_ range: ClosedRange<Duration>) {
        nanoseconds = DurationText(range.lowerBound).nanoseconds...DurationText(range.upperBound).nanoseconds
    }

    init?(_ text: String) {
        guard let first = text.indices.first(where: { text[$0...].hasPrefix("..") }),
            let lower = DurationText(String(text[..<first])),
            let upper = DurationText(String(text[first...].dropFirst(2))),
            lower.nanoseconds <= upper.nanoseconds
        else { return nil }
        nanoseconds = lower.nanoseconds...upper.nanoseconds
    }

    var description: String {
        "\(DurationText(nanoseconds.lowerBound))..\(DurationText(nanoseconds.upperBound))"
    }
}
