import RaftCore
import RaftFiles
import RaftMembership
import RaftService

// The settings `discovery`, `autopilot` and `node.id: auto` (rules M13, N7).
extension NodeSettings {
    /// Checks these settings against each other, and against those that they replace.
    /// - Throws: `SettingsProblem`, or the error of the discovery's module.
    func checkDiscovery(_ registry: ModuleRegistry) throws {
        if discoveryModule != nil || autopilot != nil, try !registry.transport(transportModule).supportsDiscovery {
            throw SettingsProblem(
                "transport.module",
                "is \(transportModule), which supports neither discovery nor the autopilot: list the nodes in members")
        }
        if autopilot == nil {
            if let key = ["autopilot.deadAfter", "autopilot.stableAfter"].first(where: settings.isSet) {
                throw SettingsProblem(key, "has no effect while the autopilot is off: set autopilot.voters")
            }
            if hasAutomaticID {
                throw SettingsProblem("node.id", "auto needs the autopilot: set autopilot.voters, or use a number")
            }
        } else if !hasAutomaticID, id.rawValue > UInt32.max {
            throw SettingsProblem(
                "node.id", "\(id) is in the range of automatic ids: use a number below 2^32, or auto")
        }
        if hasAutomaticID, tls != nil, !settings.isSet("tls.members") {
            throw SettingsProblem(
                "node.id", "is auto, and no certificate can name a random id: set tls.members, or use a number")
        }
        guard let discoveryModule else {
            if autopilot == nil { return }
            throw SettingsProblem(
                "autopilot.voters", "needs discovery to find nodes: set discovery.addresses, as in [tcp:raft:7100]")
        }
        if bootstrap {
            throw SettingsProblem(
                "bootstrap",
                "is true, but with discovery it could cause a split brain: remove it, and run raftctl bootstrap once")
        }
        if !members.isEmpty {
            throw SettingsProblem("members", "cannot be used with discovery: move them to discovery.addresses")
        }
        let hasAddresses = try !settings.list("discovery.addresses").isEmpty
        if hasAddresses != (discoveryModule == "static") {
            throw SettingsProblem(
                "discovery.addresses",
                hasAddresses
                    ? "has no effect, because discovery.module is \(discoveryModule): remove it"
                    : "is empty: list addresses or DNS names, such as tcp:raft:7100")
        }
        _ = try makeDiscoverer(ModuleContext(configuration: self), registry)
    }

    /// Creates the node's discovery; nil if the settings have none.
    func makeDiscoverer(_ context: ModuleContext, _ registry: ModuleRegistry) throws -> Discoverer? {
        guard let discoveryModule else { return nil }
        return Discoverer(
            try registry.discovery(discoveryModule)(context),
            advertising: try settings.list("transport.advertise").first, autopilot: autopilot)
    }

    /// Returns these settings with the id that the node's storage has, if `node.id` is `auto`.
    func resolvingID(_ registry: ModuleRegistry) throws -> NodeSettings {
        guard hasAutomaticID else { return self }
        let storage = try registry.storage(storageModule).make(ModuleContext(configuration: self))
        var resolved = self
        resolved.id = try DaemonNode.marked(storage, self).automaticNodeID()
        return resolved
    }
}

extension ValidatedSettings {
    /// Returns the name of the discovery's module; nil without discovery.
    func discoveryModule() throws(SettingsError) -> String? {
        if isSet("discovery.module") { return try text("discovery.module") }
        return try list("discovery.addresses").isEmpty ? nil : "static"
    }

    /// Returns the options of the autopilot; nil if it is off.
    func autopilot() throws(SettingsError) -> AutopilotOptions? {
        guard isSet("autopilot.voters"), let voters = SettingType.range(try text("autopilot.voters")) else {
            return nil
        }
        var options = AutopilotOptions(voters: voters, deadAfter: .nanoseconds(try duration("autopilot.deadAfter")))
        options.stabilization = .nanoseconds(try duration("autopilot.stableAfter"))
        return options
    }
}
