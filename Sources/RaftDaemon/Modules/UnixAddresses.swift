import RaftCore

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
            _ = try setting.address()
            if configuration.listen[..<position].contains(text) { throw setting.problem("\(text) is given twice") }
            try checkClearText(setting)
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

    func problem(_ message: String) -> SettingsProblem {
        SettingsProblem(key, element: element, message)
    }
}
