import RaftCore
import RaftNetwork
import RaftTracing
import Synchronization

extension DaemonNode {
    /// The result of reading the configuration again.
    package struct Reload: Hashable, Sendable, CustomStringConvertible {
        /// The keys whose new values are in effect now.
        package var adopted: [String] = []
        /// The keys whose new values take effect after a restart.
        package var deferred: [String] = []
        /// The mistake in the configuration, because of which nothing was changed; nil if there is none.
        package var rejection: String?
        /// Everything that was not reloaded, each with its reason: settings, certificates, credentials, or spans.
        var problems: [String] = []

        /// The result in one line.
        package var description: String {
            if let rejection { return "the settings were not changed: \(rejection)" }
            var parts: [String] = []
            if !adopted.isEmpty { parts.append("in effect now: \(adopted.joined(separator: ", "))") }
            if !deferred.isEmpty { parts.append("in effect after a restart: \(deferred.joined(separator: ", "))") }
            if deferred.contains("members") {
                parts.append("members changes no cluster that exists: use raftctl member add, remove or address")
            }
            return "the settings were reloaded; "
                + (parts.isEmpty ? "nothing has changed" : parts.joined(separator: "; "))
        }
    }

    /// The keys that can change while a node runs. The addresses of members are not among them, because a cluster
    /// stores them itself: `raftctl member address` changes them.
    static let changeable = [
        "node.transferTimeout", "clients.maximumConnections", "clients.drain", "tracing.level", "tracing.modules",
        "tls.revokedKeys",
    ]

    /// Reads the configuration again, and applies the settings that can change while the node runs. If there is a
    /// mistake, nothing changes. Also loads the certificates if their files have changed, and the credentials of
    /// gateways, and reopens the file of spans. Must not be called while another call runs.
    @discardableResult
    package func reload(from load: () throws -> NodeSettings) -> Reload {
        reporter.reload()
        var outcome = Reload()
        do {
            outcome = try adopt(load())
            tracer.notice(.settingsReloaded, "\(outcome)", fields: [])
        } catch {
            outcome.rejection = "\(error)".onOneLine
            tracer.error(.settingsRejected, "\(outcome)", fields: [.reason("\(error)".onOneLine)])
        }
        // The rejected settings may revoke a key or a role, which stays valid until they are correct.
        service.supervisor.problemCollector.setSettingsProblem(
            outcome.rejection.map {
                RaftProblem("the old settings stay in use: \($0)", advice: "correct the settings, and reload")
            })
        var problems = outcome.rejection.map { ["settings not reloaded: \($0)"] } ?? []
        for each in certificates {
            do {
                guard try each.reload() else { continue }
                // The node's authorities also decide on the roles at a gateway with files of its own.
                for affected in certificates { affected.checkConnections() }
            } catch {
                problems.append("certificates not reloaded: \(error.message)")
                tracer.error(
                    .certificatesRejected, "the old certificates stay in use: \(error)",
                    fields: [.reason(error.message)]
                )
            }
        }
        for name in configuration.gateways {
            do {
                try gateways.server(named: name)?.reloadCredentials()
            } catch {
                let reason = "\(error)".onOneLine
                problems.append("credentials of gateway \(name) not reloaded: \(reason)")
                tracer.error(
                    .settingsRejected, "the reload of the credentials of gateway \(name) has failed: \(reason)",
                    fields: [.reason(reason)])
            }
        }
        do {
            try tracer.spanFile?.reopen()
        } catch {
            let reason = "\(error)".onOneLine
            problems.append("file of spans not reopened: \(reason)")
            tracer.error(.settingsRejected, "the old file of spans stays in use: \(reason)", fields: [.reason(reason)])
        }
        reporter.reloaded(problems.joined(separator: "; "))
        outcome.problems = problems
        return outcome
    }

    private func adopt(_ new: NodeSettings) throws -> Reload {
        // The next start would fail.
        try new.checkOwner()
        let revoked = Set(try new.settings.list("tls.revokedKeys").compactMap { KeyFingerprint($0) })
        var changeable = Self.changeable
        for gateway in new.listeningGateways {
            guard let server = gateways.server(named: gateway.name) else { continue }
            // The sockets change only at a restart. Until then, roles that were written for TLS or for a Unix socket
            // must not open a plaintext port that has so far demanded tokens (rule N3).
            let isPlaintext = configuration.listeningGateways.contains { $0.name == gateway.name && $0.hasPlaintextTCP }
            guard !isPlaintext || gateway.allowInsecureTCP || gateway.roles.demandsCredentials else { continue }
            server.setRoles(gateway.roles)
            changeable += GatewayRoles.keys.map { gateway.key($0.name) }
        }
        var outcome = Reload()
        let former = configuration.settings
        for key in former.table.keys {
            let value = new.settings.value(key.name)
            if changeable.contains(key.name) {
                if value != former.value(key.name) { outcome.adopted.append(key.name) }
            } else if value != initialSettings.value(key.name) {
                // Compared with the first settings, so that each reload reports the key until the node restarts.
                outcome.deferred.append(key.name)
            }
        }
        // Levels that were set with raftctl stay until the file has new ones.
        if outcome.adopted.contains(where: { $0.hasPrefix("tracing.") }) {
            tracer.setLevel(new.traceLevel)
            for each in new.traceModules { tracer.setLevel(each.level, of: each.module) }
            service.clients.keepTraceLevels()
        }
        for each in certificates { each.revoke(revoked) }
        service.transferTimeout.withLock { $0 = .nanoseconds(new.transferTimeout) }
        service.clients.change(
            maximumConnections: Self.maximumClients(new, tracer: tracer),
            drainTimeout: .nanoseconds(Int64(new.clientsDrain)))
        adopt { configuration in
            configuration.transferTimeout = new.transferTimeout
            configuration.clientsMaximumConnections = new.clientsMaximumConnections
            configuration.clientsDrain = new.clientsDrain
            configuration.traceLevel = new.traceLevel
            configuration.traceModules = new.traceModules
            configuration.settings = new.settings
        }
        return outcome
    }
}
