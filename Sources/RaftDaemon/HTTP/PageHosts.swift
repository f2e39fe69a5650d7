import NIOCore
import RaftCore
import RaftPlatform

/// The names under which a node serves the page for operators and its data, beside IP addresses and `localhost`.
///
/// The owner of another name could let it point to this node (DNS rebinding), and read the data through a browser.
struct PageHosts: Hashable, Sendable {
    /// Host names. One that begins with `*.` stands for each name with one label there, as in certificates.
    var names: [String] = []

    /// Returns whether a text can be one of ``names``.
    static func isValid(_ name: String) -> Bool {
        let rest = name.dropFirst(name.hasPrefix("*.") ? 2 : 0)
        return !rest.isEmpty && rest.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-._".contains($0)) }
    }

    /// Returns whether the value of a header `Host` is allowed. Its port does not matter, because tunnels change it.
    func allows(_ header: String) -> Bool {
        let host = header.hasPrefix("[") ? header.dropFirst().prefix { $0 != "]" } : header.prefix { $0 != ":" }
        if (try? SocketAddress(ipAddress: String(host), port: 0)) != nil { return true }
        let name = Self.normalized(String(host))
        let wildcard = "*" + String(name.drop { $0 != "." })
        return name == "localhost" || names.map(Self.normalized).contains { $0 == name || $0 == wildcard }
    }

    private static func normalized(_ name: String) -> String { name.dropLast(name.hasSuffix(".") ? 1 : 0).lowercased() }
}

extension PageHosts {
    /// Collects the name of this host, those in the node's own addresses, and those of the setting `metrics.hosts`.
    init(_ configuration: NodeSettings) {
        var addresses = [
            configuration.listen, configuration.advertise, configuration.clientsListen, configuration.clientsAdvertise,
            configuration.metricsListen,
        ]
        addresses += configuration.listeningGateways.map { $0.listen + $0.advertise }
        names = configuration.metricsHosts + addresses.joined().compactMap { (try? RaftAddress($0))?.host }
        var name = [CChar](repeating: 0, count: 256)
        guard gethostname(&name, 255) == 0 else { return }
        names.append(String(decoding: name.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self))
    }
}
