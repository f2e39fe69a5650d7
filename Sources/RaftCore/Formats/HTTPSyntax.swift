/// The parts of an HTTP request that every port of a node must read alike, whichever server or version it uses.
public enum HTTPSyntax {
    /// Returns the token in the value of a header `Authorization`; nil if the scheme is not `Bearer`.
    ///
    /// The scheme is case-insensitive (RFC 9110, 11.1), and spaces and tabs around the token are dropped. The token is
    /// empty if the value has only the scheme, as some clients send it when they have no token.
    public static func bearerToken(in authorization: String) -> String? {
        func isBlank(_ byte: UInt8) -> Bool { byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t") }
        let value = authorization.utf8.drop(while: isBlank)
        let scheme = value.prefix { !isBlank($0) }
        guard scheme.elementsEqual("bearer".utf8, by: { $0 | 0x20 == $1 }) else { return nil }
        var token = value[scheme.endIndex...].drop(while: isBlank)
        while token.last.map(isBlank) == true {
            token.removeLast()
        }
        return String(Substring(token))
    }

    /// Returns the path and the query of a request's target, such as `/readyz?voter`.
    ///
    /// A server must also accept a target that begins with a scheme and a host (RFC 9112, 3.2.2).
    public static func pathAndQuery(of target: String) -> String {
        guard target.utf8.first != UInt8(ascii: "/") else { return target }
        let afterScheme = target.drop { $0 != ":" }
        guard afterScheme.hasPrefix("://") else { return target }
        let rest = afterScheme.dropFirst(3).drop { $0 != "/" && $0 != "?" }
        return rest.hasPrefix("/") ? String(rest) : "/" + rest
    }

    /// The methods that a health check must accept. HAProxy uses `OPTIONS` by default.
    public static let healthCheckMethods = ["GET", "HEAD", "OPTIONS"]
}
