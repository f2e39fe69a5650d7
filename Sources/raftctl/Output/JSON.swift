import RaftClient
import RaftTracing

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

extension JSON {
    /// Creates the object of a key and its value. Bytes that are not valid UTF-8 are in `keyBase64` or `valueBase64`.
    init(key: [UInt8], value: [UInt8]?) {
        self = value == nil ? ["value": String?.none] : [:]
        for case (let name, let bytes?) in [("key", key), ("value", value)] {
            if let text = String(validating: bytes, as: UTF8.self) {
                members[name] = text
            } else {
                members[name + "Base64"] = Data(bytes)
            }
        }
    }

    /// Returns a value as one line without its end. Members are sorted, so that equal results have equal text.
    static func text(_ value: some Encodable) throws(Failure) -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        do {
            return EscapedText.safe(json: String(decoding: try encoder.encode(value), as: UTF8.self))
        } catch {
            throw Failure(.failed, "the result cannot be written as JSON: \(error)")
        }
    }
}

extension StandardOutput {
    /// Writes an object as one line.
    static func write(json: JSON) throws(Failure) { try write(try JSON.text(json) + "\n") }
}
