import RaftTracing

/// The socket address of a node: a Unix domain socket, or a host and a port.
///
/// | text | meaning |
/// |---|---|
/// | `unix:/run/raftd/1.sock` | a Unix domain socket at that path; a relative path starts at the working directory |
/// | `unix:@name` | an abstract Unix domain socket (Linux), which has a name and no file |
/// | `tcp:127.0.0.1:7101` | TCP over IPv4, or to a host name |
/// | `tcp:[::1]:7101` | TCP over IPv6 |
///
/// The forms of URLs, `tcp://127.0.0.1:7101` and `unix:///run/raftd/1.sock`, mean the same.
///
/// An address is a plain value: creating one resolves no name and opens no socket.
public struct RaftAddress: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        case path(String)
        case abstract(String)
        case tcp(host: String, port: UInt16)
    }

    package let kind: Kind

    /// The longest path or name that the kernel accepts for a socket, in bytes.
    package static let maximumPathBytes = 107

    private init(kind: Kind) { self.kind = kind }

    /// The host name or IP address, without brackets. Nil for a Unix domain socket.
    public var host: String? {
        if case .tcp(let host, _) = kind { host } else { nil }
    }

    /// The TCP port. Nil for a Unix domain socket.
    public var port: Int? {
        if case .tcp(_, let port) = kind { Int(port) } else { nil }
    }

    /// The path of a Unix domain socket, or `@` and the name of an abstract one. Nil for TCP.
    public var path: String? {
        switch kind {
        case .path(let path): path
        case .abstract(let name): "@\(name)"
        case .tcp: nil
        }
    }

    /// Parses an address.
    /// - Throws: `TransportError`, with a message that names the address and the expected format.
    public init(_ text: String) throws(TransportError) {
        func wrong(_ why: String) -> TransportError { TransportError("address “\(EscapedText.line(text))” \(why)") }
        try Self.checkCharacters(of: text)
        let scheme = text.prefix(5).lowercased()
        if scheme == "unix:" {
            var rest = text.dropFirst("unix:".count)
            while rest.hasPrefix("///") { rest = rest.dropFirst(2) }
            let isAbstract = rest.hasPrefix("@")
            let name = String(isAbstract ? rest.dropFirst() : rest)
            guard !name.isEmpty else { throw wrong("has no path: write unix:/path or unix:@name") }
            guard name.utf8.count <= Self.maximumPathBytes else {
                throw wrong(
                    "has a path of \(name.utf8.count) bytes, and the kernel allows \(Self.maximumPathBytes): "
                        + "use a shorter path")
            }
            kind = isAbstract ? .abstract(name) : .path(name)
        } else if scheme.hasPrefix("tcp:") {
            var rest = text.dropFirst("tcp:".count)
            if rest.hasPrefix("//") { rest = rest.dropFirst(2).dropLast(rest.hasSuffix("/") ? 1 : 0) }
            guard let colon = rest.lastIndex(of: ":") else { throw wrong("has no port: write tcp:HOST:PORT") }
            let digits = rest[rest.index(after: colon)...]
            guard digits.utf8.allSatisfy({ (48...57).contains($0) }), let port = UInt16(digits) else {
                throw wrong("has no port from 0 to 65535 after the last colon: write tcp:HOST:PORT")
            }
            var host = rest[..<colon]
            if host.hasPrefix("["), host.hasSuffix("]") {
                host = host.dropFirst().dropLast()
                guard host.contains(":"), host.utf8.allSatisfy(Self.isInIPv6) else {
                    throw wrong("has no IPv6 address between the brackets")
                }
            } else {
                guard !host.contains(":") else { throw wrong("is ambiguous: write tcp:[IPV6-ADDRESS]:PORT") }
                guard !host.isEmpty else {
                    throw wrong("has no host: write tcp:127.0.0.1:\(port) or tcp:0.0.0.0:\(port)")
                }
                guard host.utf8.allSatisfy(Self.isInHost) else {
                    throw wrong("has a host that is neither a name nor an IP address")
                }
            }
            kind = .tcp(host: String(host), port: port)
        } else if text.hasPrefix("memory:") {
            throw wrong("belongs to the in-process transport: write unix:/path or tcp:HOST:PORT here")
        } else {
            throw wrong("does not begin with unix: or tcp:, as in unix:/run/raftd/1.sock or tcp:127.0.0.1:7101")
        }
    }

    /// Checks that an address of any transport can be shown in tables and messages: control characters could hide or
    /// forge other text there.
    package static func checkCharacters(of text: String) throws(TransportError) {
        guard text.unicodeScalars.contains(where: EscapedText.isUnsafe) else { return }
        throw TransportError("address “\(EscapedText.line(text))” contains a control character: remove it")
    }

    /// Returns this address with another port. An address without a port stays as it is.
    package func with(port: UInt16) -> RaftAddress {
        guard case .tcp(let host, _) = kind else { return self }
        return RaftAddress(kind: .tcp(host: host, port: port))
    }

    /// Returns this address with another host. An address without a host stays as it is.
    package func with(host: String) -> RaftAddress {
        guard case .tcp(_, let port) = kind else { return self }
        return RaftAddress(kind: .tcp(host: host, port: port))
    }

    /// Whether it means every address of a host, as `tcp:0.0.0.0:7101` and `tcp:[::]:7101` do. A server can listen
    /// there, but nothing can connect to it from another host.
    package var isWildcard: Bool {
        guard case .tcp(let host, _) = kind else { return false }
        return host.utf8.allSatisfy { [UInt8(ascii: "0"), UInt8(ascii: "."), UInt8(ascii: ":")].contains($0) }
    }

    /// Whether only processes on the same host can connect to it over TCP, as with `tcp:127.0.0.1:7101`.
    package var isLoopback: Bool {
        guard case .tcp(let host, _) = kind else { return false }
        // 127.example.org is a name.
        let isIPv4 = host.utf8.allSatisfy { $0 == UInt8(ascii: ".") || (48...57).contains($0) }
        return host == "localhost" || host == "::1" || isIPv4 && host.hasPrefix("127.")
    }

    private static func isInHost(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "a")...UInt8(ascii: "z"),
            UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"):
            true
        default: false
        }
    }

    private static func isInIPv6(_ byte: UInt8) -> Bool {
        // A zone such as %eth0 is part of a link-local address.
        isInHost(byte) || byte == UInt8(ascii: ":") || byte == UInt8(ascii: "%")
    }
}

extension RaftAddress: CustomStringConvertible {
    /// The address in the format that ``init(_:)`` parses.
    public var description: String {
        switch kind {
        case .path(let path): "unix:\(path)"
        case .abstract(let name): "unix:@\(name)"
        case .tcp(let host, let port): host.contains(":") ? "tcp:[\(host)]:\(port)" : "tcp:\(host):\(port)"
        }
    }
}
