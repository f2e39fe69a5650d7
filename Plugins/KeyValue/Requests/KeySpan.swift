/// One key, or all keys between two bounds. Keys sort as unsigned bytes.
public struct KeySpan: Hashable, Sendable {
    /// The first key of the span.
    public var key: [UInt8]
    /// The end in etcd's form: empty for `key` alone, `[0]` for no end, otherwise the first key after the span.
    public var rangeEnd: [UInt8]

    /// Creates a span from its form in etcd's API.
    public init(key: [UInt8], rangeEnd: [UInt8]) {
        self.key = key
        self.rangeEnd = rangeEnd
    }

    /// The span of all keys.
    public static var all: KeySpan { KeySpan(key: [0], rangeEnd: [0]) }

    /// Returns the span of one key.
    public static func key(_ key: [UInt8]) -> KeySpan { KeySpan(key: key, rangeEnd: []) }

    /// Returns the span of `key` and all keys after it.
    public static func from(_ key: [UInt8]) -> KeySpan { key.isEmpty ? .all : KeySpan(key: key, rangeEnd: [0]) }

    /// Returns the span of the keys that begin with `prefix`.
    public static func prefix(_ prefix: [UInt8]) -> KeySpan {
        guard let last = prefix.lastIndex(where: { $0 != .max }) else { return .from(prefix) }
        return KeySpan(key: prefix, rangeEnd: prefix[..<last] + [prefix[last] + 1])
    }

    /// Returns the span of the keys from `start` on that are below `end`.
    public static func range(from start: [UInt8], to end: [UInt8]) -> KeySpan {
        // These two ends have another meaning in etcd's form. No key is below them.
        guard !end.isEmpty, end != [0] else { return KeySpan(key: [1], rangeEnd: [1]) }
        return KeySpan(key: start.isEmpty ? [0] : start, rangeEnd: end)
    }

    /// Whether the span is one key.
    public var isSingleKey: Bool { rangeEnd.isEmpty }

    /// Whether no key can be in the span.
    public var isEmpty: Bool { !contains(key) }

    /// The first key after the span, or nil if the span has no end.
    var end: [UInt8]? { isSingleKey ? key + [0] : isUnbounded ? nil : rangeEnd }

    var isUnbounded: Bool { rangeEnd.count == 1 && rangeEnd[0] == 0 }

    /// Returns whether `key` is in the span.
    public func contains(_ key: [UInt8]) -> Bool { key.withUnsafeBytes { contains($0) } }

    func contains(_ key: UnsafeRawBufferPointer) -> Bool {
        let order = key.compare(to: self.key)
        return isSingleKey ? order == 0 : order >= 0 && (isUnbounded || key.compare(to: rangeEnd) < 0)
    }
}
