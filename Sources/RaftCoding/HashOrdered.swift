/// A collection whose order differs from run to run. Its entries are sorted after encoding, so that the bytes do not
/// differ.
protocol HashOrdered {
    /// The number of values in one entry; nil if the collection encodes itself as fields, which are sorted anyway.
    var valuesPerEntry: Int? { get }

    /// Encodes the entries in any order, in the format that the standard library's `init(from:)` reads.
    func encodeEntries(into context: BinaryEncodingContext) throws
}

extension Set: HashOrdered where Element: Encodable {
    var valuesPerEntry: Int? { 1 }

    func encodeEntries(into context: BinaryEncodingContext) throws {
        for element in self { try context.encode(element) }
    }
}

extension Dictionary: HashOrdered where Key: Encodable, Value: Encodable {
    /// The format that the standard library uses: fields for these kinds of key, else alternating keys and values.
    var valuesPerEntry: Int? {
        Key.self == String.self || Key.self == Int.self || Key.self is any CodingKeyRepresentable.Type ? nil : 2
    }

    func encodeEntries(into context: BinaryEncodingContext) throws {
        for (key, value) in self {
            try context.encode(key)
            try context.encode(value)
        }
    }
}
