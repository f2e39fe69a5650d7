import RaftFiles
import RaftPlatform

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// The sources of a node's settings: a YAML file, environment variables and overrides, in ascending priority.
///
/// ```swift
/// let settings = RaftSettings.environment(prefix: "DESK_RAFT")  // DESK_RAFT_NODE_ID=1 sets node.id
/// ```
///
/// The keys, their defaults and their validation are those of `raftd`. The file is read when the node starts, and
/// again at each reload. See <doc:RunningANode#Settings>.
public struct RaftSettings: Sendable {
    /// The path of the YAML file; nil for none. Relative paths in all settings start in its folder.
    ///
    /// With an ``environmentPrefix`` such as `DESK_RAFT`, the variable `DESK_RAFT_CONFIG` replaces this path.
    public var file: String?
    /// The prefix of the environment variables, such as `DESK_RAFT`; nil to read none.
    ///
    /// An unknown variable with this prefix is an error, so the program's own variables need another prefix.
    public var environmentPrefix: String?
    /// Values by key, such as `["raft.heartbeat": "20ms"]`. Commas separate the elements of a list.
    public var overrides: [String: String]
    /// Whether the node notifies systemd and accepts its sockets, if systemd has started the process.
    ///
    /// Turn it off if the program notifies systemd itself, and for all but one node of a process.
    public var usesSystemd = true
    /// The option `--config`, which has priority over the variable.
    var fileOption: String?
    /// The options `--set KEY=VALUE`, which have the highest priority.
    var setOptions: [String] = []
    /// The environment of the process.
    var variables = ProcessInfo.processInfo.environment

    /// The greatest size of the file in bytes. A larger one does not contain settings.
    private static let largestFile = 1 << 20

    /// Creates settings from any combination of sources. It reads no file.
    public init(file: String? = nil, environmentPrefix: String? = nil, overrides: [String: String] = [:]) {
        self.file = file
        self.environmentPrefix = environmentPrefix
        self.overrides = overrides
    }

    /// Returns the settings in the variables that begin with `prefix`, and in the file that `PREFIX_CONFIG` names.
    public static func environment(prefix: String) -> RaftSettings { RaftSettings(environmentPrefix: prefix) }

    /// Returns the settings in a YAML file.
    public static func file(_ path: String) -> RaftSettings { RaftSettings(file: path) }

    /// The beginning of the names of the variables, with its underscore.
    var variablePrefix: String? { environmentPrefix.map { $0.hasSuffix("_") ? $0 : $0 + "_" } }

    /// Reads and validates the settings.
    /// - Throws: `SettingsError`.
    func load(_ registry: ModuleRegistry) throws -> NodeSettings {
        var variables = variables
        let fileVariable = variablePrefix.flatMap { variables.removeValue(forKey: $0 + "CONFIG") }.map(
            ValueText.trimmed)
        let path = fileOption ?? fileVariable ?? file
        // A daemon always reads the variables that begin with its name.
        let readsVariables = variablePrefix != nil || !registry.isEmbedded
        do {
            return try NodeSettings(
                yaml: try path.map(Self.read), path: path ?? "", settings: setOptions,
                overrides: overrides.map { "\($0)=\($1)" }.sorted(), environment: readsVariables ? variables : [:],
                registry: registry)
        } catch let error as SettingsError where error.key == "node.id" && error.origin == nil {
            // This is the first required key, so a daemon without a file probably has no settings at all.
            guard path == nil, !registry.isEmbedded else { throw error }
            let variable = registry.table.variablePrefix + "NODE_ID"
            throw SettingsError(
                key: error.key,
                "is not given: use --config FILE, or variables such as \(variable); for development, use run --dev")
        }
    }

    private static func read(_ path: String) throws -> String {
        do {
            // Pipes work too, so that settings can be generated: --config /dev/stdin.
            return try TextFile(path: path, maximumBytes: largestFile).text
        } catch {
            throw SettingsError(error.description)
        }
    }
}
