import FoundationEssentials
import RaftCoding
import Testing

@Suite("Data in the binary coder")
struct DataTests {
    struct Upload<Bytes: Codable & Hashable>: Codable, Equatable {
        var body: Bytes
        var thumbnail: Bytes?
        var parts: [Bytes?]
        var hashes: Set<Bytes>

        init(_ bytes: Bytes) {
            body = bytes
            thumbnail = bytes
            parts = [bytes, nil]
            hashes = [bytes]
        }
    }

    @Test("Data has the bytes of an array, alone and inside other values", arguments: [0, 1, 254, 255, 70_000])
    func likeArrays(count: Int) throws {
        let array = (0..<count).map { UInt8(truncatingIfNeeded: $0) }
        // The indices of a slice do not begin at zero.
        let data = Data([9] + array).dropFirst()
        #expect(try BinaryCoder.encode(data) == BinaryCoder.encode(array))
        #expect(try BinaryCoder.decode(Data.self, from: BinaryCoder.encode(array)) == data)
        #expect(try BinaryCoder.encode(Upload(data)) == BinaryCoder.encode(Upload(array)))
        #expect(try BinaryCoder.decode(Upload<Data>.self, from: BinaryCoder.encode(Upload(array))) == Upload(data))
    }

    @Test("Other values are not taken for Data, and Data is not taken for them")
    func mismatches() {
        #expect(throws: BinaryCodingError.self) { try BinaryCoder.decode(Data.self, from: BinaryCoder.encode("a")) }
        #expect(throws: BinaryCodingError.self) { try BinaryCoder.decode(Data.self, from: [0x07, 2, 1]) }
        #expect(throws: BinaryCodingError.self) { try BinaryCoder.decode([Int].self, from: [0x07, 1, 1]) }
    }
}
