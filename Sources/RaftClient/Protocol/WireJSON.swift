#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// The JSON of calls, of their replies, and of the members' reports.
package enum WireJSON {
    /// The reason why bytes are not the JSON of a value, in one line.
    package struct Problem: Error, CustomStringConvertible {
        package let description: String
    }

    /// The deepest nesting of arrays and objects. The parser is recursive, and threads have small stacks.
    static let maximumDepth = 16

    /// Encodes a value. Keys are sorted, so that equal values have equal bytes.
    package static func encode(_ value: some Encodable) -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        do { return Array(try encoder.encode(value)) } catch {
            preconditionFailure("\(type(of: value)) must not have a value that JSON lacks: \(error)")
        }
    }

    /// Decodes bytes from another process. The caller limits their number. Unknown keys are ignored.
    package static func decode<Value: Decodable>(_: Value.Type, from bytes: [UInt8]) throws(Problem) -> Value {
        try checkNesting(of: bytes)
        do { return try JSONDecoder().decode(Value.self, from: Data(bytes)) } catch {
            throw Problem(description: String(reason(for: error).prefix(300)))
        }
    }

    private static func checkNesting(of bytes: [UInt8]) throws(Problem) {
        // The parser would also take UTF-16 and UTF-32, in which the loop below cannot tell where a string ends.
        guard !bytes.contains(0), String(validating: bytes, as: UTF8.self) != nil else {
            throw Problem(description: "it is not JSON in UTF-8")
        }
        var depth = 0
        var isInString = false
        var rest = bytes[...]
        while let byte = rest.popFirst() {
            switch Unicode.Scalar(byte) {
            case "\\" where isInString: rest = rest.dropFirst()
            case "\"": isInString.toggle()
            case _ where isInString: break
            case "[", "{": depth += 1
            case "]", "}": depth -= 1
            default: break
            }
            guard depth <= maximumDepth else { throw Problem(description: "it has more than \(maximumDepth) levels") }
        }
    }

    private static func reason(for error: any Error) -> String {
        func place(_ path: [any CodingKey]) -> String {
            path.isEmpty ? "" : "at \(path.map { $0.intValue?.description ?? $0.stringValue }.joined(separator: ".")): "
        }
        return switch error as? DecodingError {
        case .keyNotFound(let key, let context): place(context.codingPath) + "'\(key.stringValue)' is missing"
        case .typeMismatch(_, let context), .valueNotFound(_, let context), .dataCorrupted(let context):
            place(context.codingPath) + context.debugDescription
        default: "\(error)"
        }
    }
}

/// Bytes that JSON has as a string in Base64.
package struct Base64Bytes: Hashable, Codable, Sendable {
    package let bytes: [UInt8]

    package init(_ bytes: [UInt8]) { self.bytes = bytes }

    package init(from decoder: any Decoder) throws {
        bytes = Array(try decoder.singleValueContainer().decode(Data.self))
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(Data(bytes))
    }
}
