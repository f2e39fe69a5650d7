#if Etcd
import NIOCore
import RaftCore

/// The headers of a request that matter, in either version of HTTP.
struct RequestHead {
    var verb = ""
    /// The path, unless it is that of ``grpcMethod``.
    var path = ""
    var grpcMethod: Method?
    var isGRPC = false
    var hasOrigin = false
    var requiresLeader = false
    var timeout: TimeAmount?
    var traceparent: String?
    var token: String?

    mutating func add(_ name: String, _ value: String) {
        var name = name
        var value = value
        name.withUTF8 { name in value.withUTF8 { add(UnsafeRawBufferPointer(name), UnsafeRawBufferPointer($0)) } }
    }

    /// Reads a header, whose name is in lower case. The usual ones of gRPC allocate nothing.
    mutating func add(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        var text: String { String(decoding: value, as: UTF8.self) }
        var withoutScheme: String {
            let whole = text
            return HTTPSyntax.bearerToken(in: whole) ?? whole
        }
        switch name {
        case ":method": verb = "POST" ~= value ? "POST" : text
        case ":path":
            grpcMethod = Route.method(grpc: value)
            path = grpcMethod == nil ? text : ""
        case "content-type": isGRPC = "application/grpc" ~= UnsafeRawBufferPointer(rebasing: value.prefix(16))
        case "origin": hasOrigin = true
        case "hasleader", "grpc-metadata-hasleader": requiresLeader = "true" ~= value
        case "grpc-timeout": timeout = Self.timeout(value)
        case "traceparent": traceparent = text
        case "token": token = withoutScheme
        case "authorization": token = token ?? withoutScheme
        default: break
        }
    }

    /// Reads up to eight digits and a unit.
    private static func timeout(_ text: UnsafeRawBufferPointer) -> TimeAmount? {
        guard (2...9).contains(text.count) else { return nil }
        var count: Int64 = 0
        for byte in text.dropLast() {
            let digit = byte &- UInt8(ascii: "0")
            guard digit <= 9 else { return nil }
            count = 10 * count + Int64(digit)
        }
        switch UnicodeScalar(text[text.count - 1]) {
        case "n": return .nanoseconds(count)
        case "u": return .microseconds(count)
        case "m": return .milliseconds(count)
        case "S": return .seconds(count)
        case "M": return .minutes(min(count, 1 << 20))
        case "H": return .hours(min(count, 1 << 20))
        default: return nil
        }
    }
}

@inline(__always)
private func ~= (text: StaticString, bytes: UnsafeRawBufferPointer) -> Bool {
    bytes.count == text.utf8CodeUnitCount
        && bytes.elementsEqual(UnsafeRawBufferPointer(start: text.utf8Start, count: bytes.count))
}
#endif
