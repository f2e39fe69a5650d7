import RaftClient
import RaftCore
import RaftMembership
import RaftPlatform

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

extension Deployment {
    /// Finds out how this process runs.
    init(_ configuration: NodeSettings, _ registry: ModuleRegistry, hasCertificates: Bool) {
        if registry.isEmbedded {
            // Advice must not name the commands of a daemon.
            self.init(of: configuration.id, .embedded)
        } else {
            self.init(
                of: configuration.id, variables: ProcessInfo.processInfo.environment, process: getpid(),
                cgroups: (try? String(contentsOfFile: "/proc/self/cgroup", encoding: .utf8)) ?? "")
            program = registry.daemon
            release = registry.version
        }
        page = AdvertisedAddresses.page(
            listening: configuration.metricsListen, members: configuration.advertise,
            hasTLS: hasCertificates && !configuration.metricsAllowInsecureTCP)
    }

    /// Finds the manager of a process, and its unit or pod.
    /// - Parameter cgroups: The text of `/proc/self/cgroup`.
    init(of node: NodeID, variables: [String: String], process: Int32, cgroups: String) {
        // A terminal may be part of a service too, and passes that service's variables on.
        if variables["SYSTEMD_EXEC_PID"] == "\(process)" || variables["NOTIFY_SOCKET"]?.isEmpty == false {
            let paths = cgroups.split(separator: "\n").filter { $0.hasSuffix(".service") }
            // With cgroup v1, some hierarchies end at the user's manager.
            let path = paths.max { $0.count < $1.count }?.split(separator: "/") ?? []
            self.init(of: node, path.contains { $0.hasPrefix("user@") } ? .systemdUser : .systemd)
            name = path.last.map { String($0.dropLast(".service".count)) }
        } else if variables["KUBERNETES_SERVICE_HOST"]?.isEmpty == false {
            // Only the pod of a StatefulSet, whose name ends with a number, returns with its data when it is deleted.
            let pod = variables["POD"] ?? variables["HOSTNAME"] ?? ""
            let isStateful = pod.split(separator: "-").last?.allSatisfy(\.isNumber) == true
            self.init(of: node, .kubernetes, name: isStateful ? pod : nil)
            namespace = variables["NAMESPACE"]
        } else {
            self.init(of: node, .terminal)
        }
    }
}
