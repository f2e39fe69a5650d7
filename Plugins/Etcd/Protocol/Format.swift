#if Etcd
import NIOCore
import RaftKeyValue
import SwiftProtobuf

/// The form of the messages of a call.
enum Format {
    /// Each message is a zero byte, its length in four bytes, and protobuf.
    case grpc
    /// The reply is one object.
    case json
    /// Each reply is a line with an object that has `result` or `error`.
    case jsonLines

    /// The deepest nesting of messages, which allows 30 transactions in each other. It bounds the decoder's stack.
    private static var depth: Int { 64 }

    /// Decodes a request. Its size counts as protobuf, in any format.
    func decode<Request: Message>(_ bytes: [UInt8], within limits: KeyValueLimits) throws(EtcdError) -> Request {
        let limit = limits.requestBytes
        // A decoded element takes a hundred times the memory of an empty encoded one, so they are counted first.
        if bytes.count > 4096, hasTooManyElements(bytes, isTransaction: Request.self == PBTxn.self, limits: limits) {
            throw .tooManyOperations
        }
        do {
            guard self != .grpc else {
                var options = BinaryDecodingOptions()
                options.messageDepthLimit = Self.depth
                options.discardUnknownFields = true
                return try Request(serializedBytes: bytes, partial: true, options: options)
            }
            guard !bytes.allSatisfy({ $0 <= 32 }) else { return Request() }
            var options = JSONDecodingOptions()
            options.messageDepthLimit = Self.depth
            options.ignoreUnknownFields = true
            let request = try Request(jsonUTF8Bytes: bytes, options: options)
            if bytes.count > limit, (try request.serializedBytes() as [UInt8]).count > limit {
                throw EtcdError.tooLarge
            }
            return request
        } catch BinaryDecodingError.messageDepthLimit, JSONDecodingError.messageDepthLimit {
            throw .tooManyOperations
        } catch {
            let name = self == .grpc ? "protobuf" : "JSON, in which keys and values are base64"
            throw error as? EtcdError ?? EtcdError(.invalidArgument, "the request is not valid \(name): \(error)")
        }
    }

    private func hasTooManyElements(_ bytes: [UInt8], isTransaction: Bool, limits: KeyValueLimits) -> Bool {
        // Each operation is two messages.
        var budget = 2 * limits.nestedOperations + 2
        guard self == .grpc else { return bytes.count { $0 == UInt8(ascii: "{") } > budget }
        guard isTransaction else { return false }
        var fields = FieldScanner(rest: bytes[...])
        fields.countOperations(budget: &budget, depth: Self.depth / 2)
        return budget < 0
    }

    func encode(_ reply: some Message) throws -> ByteBuffer {
        guard self == .grpc else { return try encodeJSON(reply, as: "result") }
        let bytes: [UInt8] = try reply.serializedBytes(partial: true)
        return bytes.withUnsafeBytes { bytes in ReplyWriter.frame { $0.write(encoded: bytes) } }
    }

    /// Returns the body for an error. Nil for gRPC, which has errors in its trailers.
    func encode(failure error: EtcdError) -> ByteBuffer? {
        guard self != .grpc else { return nil }
        return try? encodeJSON(
            PBFailure.with {
                $0.code = error.code.rawValue
                $0.message = error.message
            }, as: "error")
    }

    static func json(of reply: some Message) throws -> [UInt8] {
        var options = JSONEncodingOptions()
        options.preserveProtoFieldNames = true
        return try reply.jsonUTF8Bytes(options: options)
    }

    private func encodeJSON(_ reply: some Message, as name: String) throws -> ByteBuffer {
        let bytes = try Self.json(of: reply)
        var buffer = ByteBufferAllocator().buffer(capacity: bytes.count + 16)
        if self == .jsonLines { buffer.writeString("{\"\(name)\":") }
        buffer.writeBytes(bytes)
        if self == .jsonLines { buffer.writeString("}\n") }
        return buffer
    }
}

/// Visits the fields of a protobuf message without decoding them.
private struct FieldScanner {
    var rest: ArraySlice<UInt8>

    /// Takes the comparisons and operations of a transaction, and the nested transactions, from `budget`.
    mutating func countOperations(budget: inout Int, depth: Int) {
        while budget >= 0, let (number, body) = next(budget: &budget) {
            budget -= 1
            guard number == 2 || number == 3 else { continue }
            var operation = FieldScanner(rest: body)
            while budget >= 0, let (number, body) = operation.next(budget: &budget) {
                budget -= 1
                guard number == 4 else { continue }
                guard depth > 0 else { return budget = -1 }
                var inner = FieldScanner(rest: body)
                inner.countOperations(budget: &budget, depth: depth - 1)
            }
        }
    }

    /// Returns the next field that has a length. Nil at the end, and at a fault at which the decoder stops too.
    private mutating func next(budget: inout Int) -> (number: UInt64, body: ArraySlice<UInt8>)? {
        while let tag = number() {
            switch tag & 7 {
            case 0: _ = number()
            case 1: rest = rest.dropFirst(8)
            case 5: rest = rest.dropFirst(4)
            case 2:
                guard let count = number(), count <= rest.count else { return nil }
                defer { rest = rest.dropFirst(Int(count)) }
                return (tag >> 3, rest.prefix(Int(count)))
            default:
                // The decoder would skip a group, which no client sends, and go on.
                budget = -1
                return nil
            }
        }
        return nil
    }

    private mutating func number() -> UInt64? {
        var value: UInt64 = 0
        var shift: UInt64 = 0
        while let byte = rest.popFirst() {
            value |= UInt64(byte & 127) << shift
            if byte < 128 { return value }
            shift += 7
        }
        return nil
    }
}
#endif
