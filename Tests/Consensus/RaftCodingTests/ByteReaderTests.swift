import RaftCoding
import Testing

@Suite("Bytes that are laid out by hand")
struct ByteReaderTests {
    private static let bytes: [UInt8] = [2, 1, 0xFF, 1, 2, 0, 0, 0, 7, 8, 2, 0, 0xC3, 0xA4, 9]

    /// Reads the fields of `bytes`, and returns the description of the error, if there is one.
    private func problem(in bytes: [UInt8]) -> String? {
        bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            do {
                _ = (try reader.read(UInt16.self), try reader.read(Int8.self), try reader.readBool())
                _ = (try reader.readBlock(limit: 2), try reader.readString(), try reader.readRaw(1))
                try reader.finish()
                return nil
            } catch {
                return "\(error)"
            }
        }
    }

    @Test("Fields are little-endian, and are read as they were written")
    func roundTrip() throws {
        var writer = ByteWriter(appendingTo: [2, 1])
        writer.write(Int8(-1))
        writer.writeBool(true)
        writer.writeBlock([7, 8])
        writer.writeString("ä")
        writer.write([9])
        #expect(writer.bytes == Self.bytes)
        try writer.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            let numbers = (try reader.read(UInt16.self), try reader.read(Int8.self), try reader.readBool())
            let rest = (try reader.readBlock(limit: 2), try reader.readString(), Array(try reader.readRaw(1)))
            #expect(numbers == (0x0102, -1, true))
            #expect(rest == ([7, 8], "ä", [9]))
        }
    }

    @Test("Bytes that end early or go on are refused")
    func wrongLength() {
        #expect(problem(in: Self.bytes) == nil)
        for count in Self.bytes.indices {
            #expect(problem(in: Array(Self.bytes.prefix(count)))?.hasPrefix("ends early at byte") == true)
        }
        #expect(problem(in: Self.bytes + [0]) == "has more bytes after byte 15")
    }

    @Test(
        "An invalid field is refused, and the error says where it is",
        arguments: [
            (3, 2, "has the invalid value 2 at byte 3"), (4, 3, "has a length over the limit at byte 4"),
            (13, 0, "has text that is not UTF-8 before byte 14"),
        ] as [(Int, UInt8, String)])
    func invalidField(offset: Int, byte: UInt8, expected: String) {
        var bytes = Self.bytes
        bytes[offset] = byte
        #expect(problem(in: bytes) == expected)
    }
}
