import RaftClient
package import RaftCore

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// Translates between JSON and the codec of a state machine, for clients that do not know its types. Works for types
/// that are `Codable`.
package struct JSONTranslator: Sendable {
    /// The name of the state machine.
    let name: String
    private let command, output, query, answer: @Sendable ([UInt8]) throws -> [UInt8]

    /// - Parameter name: What errors call the state machine.
    package init<Machine: StateMachine>(_: Machine.Type, named name: String) {
        self.name = name
        command = { json in
            var bytes: [UInt8] = []
            try Machine.encodeCommand(Self.decode(json, "state machine \(name) expects a command"), into: &bytes)
            return bytes
        }
        query = { json in
            guard Machine.Query.self != Never.self else {
                throw CommandRefused("state machine \(name) answers no queries")
            }
            var bytes: [UInt8] = []
            try Machine.encodeQuery(Self.decode(json, "state machine \(name) expects a query"), into: &bytes)
            return bytes
        }
        output = { try Self.encode($0.withUnsafeBytes { try Machine.decodeOutput($0) }) }
        answer = { try Self.encode($0.withUnsafeBytes { try Machine.decodeAnswer($0) }) }
    }

    /// - Throws: The reason, in one line that says what the state machine expects.
    func translate(_ bytes: [UInt8], _ translation: ClientRequest.Translation) throws(CommandRefused) -> [UInt8] {
        do {
            return switch translation {
            case .command: try command(bytes)
            case .output: try output(bytes)
            case .query: try query(bytes)
            case .answer: try answer(bytes)
            }
        } catch let error as CommandRefused {
            throw error
        } catch {
            throw CommandRefused("\(error)")
        }
    }

    /// - Parameter expectation: The beginning of the error: `machine counter expects a command`.
    private static func decode<Value>(_ json: [UInt8], _ expectation: String) throws -> Value {
        guard let type = Value.self as? any Decodable.Type else {
            throw CommandRefused("\(expectation) of type \(Value.self), which is not Codable and has no JSON")
        }
        func read<Decoded: Decodable>(_: Decoded.Type) throws -> Any {
            try JSONDecoder().decode(ReadableJSON<Decoded>.self, from: Data(json)).value
        }
        do {
            if let value = try read(type) as? Value { return value }
            throw CommandRefused("\(expectation) of type \(Value.self)")
        } catch let error as DecodingError {
            throw CommandRefused("\(expectation) of type \(Value.self) as JSON: \(reason(of: error))")
        }
    }

    private static func reason(of error: DecodingError) -> String {
        let context: DecodingError.Context
        let reason: String
        switch error {
        case .keyNotFound(let key, let found):
            context = found
            reason = "“\(key.stringValue)” is missing"
        case .typeMismatch(let type, let found) where found.debugDescription.hasPrefix("Invalid number of keys"):
            // This error comes from an enum. It does not contain the names of the cases.
            context = found
            reason = "expected one case of \(type); \(enumAdvice)"
        case .typeMismatch(let type, let found) where type == [String: Any].self:
            context = found
            reason = "expected an object; \(enumAdvice)"
        case .typeMismatch(_, let found), .valueNotFound(_, let found), .dataCorrupted(let found):
            context = found
            reason = found.debugDescription
        @unknown default: return "\(error)"
        }
        let place = context.codingPath.map(\.stringValue).joined(separator: ".")
        return (place.isEmpty ? "" : "at \(place): ") + reason
    }

    private static let enumAdvice = #"a case of an enum is written {"name":{}}, with its values in the inner braces"#

    private static func encode<Value>(_ value: Value) throws -> [UInt8] {
        if value is Void { return Array("null".utf8) }
        guard let value = value as? any Encodable else {
            throw CommandRefused("it is of type \(Value.self), which is not Codable and has no JSON")
        }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        func write(_ value: some Encodable) throws -> Data { try encoder.encode(ReadableJSON(value)) }
        return Array(try write(value))
    }
}
