extension RaftRecovery {
    /// Creates the recovery of the node with these settings.
    init(_ configuration: NodeConfiguration, _ registry: ModuleRegistry) throws {
        let context = ModuleContext(configuration: configuration)
        self.init(
            try registry.machine(configuration.machineModule).make(context), as: configuration.id,
            cluster: configuration.cluster,
            storage: DaemonNode.marked(try registry.storage(configuration.storageModule).make(context), configuration))
        advice = { "repeat this with --accept \($0)" }
    }
}

extension RecoveryRisk {
    /// Another survivor has a newer log.
    package static let older = RecoveryRisk("older")
}
