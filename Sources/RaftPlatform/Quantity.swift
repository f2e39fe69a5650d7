/// A decimal number and the name of its unit, such as `1.5GiB` or `30 min`: a size, or a part of a duration.
struct Quantity {
    /// The letters after the number; empty if there are none.
    let unit: Substring
    /// The number without its point.
    private let digits: UInt64
    /// The power of ten by which `digits` is divided.
    private let scale: UInt128

    /// Whether the number has a point.
    var hasPoint: Bool { scale > 1 }

    /// Removes a quantity, and the whitespace after it, from the beginning of `text`. Returns nil if there is none.
    init?(consuming text: inout Substring) {
        let number = text.prefix { $0.isASCII && $0.isNumber || $0 == "." || $0 == "_" }
        let parts = number.split(separator: ".", omittingEmptySubsequences: false)
        let decimals = parts.count == 2 ? parts[1].count(where: \.isNumber) : 0
        guard parts.count <= 2, parts.last?.isEmpty == false, decimals <= 9,
            let digits = ValueText.integer(parts.joined(), as: UInt64.self)
        else { return nil }
        self.digits = digits
        scale = (0..<decimals).reduce(1) { scale, _ in scale * 10 }
        unit = text[number.endIndex...].drop(while: \.isWhitespace).prefix(while: \.isLetter)
        text = text[unit.endIndex...].drop(while: \.isWhitespace)
    }

    /// Returns the number times the size of its unit, rounded down, and whether nothing was rounded away.
    func times(_ size: UInt64) -> (value: UInt128, isExact: Bool) {
        let (whole, rest) = (UInt128(digits) * UInt128(size)).quotientAndRemainder(dividingBy: scale)
        return (whole, rest == 0)
    }
}
