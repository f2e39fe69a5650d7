import ArgumentParser

extension StoppedNode {
    /// Creates the node with these settings. It opens nothing.
    package init(_ configuration: NodeSettings, _ registry: ModuleRegistry) throws {
        let configuration = try configuration.resolvingID(registry)
        let context = ModuleContext(configuration: configuration)
        let machine = try registry.machine(configuration.machineModule)
        let storage = try registry.storage(configuration.storageModule)
        self.init(
            RaftRecovery(
                try machine.make(context), as: configuration.id, cluster: configuration.cluster,
                storage: DaemonNode.marked(try storage.make(context), configuration),
                addresses: configuration.advertise))
        recovery.importers = registry.importers(for: machine)
        storageName = storage.name
        configuredDirectory = configuration.dataDirectory
        peers = configuration.members.map(\.id).filter { $0 != configuration.id }
        usesDiscovery = configuration.discoveryModule != nil
        addressAdvice = "set transport.advertise"
        storageOfSurvivor = { module, id, directory in
            var other = configuration
            other.id = id
            other.dataDirectory = directory
            return try (try? registry.storage(module))?.make(ModuleContext(configuration: other))
        }
        checkWithTransport = { address in
            // A module checks the addresses in its settings, so it gets this one as that of the only member.
            var proposed = configuration
            proposed.members = ["1=\(address)"].compactMap(ConfiguredMember.init)
            let transport = try registry.transport(configuration.transportModule)
            do {
                try transport.check(ModuleContext(configuration: proposed))
                _ = try transport.make(ModuleContext(configuration: proposed))
            } catch let problem as SettingsProblem {
                guard problem.key == "members" else { throw configuration.settings.error(problem) }
                throw DaemonError(.usage, "--address: \(problem.message)")
            }
        }
    }
}

/// The options with which the recovery commands of a daemon find their node.
struct ConfiguredNode<Program: Daemon>: NodeArguments {
    static var program: String { Program.name }

    @OptionGroup var options: SettingsOptions

    func node() throws -> StoppedNode {
        let registry = try RootCommand<Program>.registry()
        return try StoppedNode(options.sources.load(registry), registry)
    }

    func machineType() throws -> any StateMachine.Type {
        let registry = try RootCommand<Program>.registry()
        return try registry.machine(options.sources.load(registry).machineModule).type
    }
}

extension SettingsError: UsageError {}
