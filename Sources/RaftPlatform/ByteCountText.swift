/// A number of bytes as text, such as `4MiB`, `1.5 Gi` or `4194304`.
package struct ByteCountText: LosslessStringConvertible, Hashable, Sendable {
    package let bytes: Int

    package init(_ bytes: Int) { self.bytes = bytes }

    private static let units: [(name: String, bytes: Int)] = [
        ("", 1), ("KiB", 1 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30), ("TiB", 1 << 40),
    ]

    /// Parses a number with a binary unit, or with none. A fraction of a unit is rounded down to whole bytes.
    package init?(_ text: String) {
        guard let quantity = Self.quantity(text) else { return nil }
        let name = ["b", "byte", "bytes"].contains(quantity.unit.lowercased()) ? "" : quantity.unit.lowercased()
        // Kubernetes leaves out the B.
        guard let unit = Self.units.first(where: { [name, name + "b"].contains($0.name.lowercased()) }) else {
            return nil
        }
        // In a number of single bytes, a point can only separate thousands, as in 500.000.
        guard unit.bytes > 1 || !quantity.hasPoint, let bytes = Int(exactly: quantity.times(UInt64(unit.bytes)).value)
        else { return nil }
        self.bytes = bytes
    }

    /// Returns whether the text has a unit such as `G` or `GB`, which is 1000³ to some programs and 1024³ to others.
    package static func isAmbiguous(_ text: String) -> Bool {
        guard let unit = quantity(text)?.unit.lowercased() else { return false }
        return ["k", "m", "g", "t"].contains { unit == $0 || unit == $0 + "b" }
    }

    private static func quantity(_ text: String) -> Quantity? {
        var rest = ValueText.trimmed(text)[...]
        let quantity = Quantity(consuming: &rest)
        return rest.isEmpty ? quantity : nil
    }

    /// The number in the largest unit that needs no fraction.
    package var description: String {
        guard bytes > 0 else { return "0" }
        let unit = Self.units.last { bytes % $0.bytes == 0 } ?? Self.units[0]
        return "\(bytes / unit.bytes)\(unit.name)"
    }
}
