import RaftCoding
import RaftMembership
import Testing

@testable import RaftCore

@Suite("The random values of entries")
struct RandomValueTests {
    /// The bytes 0 to 31.
    private static let words = SIMD4<UInt64>(
        0x0706_0504_0302_0100, 0x0F0E_0D0C_0B0A_0908, 0x1716_1514_1312_1110, 0x1F1E_1D1C_1B1A_1918)

    private static var key: RandomKey {
        var rest = words.indices.map { words[$0] }
        return RandomKey { rest.removeFirst() }
    }

    private func nextBlock(of stream: inout ChaCha20) -> String {
        var writer = ByteWriter()
        for _ in 0..<8 { writer.write(stream.next() as UInt64) }
        return writer.bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    private func first(of generator: some RandomNumberGenerator) -> UInt64 {
        var generator = generator
        return generator.next()
    }

    @Test("ChaCha20 gives the block of section 2.3.2 of RFC 8439 (C23)")
    func block() {
        var stream = ChaCha20(key: Self.words, counter: 0x0900_0000_0000_0001, nonce: 0x4A00_0000)
        #expect(
            nextBlock(of: &stream) == "10f1e7e4d13b5915500fdd1fa32071c4c7d1f4c733c068030422aa9ac3d46c4e"
                + "d2826446079faa0914c2d705d98b02a2b5129cd1de164eb9cbd083e8a2503c4e")
    }

    @Test("ChaCha20 gives the consecutive blocks of appendix A.1 of RFC 8439 (C23)")
    func consecutiveBlocks() {
        var stream = ChaCha20(key: .zero, nonce: 0)
        #expect(
            nextBlock(of: &stream) == "76b8e0ada0f13d90405d6ae55386bd28bdd219b8a08ded1aa836efcc8b770dc7"
                + "da41597c5157488d7724e03fb8d84a376a43b8f41518a11cc387b669b2ee6586")
        #expect(
            nextBlock(of: &stream) == "9f07e7be5551387a98ba977c732d080dcb0f29a048e3656912c6533e32ee7aed"
                + "29b721769ce64e43d57133b074d839d531ed1f28510afb45ace10a1f4b794d6f")
    }

    // The expected numbers were computed with `openssl enc -chacha20`.
    @Test("The values of a key never change, and differ by entry, seed and use (C23)")
    func pinned() {
        let entry = EntryPosition(index: 7, randomKey: Self.key)
        let next = EntryPosition(index: 8, randomKey: Self.key)
        #expect(first(of: entry.randomNumberGenerator()) == 0xBC3D_6F8F_0BF5_F1FD)
        #expect(first(of: entry.randomNumberGenerator(seed: 1)) == 0x22E9_45DE_4969_7356)
        #expect(first(of: next.randomNumberGenerator()) == 0x5191_49F5_35D3_0EC8)
        #expect(entry.uuidBits(seed: 0).high == 0x455E_F9F3_251C_CFC6)
        #expect(entry.uuidBits(seed: 0).low == 0xD4E3_5166_D2B9_98A7)
        #expect(first(of: Self.key.randomNumberGenerator(seed: 7)) == 0x7BFB_AC7A_1F97_9123)
    }

    @Test("A printed entry does not show its key (C23)")
    func hidden() {
        let entry = EntryPosition(index: 7, randomKey: Self.key)
        var text = "\(entry)"
        dump(entry, to: &text)
        #expect(!text.contains("\(Self.words[0])"))
    }

    @Test("A key has the documented bytes in an entry (C23, L13)")
    func inEntry() throws {
        var extensions = EntryExtensions()
        extensions.randomKey = Self.key
        let bytes = extensions.encode()
        #expect(bytes == [0x85, 32, 0] + Array(0..<32))
        #expect(try bytes.withUnsafeBytes { try EntryExtensions($0) } == extensions)
    }

    @Test("Snapshots and on-disk states keep the key, and have the format of 0.1.0 without one (C23)")
    func inRecords() throws {
        var table = SessionTable()
        table.skippedEntries = 3
        #expect(table.encode().first == 1)
        table.randomKey = Self.key
        #expect(table.encode().first == 2)
        #expect(try SessionTable(record: table.encode()).randomKey == Self.key)

        var head = ByteWriter()
        table.encodeHead(to: &head)
        func reopen(with records: [StateRecord]) throws -> SessionTable {
            try head.bytes.withUnsafeBytes {
                var reader = ByteReader($0)
                return try SessionTable(head: &reader, records: records, format: 2)
            }
        }
        let reopened = try reopen(with: table.drainChangedRecords())
        #expect(reopened.randomKey == Self.key)
        #expect(reopened.skippedEntries == 3)
        #expect(throws: WireError.self) { try reopen(with: []) }
    }
}
