import NIOCore

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// The URL to which spans are posted.
struct Endpoint: Sendable, CustomStringConvertible {
    /// The setting or the variable that has the URL.
    let given: GivenOption
    let usesTLS: Bool
    /// A DNS name or an IP address, without the brackets of IPv6.
    let host: String
    let port: Int
    /// The value of the header `Host`. It lacks a default port, with which a proxy that routes by name finds no route.
    let authority: String
    /// The path, percent-encoded. It begins with a slash.
    let path: String

    /// Parses a URL. An error does not quote it, because it may have credentials.
    /// - Parameter isBase: Whether the URL is that of all signals, below which traces have the path `v1/traces`.
    init(_ given: GivenOption, isBase: Bool) throws(OptionProblem) {
        // A URL's host and path may have these separators, so a list would be read as one URL.
        let words = given.text.split { $0.isWhitespace || ";|".contains($0) }
        guard !given.text.contains(","), !words.dropFirst().contains(where: { $0.contains("://") }) else {
            throw given.problem("has several URLs, or a comma: write one URL, and let that collector forward the spans")
        }
        guard let url = URLComponents(string: given.text, encodingInvalidCharacters: false),
            let scheme = url.scheme?.lowercased(), scheme == "http" || scheme == "https",
            let name = url.encodedHost, !name.isEmpty,
            // A port that overflows an integer is nil, but has a range.
            url.rangeOfPort == nil || (1...65535).contains(url.port ?? 0)
        else { throw given.problem("is not a URL with http:// or https://, such as http://localhost:4318") }
        guard url.user == nil, url.password == nil, url.query == nil, url.fragment == nil else {
            throw given.problem("has a user, a query or a fragment: remove it, and put credentials in a header")
        }
        self.given = given
        usesTLS = scheme == "https"
        host = name.hasPrefix("[") ? String(name.dropFirst().dropLast()) : name
        let defaultPort = usesTLS ? 443 : 80
        port = url.port ?? defaultPort
        authority = port == defaultPort ? name : "\(name):\(port)"
        let path = url.percentEncodedPath
        if isBase {
            self.path = path + (path.hasSuffix("/") ? "" : "/") + "v1/traces"
        } else {
            self.path = path.isEmpty ? "/" : path
        }
    }

    /// The name for TLS's server name indication; nil for an IP address, which must not be sent there.
    var serverName: String? { (try? SocketAddress(ipAddress: host, port: port)) == nil ? host : nil }

    var description: String { "\(usesTLS ? "https" : "http")://\(authority)\(path)" }
}
