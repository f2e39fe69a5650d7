import ArgumentParser

/// `plugins`
struct PluginsCommand: DaemonCommand {
    static let configuration = CommandConfiguration(
        commandName: "plugins",
        abstract: "Lists the modules that the settings can select.")

    @Flag(help: "Print the keys of all settings and their accepted values instead, as a table in Markdown.")
    var keys = false

    @Flag(help: "Print the metrics that a node publishes instead, as a table in Markdown.")
    var metrics = false

    func run(in registry: ModuleRegistry) throws {
        if metrics {
            try printText(DaemonNode.metricsTable)
            return
        }
        if keys {
            try printText(registry.table.markdown)
            return
        }
        for kind in RaftModule.Kind.allCases {
            for module in registry.modules where module.kind == kind {
                let padding = String(repeating: " ", count: 15 - kind.description.count)
                let note = module.missingTrait.map { " (not in this build: needs the trait \($0))" } ?? ""
                try printText("\(kind)\(padding)\(module.name)\(note)\n")
            }
        }
    }
}
