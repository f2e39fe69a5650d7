import RaftCore
package import RaftMembership

/// The way in which a node runs, so that advice names commands that exist there.
package struct Deployment: Hashable, Codable, Sendable {
    /// The process manager that starts and stops the node.
    package enum Manager: String, Codable, Sendable {
        case systemd, systemdUser, kubernetes
        /// An operator's shell, or a manager that this release does not know.
        case terminal
        /// The program that embeds the node.
        case embedded

        package init(from decoder: any Decoder) throws { self = Self(rawValue: try String(from: decoder)) ?? .terminal }
    }

    package var node: NodeID
    package var manager: Manager
    /// The name of its unit or pod.
    package var name: String?
    /// The namespace of its pod.
    package var namespace: String?
    /// The name of the daemon.
    package var program: String?
    /// The version of the daemon.
    package var release: String?
    /// The URL of its page for operators.
    package var page: String?

    package init(of node: NodeID, _ manager: Manager, name: String? = nil) {
        self.node = node
        self.manager = manager
        self.name = name
    }

    /// Returns the likely deployment of another member: `raftd@3` for node 3, if this is node 1 in `raftd@1`.
    func assumed(for other: NodeID) -> Self {
        var assumed = Self(of: other, manager)
        assumed.namespace = namespace
        assumed.program = program
        assumed.name = nameWithoutID.map { "\($0)\(other)" }
        return assumed
    }

    private var nameWithoutID: Substring? {
        guard let name = Self.shellSafe(name), name.hasSuffix("@\(node)") || name.hasSuffix("-\(node)") else {
            return nil
        }
        return name.dropLast("\(node)".count)
    }

    // MARK: Commands. Each is nil if the manager has none for the purpose.

    /// The advice for a node that may be down.
    var start: (advice: String, command: String?) {
        switch manager {
        case .systemd, .systemdUser: ("start the node on its host", systemd("systemctl", "start"))
        case .kubernetes: ("see why its pod does not run", kubectl("describe pod \(pod)"))
        case .terminal: ("start the node on its host", "\(daemon) run --config FILE_OF_NODE_\(node)")
        case .embedded: ("start the program that contains the node", nil)
        }
    }

    var restart: String? { systemd("systemctl", "restart") ?? kubectl("delete pod \(pod)") }

    var disable: String? { systemd("systemctl", "disable --now") }

    var log: String? { systemd("journalctl", "--pager-end --unit") ?? kubectl("logs \(pod)") }

    var kernelLog: String { isSystemd ? "journalctl --dmesg --pager-end" : "dmesg" }

    var freeSpace: String { kubectl("exec \(pod) -- df -h") ?? "df -h" }

    /// The name of the daemon for a command line.
    var daemon: String { Self.shellSafe(program) ?? "raftd" }

    private var isSystemd: Bool { manager == .systemd || manager == .systemdUser }
    private var pod: String { Self.shellSafe(name) ?? "POD_OF_NODE_\(node)" }

    private func systemd(_ tool: String, _ arguments: String) -> String? {
        guard isSystemd else { return nil }
        let unit = Self.shellSafe(name) ?? "UNIT_OF_NODE_\(node)"
        return "\(tool)\(manager == .systemdUser ? " --user" : "") \(arguments) \(unit)"
    }

    private func kubectl(_ arguments: String) -> String? {
        guard manager == .kubernetes else { return nil }
        return "kubectl \(Self.shellSafe(namespace).map { "--namespace \($0) " } ?? "")\(arguments)"
    }

    /// Returns a name only if it needs no quoting in a shell, and not an option, because people paste commands.
    private static func shellSafe(_ name: String?) -> String? {
        guard let name, (1...128).contains(name.utf8.count), name.first != "-" else { return nil }
        return name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.@".contains($0)) } ? name : nil
    }
}

extension ClusterView {
    /// Returns how a member runs, or last ran. One that has never reported is assumed to run like this node.
    package func deployment(of node: NodeID) -> Deployment {
        let known =
            if let report = ([own] + others).first(where: { $0.status.node == node }) {
                report.deployment
            } else {
                offline?.first { $0.node == node } ?? own.deployment?.assumed(for: node)
            }
        return known ?? Deployment(of: node, .embedded)
    }
}
