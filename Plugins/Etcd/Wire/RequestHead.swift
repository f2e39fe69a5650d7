#if Etcd
import NIOCore

/// The headers of a request that matter, in either version of HTTP.
struct RequestHead {
    var verb = ""
    var path = ""
    var isGRPC = false
    var hasOrigin = false
    var requiresLeader = false
    var timeout: TimeAmount?
    var traceparent: String?

    /// - Parameter name: The name of a header, in lower case.
    mutating func add(_ name: String, _ value: String) {
        switch name {
        case ":method": verb = value
        case ":path": path = value
        case "content-type": isGRPC = value.utf8.starts(with: "application/grpc".utf8)
        case "origin": hasOrigin = true
        case "hasleader", "grpc-metadata-hasleader": requiresLeader = value == "true"
        case "grpc-timeout": timeout = Self.timeout(value)
        // The length comes first, because a comparison of texts would slow down every other header.
        case _ where name.utf8.count == 11 && name == "traceparent": traceparent = value
        default: break
        }
    }

    /// Reads up to eight digits and a unit.
    private static func timeout(_ text: String) -> TimeAmount? {
        guard text.utf8.count <= 9, let count = UInt32(text.dropLast()).map(Int64.init) else { return nil }
        switch text.last {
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
#endif
