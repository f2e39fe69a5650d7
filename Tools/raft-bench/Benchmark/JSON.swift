import RaftTracing

/// A JSON value. The fields of an object keep their order.
enum JSON: Sendable {
    case null
    case integer(Int)
    /// A number and its count of decimal places.
    case number(Double, Int)
    case text(String)
    case object([(String, JSON)])

    static func microseconds(_ nanoseconds: UInt64) -> JSON { .number(Double(nanoseconds) / 1000, 1) }

    var text: String {
        switch self {
        case .null: "null"
        case .integer(let value): String(value)
        case .number(let value, let digits): Self.decimal(value, digits)
        case .text(let value): EscapedText.json(value)
        case .object(let fields):
            "{" + fields.map { "\(EscapedText.json($0.0)):\($0.1.text)" }.joined(separator: ",") + "}"
        }
    }

    private static func decimal(_ value: Double, _ digits: Int) -> String {
        guard value.isFinite, value.magnitude < 1e15 else { return "null" }
        let scale = (0..<digits).reduce(1) { scale, _ in scale * 10 }
        let scaled = Int((value.magnitude * Double(scale)).rounded())
        let fraction = String(scaled % scale)
        let point = digits == 0 ? "" : "." + String(repeating: "0", count: digits - fraction.count) + fraction
        return (value < 0 && scaled > 0 ? "-" : "") + String(scaled / scale) + point
    }
}
