package import RaftCore
import RaftMembership
package import RaftSupervisor
import Synchronization

/// The readiness of a node, and the facts about its host and gateways that it reports. Any thread may call it.
///
/// The node's parts record their facts here, and the supervisor reads them before its steps. A probe combines them with
/// the supervisor's last result, so a shutdown or a closed gateway takes effect at once.
package final class NodeHealth: Sendable {
    /// Returns whether a gateway is open, given a view with only the reports of the last second, and the time.
    package typealias GatewayDecision = @Sendable (ClusterView, Duration) -> Bool

    private struct State {
        var host: HostState
        var probes: Probes
        /// It has the same keys as `host.gateways`.
        var gatewayDecisions: [String: GatewayDecision] = [:]
    }

    private let state: Mutex<State>
    private let clock: @Sendable () -> Duration

    init(_ options: RaftOptions, clock: @escaping @Sendable () -> Duration) {
        self.clock = clock
        var host = HostState()
        #if arch(arm64)
        host.architecture = "arm64"
        #elseif arch(x86_64)
        host.architecture = "x86-64"
        #else
        host.architecture = "other"
        #endif
        state = Mutex(State(host: host, probes: Probes(options)))
    }

    // MARK: Probes

    package var readiness: RaftProbe { readiness(asVoter: false) }

    /// - Parameter asVoter: Whether a node that does not vote fails the probe.
    package func readiness(asVoter: Bool) -> RaftProbe {
        state.withLock { $0.probes.readiness(asVoter: asVoter, on: $0.host, at: clock()) }
    }

    func publish(_ probes: Probes) { state.withLock { $0.probes = probes } }

    // MARK: The host

    /// The facts so far, without those of the disk and the archive.
    var host: HostState { state.withLock { $0.host } }

    /// The latest problems of this node's state machine, gateways, memory and host.
    var problems: [ReportedProblem] { state.withLock { $0.host.problems } }

    func publish(_ found: NodeProblems) {
        state.withLock { state in
            state.host.problems = found.problems
            state.host.gauges = found.gauges
        }
    }

    /// Makes the node unready, because it is about to stop.
    func announceShutdown() { state.withLock { $0.host.isStopping = true } }

    /// Sets the way in which the node's daemon runs. Without this call, the node counts as embedded.
    package func setDeployment(_ deployment: Deployment) { state.withLock { $0.host.deployment = deployment } }

    /// Sets the members from which the node bootstraps a cluster whenever it starts without data.
    func setFounders(_ founders: [NodeID]) { state.withLock { $0.host.founders = founders } }

    // MARK: Gateways

    /// Asks a gateway after each survey whether it is open, and tells the other members. While it is closed, the
    /// node is not ready.
    /// - Parameter decide: Called on the supervisor's thread. It must not block.
    package func addGateway(_ name: String, decide: @escaping GatewayDecision) {
        state.withLock { state in
            state.gatewayDecisions[name] = decide
            state.host.gateways[name] = true
        }
    }

    /// Records that a gateway has stopped, so that neither other members nor load balancers count on it.
    package func removeGateway(_ name: String) {
        state.withLock { state in
            state.gatewayDecisions[name] = nil
            state.host.gateways[name] = nil
            state.host.hasStoppedGateway = true
        }
    }

    /// Asks each gateway whether it is open, and returns whether one has opened or closed.
    func decideGateways(on view: ClusterView) -> Bool {
        var hasChanged = false
        for (name, decide) in state.withLock({ $0.gatewayDecisions }) {
            let isOpen = decide(view, clock())
            state.withLock { state in
                // The gateway may have stopped meanwhile.
                guard state.host.gateways[name] == !isOpen else { return }
                state.host.gateways[name] = isOpen
                hasChanged = true
            }
        }
        return hasChanged
    }
}
