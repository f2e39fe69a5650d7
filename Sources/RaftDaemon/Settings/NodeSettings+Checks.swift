import RaftCore
import RaftMembership
import RaftNetwork

extension NodeSettings {
    /// Checks values that depend on each other.
    /// - Throws: `SettingsProblem` or `SettingsError`.
    func check(_ registry: ModuleRegistry) throws {
        try checkDiscovery(registry)
        try checkMembers()
        try checkClients()
        try checkMetrics()
        try checkGateways()
        try checkMark()
        try checkSinks()
        try checkSpans(registry)
        let context = ModuleContext(configuration: self)
        try checkStorage(registry.storage(storageModule).make(context))
        try registry.transport(transportModule).check(context)
        let machine = try registry.machine(machineModule)
        for name in gateways {
            try registry.gateway(name).check(context)
            let expected = try registry.gateway(name).machine
            guard !machine.suits(try registry.gateway(name)) else { continue }
            throw SettingsProblem(
                "machine.module",
                "is \(machineModule), but gateway \(name) serves a \(expected): choose another state machine, or "
                    + "remove the section gateways.\(name)")
        }
        try checkTraits(registry)
    }

    /// Rejects a placeholder for the state machine or a sink. Unlike other modules, these run no code before the start.
    private func checkTraits(_ registry: ModuleRegistry) throws {
        let chosen: [RaftModule.Kind: [String]] = [.machine: [machineModule], .sink: traceSinks]
        for module in registry.modules where chosen[module.kind, default: []].contains(module.name) {
            guard let trait = module.missingTrait else { continue }
            throw ModuleContext(configuration: self).scoped(to: module.kind, module.name).error(lackingTrait: trait)
        }
    }

    private func checkMembers() throws(SettingsProblem) {
        guard members.count <= Membership.maximumMembers else {
            throw SettingsProblem("members", "has more than \(Membership.maximumMembers) members: list fewer")
        }
        for (position, member) in members.enumerated() {
            if let earlier = members[..<position].first(where: { $0.id == member.id }) {
                throw SettingsProblem(
                    "members", element: position, "id \(member.id) is given twice: \(earlier) and \(member)")
            }
            if let earlier = members[..<position].first(where: { $0.address == member.address }) {
                throw SettingsProblem(
                    "members", element: position, "two members have the same address: \(earlier) and \(member)")
            }
        }
        guard bootstrap else { return }
        if members.isEmpty {
            throw SettingsProblem(
                "bootstrap", "is true, but members is empty: list all members of the new cluster there")
        }
        if !members.contains(where: { $0.id == id }) {
            let ids = members.map(\.id.description).joined(separator: ", ")
            throw SettingsProblem(
                "node.id",
                "\(id) is not among the members of the new cluster (\(ids)): add it to members on every node; or, to "
                    + "join an existing cluster, set bootstrap to false and run raftctl member add \(id)=ADDRESS")
        }
    }

    /// Checks that the mark is not in the data directory, where both could be lost together.
    private func checkMark() throws(SettingsProblem) {
        guard let mark, var directory = dataDirectory else { return }
        while directory.count > 1, directory.hasSuffix("/") { directory.removeLast() }
        guard mark == directory || mark.hasPrefix(directory + "/") else { return }
        throw SettingsProblem(
            "node.mark", "\(mark) is in the data directory \(directory), but the mark must be outside")
    }

    private func checkSinks() throws(SettingsProblem) {
        guard traceSinks.isEmpty else { return }
        throw SettingsProblem("tracing.sink", "is empty, so the node could report nothing: name a sink, such as auto")
    }

    private func checkSpans(_ registry: ModuleRegistry) throws {
        if spans == .file, spansFile == nil {
            throw SettingsProblem("tracing.spans", "is file: also set tracing.spansFile, the file for the spans")
        }
        if spans != .file, spansFile != nil {
            let name = try settings.text("tracing.spans")
            throw SettingsProblem(
                "tracing.spansFile", "has no effect, because tracing.spans is \(name): set it to file")
        }
        if case .module(let name) = spans {
            try registry.spanExporter(name).check(ModuleContext(configuration: self))
        }
    }

    private func checkClients() throws(SettingsProblem) {
        try checkListener(
            "clients.listen", addresses: clientsListen, others: [(listen, "members", "clients need")]
        ) { address in
            if clientsAllowInsecureTCP || tls != nil { return nil }
            return UnixAddresses.clearText(
                address, lets: "read and change everything", allowedBy: "clients.allowInsecureTCP")
        }
        guard settings.isSet("clients.advertise") else { return }
        for (position, text) in clientsAdvertise.enumerated() {
            try AddressSetting(text: text, key: "clients.advertise", element: position).checkReachable()
        }
    }

    private func checkMetrics() throws(SettingsProblem) {
        try checkListener(
            "metrics.listen", addresses: metricsListen,
            others: [(listen, "members", "metrics need"), (clientsListen, "clients", "metrics need")]
        ) { address in
            // This port serves no stored data and takes no change, so the users of the host may read it.
            if address.isLoopback || metricsAllowInsecureTCP || tls != nil { return nil }
            return UnixAddresses.clearText(address, lets: "read the metrics", allowedBy: "metrics.allowInsecureTCP")
        }
    }

    private func checkGateways() throws(SettingsProblem) {
        var others = [(listen, "members"), (clientsListen, "clients"), (metricsListen, "metrics")]
        for gateway in listeningGateways {
            guard !gateway.listen.isEmpty else {
                throw SettingsProblem(
                    gateway.key("listen"),
                    "is empty, and clients could not reach the gateway: add an address such as unix:gateway.sock")
            }
            if gateway.allowInsecureTCP, gateway.tls != nil {
                throw SettingsProblem(
                    gateway.key("allowInsecureTCP"),
                    "is true, so \(gateway.key("tls")) would not be used: remove one of them")
            }
            try checkListener(
                gateway.key("listen"), addresses: gateway.listen,
                others: others.map { ($0, $1, "gateway \(gateway.name) needs") }
            ) { rejection(ofTCP: $0, for: gateway) }
            others.append((gateway.listen, "gateway \(gateway.name)"))
            guard settings.isSet(gateway.key("advertise")) else { continue }
            for (position, text) in gateway.advertise.enumerated() {
                try AddressSetting(text: text, key: gateway.key("advertise"), element: position).checkReachable()
            }
        }
    }

    /// Returns why a gateway may not listen on a TCP address; nil if it may.
    private func rejection(ofTCP address: RaftAddress, for gateway: ConfiguredGateway) -> String? {
        guard !gateway.allowsTCP(at: address) else { return nil }
        var text = UnixAddresses.clearText(
            address, lets: "read and change everything", allowedBy: gateway.key("allowInsecureTCP"))
        guard address.isLoopback else { return text }
        if settings.table[gateway.key("tokens")] != nil {
            text += "; or use \(gateway.key("tokens")), and set \(gateway.key("defaultRole")) to none"
        }
        return text + "; since 0.2.0, loopback is no exception: see Upgrading in CHANGELOG.md"
    }

    /// Checks the addresses of a listener.
    /// - Parameters:
    ///   - others: The addresses of other listeners, with words for the error message.
    ///   - rejectionOfTCP: Returns why the listener may not use a TCP address, or nil.
    private func checkListener(
        _ key: String, addresses: [String], others: [(taken: [String], by: String, needs: String)],
        rejectionOfTCP: (RaftAddress) -> String?
    ) throws(SettingsProblem) {
        for (position, text) in addresses.enumerated() {
            let setting = AddressSetting(text: text, key: key, element: position)
            let address = try setting.address()
            if case .tcp = address.kind, let rejection = rejectionOfTCP(address) { throw setting.problem(rejection) }
            try setting.checkListenable(after: addresses[..<position])
            for other in others {
                guard let taken = other.taken.first(where: { setting.overlaps($0) }) else { continue }
                let relation = taken == text ? "is" : "overlaps with \(taken),"
                throw setting.problem("\(text) \(relation) the address for \(other.by); \(other.needs) another")
            }
        }
    }

    /// Returns remarks on settings that are allowed, but may be a mistake.
    func makeHints(_ registry: ModuleRegistry) -> [SettingsHint] {
        var hints: [SettingsHint] = []
        func add(_ key: String, isIgnored: Bool = false, _ message: String) {
            let origin = settings.origin(key)
            hints.append(
                SettingsHint(
                    key: key, origin: origin == .default ? nil : origin, isIgnored: isIgnored, message: message))
        }
        if let own = members.first(where: { $0.id == id })?.address {
            if !advertise.contains(own) {
                add(
                    "transport.advertise",
                    "does not contain \(own), the address of this node in members: use the same address in both")
            } else if !settings.isSet("transport.advertise"),
                !listen.contains(where: { AdvertisedAddresses.isCovered(own, by: $0) })
            {
                add(
                    "transport.listen",
                    "does not contain \(own), the address of this node in members: other members cannot reach the "
                        + "node unless that address is forwarded")
            }
        }
        if clientsListen.isEmpty { add("clients.listen", "is empty: clients and raftctl cannot reach this node") }
        if clientsListen.contains(where: AdvertisedAddresses.isWildcard),
            !clientsAdvertise.contains(where: AdvertisedAddresses.isReachableFromOutside)
        {
            add(
                "clients.listen",
                "is open to other hosts, but clients there do not learn this node's address: set clients.advertise")
        }
        for gateway in listeningGateways {
            if discoveryModule == nil, gateway.listen.contains(where: AdvertisedAddresses.isWildcard),
                !gateway.advertise.contains(where: AdvertisedAddresses.isReachableFromOutside)
            {
                add(
                    gateway.key("listen"),
                    "is open to other hosts, but clients there do not learn this node's address: set "
                        + gateway.key("advertise"))
            }
            let needsToken = settings.isSet(gateway.key("tokens")) && gateway.roles.defaultRole == nil
            if gateway.roles.hasNames, !gateway.usesTLS || gateway.clientCertificates == .none {
                add(gateway.key("roles"), isIgnored: true, "has no effect: the gateway asks for no certificates")
            }
            if gateway.usesTLS, gateway.clientCertificates != .required, !needsToken {
                let outcome = gateway.roles.defaultRole.map { "has the role \($0)" }
                add(
                    gateway.key("tls.clientCertificates"),
                    "is \(gateway.clientCertificates): anybody who connects without a certificate "
                        + (outcome ?? "is rejected, unless you set \(gateway.key("defaultRole"))"))
            }
        }
        if tls != nil {
            let keys = ["transport.unix.allowInsecureTCP", "clients.allowInsecureTCP", "metrics.allowInsecureTCP"]
            for key in keys + listeningGateways.map({ $0.key("allowInsecureTCP") })
            where settings.value(key) == .boolean(true) {
                add(key, "is true: these connections are in clear text over TCP, although the node has certificates")
            }
        } else if settings.isSet("tls.revokedKeys"), listeningGateways.allSatisfy({ $0.tls == nil }) {
            add("tls.revokedKeys", isIgnored: true, "has no effect: the node has no certificates")
        }
        for module in registry.modules {
            guard let reason = whyUnused(module),
                let key = module.settings.map({ "\(module.section).\($0.name)" }).first(where: { isChanged($0) })
            else { continue }
            add(key, isIgnored: true, "has no effect: \(reason)")
        }
        let hasCertificates = tls != nil || listeningGateways.contains { $0.tls != nil }
        let dependent: [(key: String, isUsed: Bool, advice: String)] = [
            ("metrics.hosts", !metricsListen.isEmpty, "set metrics.listen"),
            ("metrics.allowInsecureTCP", !metricsListen.isEmpty, "set metrics.listen"),
            ("tls.maximumAge", hasCertificates, "the node has no certificates"),
            ("tracing.recorderFile", recorderEvents > 0, "raise tracing.recorderEvents"),
        ]
        for each in dependent where !each.isUsed && isChanged(each.key) {
            add(each.key, isIgnored: true, "has no effect: \(each.advice)")
        }
        if case .module(let name) = spans, let exporter = try? registry.spanExporter(name) {
            let warnings = exporter.warnings(ModuleContext(configuration: self))
            hints += warnings.map { SettingsHint(isIgnored: true, message: $0) }
        }
        if storageModule == "memory" {
            add("storage.module", "memory: this node loses its data when it stops")
            if mark != nil { add("node.mark", isIgnored: true, "has no effect: storage memory keeps nothing on disk") }
        }
        if let variable = settings.ignoredVariables.first {
            hints.append(
                SettingsHint(
                    isIgnored: false,
                    message: "environment variables of a Kubernetes Service, such as \(variable), are ignored: they "
                        + "are not settings; enableServiceLinks: false keeps them out of the pod"))
        }
        return hints
    }

    /// Returns whether a key has another value than its default. A file from the command `check` sets all keys.
    private func isChanged(_ key: String) -> Bool {
        settings.isSet(key) && settings.value(key) != settings.table[key]?.defaultValue
    }

    /// Returns why the node does not use a module, or how to choose it; nil if it is in use.
    private func whyUnused(_ module: RaftModule) -> String? {
        let name = module.name
        switch module.kind {
        case .storage: return name == storageModule ? nil : "storage.module is \(storageModule)"
        case .machine: return name == machineModule ? nil : "machine.module is \(machineModule)"
        case .transport: return name == transportModule ? nil : "set transport.module to \(name)"
        case .discovery: return name == discoveryModule ? nil : "set discovery.module to \(name)"
        case .sink: return traceSinks.contains(name) ? nil : "add \(name) to tracing.sink"
        case .spanExporter: return spans == .module(name) ? nil : "set tracing.spans to \(name)"
        // A gateway runs if it has any setting.
        case .gateway: return nil
        }
    }
}
