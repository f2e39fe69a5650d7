import RaftCore

/// Finds the addresses that a node tells others. A node may listen on all addresses of its host (`tcp:0.0.0.0:7101`),
/// but no program can connect to such an address.
enum AdvertisedAddresses {
    /// Returns the addresses at which other members reach a node.
    /// - Parameters:
    ///   - given: The setting `transport.advertise`.
    ///   - own: The node's address in the setting `members`.
    ///   - listening: The addresses on which the node listens for members.
    static func forMembers(given: [String], own: String?, listening: [String]) -> [String] {
        guard given.isEmpty else { return given }
        return own.map { [$0] } ?? listening.filter { !isWildcard($0) }
    }

    /// Returns the addresses at which clients reach a node. `0.0.0.0` is replaced by the host at which other members
    /// reach it.
    /// - Parameters:
    ///   - given: The setting `clients.advertise`.
    ///   - listening: The addresses on which the node listens for clients.
    ///   - members: The addresses at which other members reach the node.
    static func forClients(given: [String], listening: [String], members: [String]) -> [String] {
        guard given.isEmpty else { return given }
        // Members with Unix domain sockets all run on this host.
        let hosts = members.compactMap { host(of: $0) ?? ($0.hasPrefix("unix:") ? "127.0.0.1" : nil) }
        var addresses: [String] = []
        for text in listening {
            var known: String? = text
            if let address = try? RaftAddress(text), address.isWildcard {
                // 0.0.0.0 does not accept connections over IPv6.
                let host = hosts.first { text.hasPrefix("tcp:[") || !$0.contains(":") }
                known = host.map { "\(address.with(host: $0))" }
            }
            if let known, !addresses.contains(known) { addresses.append(known) }
        }
        if !members.contains(where: isReachableFromOutside) { return addresses }
        // Clients use the first address, and a path is useless on another host.
        return addresses.filter { $0.hasPrefix("tcp:") } + addresses.filter { !$0.hasPrefix("tcp:") }
    }

    /// Returns the URL of a node's page for operators; nil if a link from another member's page cannot reach it.
    static func page(listening: [String], members: [String], hasTLS: Bool) -> String? {
        let isOneHost = !members.contains(where: isReachableFromOutside)
        return forClients(given: [], listening: listening, members: members)
            .first { isOneHost ? $0.hasPrefix("tcp:") : isReachableFromOutside($0) }
            .map { "\(hasTLS ? "https" : "http")://\($0.dropFirst("tcp:".count))/" }
    }

    /// Returns whether programs on other hosts can connect to `address`.
    static func isReachableFromOutside(_ address: String) -> Bool {
        guard let address = try? RaftAddress(address), case .tcp = address.kind else { return false }
        return !address.isLoopback && !address.isWildcard
    }

    /// Returns whether a connection to `address` can reach a node that listens on `listening`.
    static func isCovered(_ address: String, by listening: String) -> Bool {
        if address == listening { return true }
        guard case .tcp(let host, let port) = (try? RaftAddress(address))?.kind,
            case .tcp(_, port) = (try? RaftAddress(listening))?.kind
        else { return false }
        // The address of a host name is not known before the node starts, but other hosts never reach loopback.
        let isName = !host.contains(":") && host.utf8.contains { $0 != UInt8(ascii: ".") && !(48...57).contains($0) }
        if isWildcard(listening) { return true }
        return isName && isReachableFromOutside(address) == isReachableFromOutside(listening)
    }

    static func isWildcard(_ address: String) -> Bool { (try? RaftAddress(address))?.isWildcard ?? false }

    private static func host(of address: String) -> String? {
        guard case .tcp(let host, _) = (try? RaftAddress(address))?.kind else { return nil }
        return host
    }
}
