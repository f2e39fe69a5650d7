import FoundationEssentials

/// A golden value: bytes that an encoding must produce, as hexadecimal numbers, sixteen to a line.
///
/// `make generate` writes them anew after a change of a format. Compare each difference with the documented format.
public struct HexFile {
    private struct Unreadable: Error, CustomStringConvertible {
        var description: String
    }

    /// The path of the file below the package's folder.
    let path: String

    public init(_ path: String) { self.path = path }

    public func read() throws -> [UInt8] {
        let text = String(decoding: try Data(contentsOf: URL(filePath: packageDirectory + "/" + path)), as: UTF8.self)
        return try text.split(whereSeparator: \.isWhitespace).map { number in
            guard let byte = UInt8(number, radix: 16) else {
                throw Unreadable(description: "\(path): \(number) is not a byte in hexadecimal digits")
            }
            return byte
        }
    }

    /// Throws if the file holds other bytes than `bytes`; writes them there when `GENERATE` is set.
    public func expect(_ bytes: [UInt8]) throws {
        var text = ""
        for (position, byte) in bytes.enumerated() {
            text += (byte < 16 ? "0" : "") + String(byte, radix: 16)
            text += position % 16 == 15 || position == bytes.count - 1 ? "\n" : " "
        }
        try GeneratedText(file: path).expect(text)
    }
}
