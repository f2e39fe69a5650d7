import FoundationEssentials

/// One result as a JSON object. A value that was not measured is `null`.
struct JSONResult: Encodable {
    var texts: [String: String?] = [:]
    var numbers: [String: Double?] = [:]

    func encode(to encoder: any Encoder) throws {
        func rounded(_ value: Double?) -> Double? { value.flatMap { $0.isFinite ? ($0 * 1e4).rounded() / 1e4 : nil } }
        try texts.encode(to: encoder)
        try numbers.mapValues(rounded).encode(to: encoder)
    }

    /// Returns the object as one line, with its members sorted by name.
    func line() throws -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return String(decoding: try encoder.encode(self), as: UTF8.self)
    }
}

extension Double {
    /// The rounded number as text, such as `1,234,567`.
    var grouped: String {
        guard isFinite else { return "\(self)" }
        var digits = Array(String(Int(rounded())))
        for position in stride(from: digits.count - 3, to: 0, by: -3) { digits.insert(",", at: position) }
        return String(digits)
    }

    /// The number with one decimal place.
    var tenths: String { "\((self * 10).rounded() / 10)" }

    /// The share as text, such as `12.5 %`.
    var percent: String { "\((self * 100).tenths) %" }
}
