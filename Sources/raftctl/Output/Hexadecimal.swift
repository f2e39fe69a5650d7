extension UnsignedInteger {
    /// The number in hexadecimal, with leading zeros up to the width of its type.
    var paddedHexadecimal: String {
        let digits = String(self, radix: 16)
        return String(repeating: "0", count: bitWidth / 4 - digits.count) + digits
    }
}
