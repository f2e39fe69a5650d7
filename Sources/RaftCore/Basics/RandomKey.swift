public import RaftCoding

/// A secret of 32 bytes, from which all members compute the same unpredictable numbers, with ChaCha20 (rule C23).
///
/// Most state machines need only ``EntryPosition/randomNumberGenerator(seed:)``. This type is for those that also draw
/// numbers outside an entry, as SQL does for a transaction, and put their key into a command.
public struct RandomKey: Hashable, Sendable, CustomStringConvertible, CustomReflectable {
    /// The uses of a key. Each has sequences of its own, so that a public UUID tells nothing about a secret token.
    enum Purpose: UInt64 {
        case numbers = 0
        case uuid = 1
        case direct = 2
    }

    /// The size of an encoded key in bytes.
    static let byteCount = 32

    /// The position of each entry has a copy. That is faster than a reference, whose count must change atomically.
    private let words: SIMD4<UInt64>

    /// Creates a key from four numbers.
    init(drawing next: () -> UInt64) { words = SIMD4(next(), next(), next(), next()) }

    /// Creates a key that is as secret as the numbers of `generator`.
    public init(using generator: inout some RandomNumberGenerator) { self.init { generator.next() } }

    /// Reads the 32 bytes of a key.
    public init(from reader: inout ByteReader) throws(WireError) {
        var words = SIMD4<UInt64>()
        for position in words.indices {
            words[position] = try reader.read()
        }
        self.words = words
    }

    /// Writes the 32 bytes of the key.
    public func encode(to writer: inout ByteWriter) {
        for position in words.indices {
            writer.write(words[position])
        }
    }

    /// Returns the sequence of numbers that `seed` selects. It is the same in every release, and is none of those that
    /// ``EntryPosition`` gives.
    public func randomNumberGenerator(seed: UInt64) -> some RandomNumberGenerator & Sendable {
        numbers(for: .direct, seed, 0)
    }

    /// Returns the sequence that a purpose and two numbers select.
    func numbers(for purpose: Purpose, _ first: UInt64, _ second: UInt64) -> ChaCha20 {
        // The two numbers fill the cipher's counter and nonce, so a long sequence needs a key of its own.
        ChaCha20(key: derivedWords(first, second), nonce: purpose.rawValue)
    }

    /// Returns the key that two numbers select. It tells nothing about this key, or about other derived ones.
    func derivedKey(_ first: UInt64, _ second: UInt64) -> RandomKey { RandomKey(derivedWords(first, second)) }

    private init(_ words: SIMD4<UInt64>) { self.words = words }

    private func derivedWords(_ first: UInt64, _ second: UInt64) -> SIMD4<UInt64> {
        var stream = ChaCha20(key: words, counter: first, nonce: second)
        return SIMD4(stream.next(), stream.next(), stream.next(), stream.next())
    }

    /// A text without the secret, so that a printed entry does not show it.
    public var description: String { "RandomKey(hidden)" }
    /// A mirror without the secret.
    public var customMirror: Mirror { Mirror(self, children: []) }
}
