import RaftCore
import RaftMembership
import RaftNetwork
import RaftTransportUnix

/// Checks the addresses in the settings for the transport `unix`.
enum UnixAddresses {
    /// - Throws: `SettingsProblem` for an address that the transport cannot use.
    static func check(_ context: ModuleContext) throws {
        let configuration = context.configuration
        let allowsTCP = try context.boolean(RaftModule.insecureTCP.name) || configuration.tls != nil
        func checkClearText(_ setting: AddressSetting) throws(SettingsProblem) {
            let address = try setting.address()
            guard case .tcp = address.kind, !allowsTCP else { return }
            throw setting.problem(
                clearText(address, lets: "take part in the cluster", allowedBy: "transport.unix.allowInsecureTCP"))
        }
        if configuration.listen.isEmpty, configuration.discoveryModule != nil {
            throw SettingsProblem(
                "transport.listen", "is empty, and discovery could not find the node: add one such as tcp:0.0.0.0:7100")
        }
        if configuration.listen.isEmpty {
            throw SettingsProblem(
                "transport.listen",
                "is empty, and members does not contain node \(configuration.id): other members could not reach the "
                    + "node"
            )
        }
        for (position, member) in configuration.members.enumerated() {
            let setting = AddressSetting(text: member.address, key: "members", element: position)
            try setting.checkReachable()
            try checkClearText(setting)
        }
        for (position, text) in try configuration.settings.list("transport.advertise").enumerated() {
            try AddressSetting(text: text, key: "transport.advertise", element: position).checkReachable()
        }
        for (position, text) in try configuration.settings.list("discovery.addresses").enumerated() {
            let setting = AddressSetting(text: text, key: "discovery.addresses", element: position)
            try setting.checkReachable()
            try checkClearText(setting)
        }
        // Without `transport.listen`, the node listens on its address in `members`.
        let isOwn = !(try configuration.settings.list("transport.listen")).isEmpty
        for (position, text) in configuration.listen.enumerated() {
            let setting = AddressSetting(
                text: text, key: isOwn ? "transport.listen" : "members",
                element: isOwn ? position : configuration.members.firstIndex { $0.id == configuration.id })
            if !isOwn, InternetAddress.problem(listeningOn: try setting.address()) != nil {
                let wildcard = try setting.address().with(host: "0.0.0.0")
                throw SettingsProblem(
                    "transport.listen",
                    "is empty, and the node cannot listen on the host name in \(text), its address in members: set it "
                        + "to [\(wildcard)], or to an IP address of this host")
            }
            try setting.checkListenable(after: configuration.listen[..<position])
            try checkClearText(setting)
        }
        try checkLengths(configuration)
    }

    /// Checks that the addresses that the node tells other members fit in its messages.
    private static func checkLengths(_ configuration: NodeSettings) throws {
        let identity = NodeIdentity(
            clusterName: configuration.cluster, member: Member(id: configuration.id, incarnation: 1),
            clientAddresses: configuration.clientsAdvertise)
        guard ChannelTransport.fitsInHandshake(identity) else {
            throw SettingsProblem("clients.advertise", "exceeds the handshake's limit of 4 KiB: list fewer addresses")
        }
        let limit = ProbeReply.maximumAddressBytes
        if configuration.discoveryModule != nil, let first = configuration.advertise.first, first.utf8.count > limit {
            throw SettingsProblem("transport.advertise", element: 0, "is longer than \(limit) bytes: shorten it")
        }
    }

    /// Returns the error for a TCP address that is used without certificates and without permission (rule N3).
    /// - Parameters:
    ///   - deed: The harm that a connecting program could do.
    ///   - key: The setting that gives permission.
    static func clearText(_ address: RaftAddress, lets deed: String, allowedBy key: String) -> String {
        let others = address.isLoopback ? "any user of this host" : "anybody on the network"
        return "\(address) is TCP in clear text, and \(others) could \(deed): use a Unix socket, give the node "
            + "certificates with tls.certificate, or set \(key) to true if you trust everybody who can connect"
    }
}

/// An address in a configuration, and its place there.
struct AddressSetting {
    let text: String
    let key: String
    /// The position in the list.
    let element: Int?

    func address() throws(SettingsProblem) -> RaftAddress {
        do { return try RaftAddress(text) } catch { throw problem(error.message) }
    }

    /// Checks an address that other programs are to connect to.
    func checkReachable() throws(SettingsProblem) {
        guard try address().isWildcard else { return }
        throw problem(
            "\(text) is a wildcard address, and no program can connect to it: write the host's own address or "
                + "name here, and \(text) where the node listens")
    }

    /// Checks an address on which the node is to listen.
    /// - Parameter earlier: The addresses before it in the same list.
    func checkListenable(after earlier: ArraySlice<String>) throws(SettingsProblem) {
        if let reason = InternetAddress.problem(listeningOn: try address()) { throw problem(reason) }
        guard let other = earlier.first(where: { overlaps($0) }) else { return }
        throw problem(other == text ? "\(text) is given twice" : "\(text) overlaps with \(other): remove one of them")
    }

    /// Returns whether no host can listen on both addresses. Whether IPv6 also covers IPv4 depends on the host.
    func overlaps(_ other: String) -> Bool {
        if text == other { return true }
        let port = Self.port(of: text)
        let isSameFamily = text.hasPrefix("tcp:[") == other.hasPrefix("tcp:[")
        return port != 0 && port == Self.port(of: other) && isSameFamily
            && [text, other].contains(where: AdvertisedAddresses.isWildcard)
    }

    /// Returns the TCP port; zero if there is none. Inlining this crashes the optimiser of Swift 6.3.1.
    @inline(never)
    private static func port(of text: String) -> Int { (try? RaftAddress(text))?.port ?? 0 }

    func problem(_ message: String) -> SettingsProblem {
        SettingsProblem(key, element: element, message)
    }
}
