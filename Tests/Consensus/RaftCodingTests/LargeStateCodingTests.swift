import FoundationEssentials
import RaftCore
import Testing

@testable import RaftCoding

@Suite("The coding of a large state")
struct LargeStateCodingTests {
    /// A value that calls its own `Codable` functions, and so bypasses the coder's fast paths.
    private struct Plain<Value: Codable>: Codable {
        let value: Value

        init(_ value: Value) { self.value = value }
        init(from decoder: any Decoder) throws { value = try Value(from: decoder) }
        func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }
    }

    /// Fields that are written in this order, also with equal names.
    private struct Fields: Encodable {
        let fields: [(name: String, value: [UInt8])]

        func encode(to encoder: any Encoder) throws {
            var container = encoder.container(keyedBy: Key.self)
            for field in fields { try container.encode(field.value, forKey: Key(stringValue: field.name)) }
        }
    }

    private struct Key: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }

    private func decodeState<Value: Decodable>(_ type: Value.Type, from bytes: [UInt8]) throws -> Value {
        try bytes.withUnsafeBytes { try BinaryCoder.decodeState(type, from: $0, strictly: true) }
    }

    /// Returns values of these sizes in KiB, in which no shift of bytes goes unnoticed.
    private func blobs(_ sizes: [Int]) -> [[UInt8]] {
        var random = RandomNumbers(seed: 1)
        let pattern = (0..<1021).map { _ in UInt8.random(in: 0...255, using: &random) }
        return sizes.enumerated().map { number, size in
            var blob = [UInt8(number % 256), UInt8(number / 256)]
            for _ in 0..<size { blob += pattern }
            return blob
        }
    }

    private static let sizes = [[0, 0, 1], [3000, 1], [1, 3000, 0, 9000, 700], (0..<300).map { $0 * 7 % 41 }]

    @Test("A set is sorted in place, whatever the sizes of its elements (C16)", arguments: sizes)
    func entries(sizes: [Int]) throws {
        let elements = blobs(sizes)
        let sorted = try elements.map { (key: try BinaryCoder.encode($0).prefix(8), element: $0) }
            .sorted { $0.key.lexicographicallyPrecedes($1.key) }
        let isSorted = try BinaryCoder.encode(Set(elements)) == BinaryCoder.encode(sorted.map(\.element))
        #expect(isSorted)
    }

    @Test("Fields are sorted in place, and the last of one name counts (C16)", arguments: sizes)
    func fields(sizes: [Int]) throws {
        let written = blobs(sizes).enumerated().map {
            (name: "\((sizes.count - $0.offset) % 97 % (sizes.count / 2 + 1))", value: $0.element)
        }
        let last = Dictionary(written.map { ($0.name, $0.value) }) { $1 }
        let sorted = last.keys.sorted().map { (name: $0, value: last[$0, default: []]) }
        let isSorted = try BinaryCoder.encode(Fields(fields: written)) == BinaryCoder.encode(Fields(fields: sorted))
        #expect(isSorted)
    }

    @Test("A UUID has the bytes that Foundation gives it, and is decoded from them")
    func uuids() throws {
        let fixed = ["00000000-0000-0000-0000-000000000000", "01234567-89AB-CDEF-FEDC-BA9876543210"]
        for uuid in fixed.compactMap(UUID.init(uuidString:)) + (0..<100).map({ _ in UUID() }) {
            let bytes = try BinaryCoder.encode(Plain(uuid))
            #expect(try BinaryCoder.encode(uuid) == bytes)
            #expect(try BinaryCoder.decode(UUID.self, from: bytes, strictly: true) == uuid)
            #expect(try BinaryCoder.encode([uuid, nil]) == BinaryCoder.encode([uuid.uuidString, nil]))
        }
        #if os(Linux)
        #expect(FoundationUUID.isUUID(UUID.self))
        #endif
    }

    @Test("Any other text is a UUID only if Foundation says so", arguments: [0, 8, 20, 35])
    func spellings(position: Int) throws {
        for byte in UInt8(1)...127 {
            var text = Array("01234567-89AB-CDEF-FEDC-BA9876543210".utf8)
            text[position] = byte
            let bytes = try BinaryCoder.encode(String(decoding: text, as: UTF8.self))
            let expected = try? BinaryCoder.decode(Plain<UUID>.self, from: bytes).value
            #expect((try? BinaryCoder.decode(UUID.self, from: bytes)) == expected)
        }
    }

    @Test(
        "A dictionary in a state is decoded as the standard library does it",
        arguments: [[], [1, 2, 3, 4], [1, 2, 1, 3], [1, 2, 3], [1, 70_000], [-1, 2]])
    func dictionaries(values: [Int]) throws {
        let bytes = try BinaryCoder.encode(values)
        #expect(
            (try? decodeState([UInt16: UInt16].self, from: bytes))
                == (try? decodeState(Plain<[UInt16: UInt16]>.self, from: bytes).value))
        #expect(throws: BinaryCodingError.self) { try decodeState([Int: Int].self, from: bytes) }
    }
}
