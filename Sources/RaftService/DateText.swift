import RaftPlatform

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// A date and a time of day with its zone, as in RFC 3339, or as `date`, PostgreSQL, Python and Go print them.
///
/// The seconds may be left out. The zone may not, because a wrong guess would cost a restore hours of writes.
struct DateText {
    /// The whole seconds since 1970.
    private let seconds: Int64
    private let nanoseconds: Int64

    /// The time since 1970.
    var since1970: Duration { .seconds(seconds) + .nanoseconds(nanoseconds) }

    var date: Date { Date(timeIntervalSince1970: Double(seconds)).addingTimeInterval(Double(nanoseconds) / 1e9) }

    init?(_ given: String) {
        guard given.utf8.count <= 64 else { return nil }
        var text = ValueText.trimmed(given).uppercased()[...]
        guard let day = text.removePrefix(shaped: "0000-00-00"),
            text.removePrefix(shaped: "T") ?? text.removePrefix(shaped: " ") != nil,
            let minute = text.removePrefix(shaped: "00:00")
        else { return nil }
        let second = text.removePrefix(shaped: ":00")
        var fraction: Substring = ""
        if second != nil, text.removePrefix(shaped: ".") ?? text.removePrefix(shaped: ",") != nil {
            fraction = text.prefix { $0.isASCII && $0.isNumber }
            guard !fraction.isEmpty else { return nil }
            text = text[fraction.endIndex...]
        }
        // Foundation alone takes years of any length, and moves 30 February to March.
        let style = Date.ISO8601FormatStyle()
        let whole = "\(day)T\(minute)\(second ?? ":00")Z"
        guard let offset = Self.offset(ofZone: text.trimmingPrefix(" ")), let date = try? style.parse(whole),
            style.format(date) == whole, let nanoseconds = Int64("\(fraction)000000000".prefix(9))
        else { return nil }
        seconds = Int64(date.timeIntervalSince1970) - offset
        self.nanoseconds = nanoseconds
    }

    /// Returns the seconds by which a zone is ahead of UTC. Names such as `CST` are ambiguous.
    private static func offset(ofZone zone: Substring) -> Int64? {
        if ["Z", "UTC", "GMT"].contains(zone) { return 0 }
        var rest = zone
        guard let sign = rest.popFirst(), sign == "+" || sign == "-", let hourDigits = rest.removePrefix(shaped: "00")
        else { return nil }
        let minuteDigits = rest.removePrefix(shaped: ":00") ?? rest.removePrefix(shaped: "00") ?? "00"
        // Go prints the name of the zone after its offset.
        let isAtEnd = rest.isEmpty || rest.first == " " && Self.isZoneName(rest.dropFirst())
        guard isAtEnd, let hours = Int64(hourDigits), let minutes = Int64(minuteDigits.suffix(2)), hours < 24,
            minutes < 60
        else { return nil }
        return (sign == "-" ? -60 : 60) * (hours * 60 + minutes)
    }

    private static func isZoneName(_ text: Substring) -> Bool { text.count >= 3 && text.allSatisfy(\.isLetter) }
}

extension Substring {
    /// Removes and returns a prefix that equals `shape`, in which 0 stands for any digit; nil if there is none.
    fileprivate mutating func removePrefix(shaped shape: String) -> Substring? {
        let head = prefix(shape.count)
        guard String(head.map { $0.isASCII && $0.isNumber ? "0" : $0 }) == shape else { return nil }
        self = self[head.endIndex...]
        return head
    }
}
