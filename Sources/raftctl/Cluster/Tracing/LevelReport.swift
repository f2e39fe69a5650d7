import RaftClient
import RaftMembership
import RaftTracing

/// The trace levels of nodes, by module.
struct LevelReport {
    var nodes: [(node: NodeID, levels: TraceLevels)]

    func show(_ format: OutputFormat) throws(Failure) {
        switch format {
        case .text: try StandardOutput.write(text)
        case .json:
            let objects = nodes.map { node, levels -> JSON in
                let modules = Dictionary(levels.modules.map { (Self.name($0), $0.level.name) }) { $1 }
                return ["node": node.rawValue, "compiledIn": levels.compiledIn?.name ?? "none", "modules": modules]
            }
            try StandardOutput.write(try JSON.text(objects) + "\n")
        }
    }

    private var text: String {
        var table = TextTable("NODE", "MODULE", "LEVEL")
        for (node, levels) in nodes {
            for module in levels.modules { table.add(["\(node)", Self.name(module), module.level.name]) }
        }
        var text = table.text
        for (node, levels) in nodes where levels.compiledIn != .trace {
            let what = levels.compiledIn.map { "no events below \($0.name)" } ?? "no events"
            text += "node \(node) was compiled with \(what)\n"
        }
        return text
    }

    /// Records without a module belong to the node's program.
    private static func name(_ module: TraceLevels.Module) -> String { module.name.isEmpty ? "node" : module.name }
}
