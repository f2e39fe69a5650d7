import RaftCore
package import RaftMembership
import RaftTracing

/// The options of a node with discovery.
package struct DiscoveryOptions: Sendable {
    /// The nonce of this process, by which the node recognises itself.
    let run: UInt64
    /// The address that the node's settings name for it; nil to discover it.
    package var advertised: String?
    /// An address on which it listens, for the case that it does not find itself.
    package var listening: String?
    /// The options of the autopilot; nil if it is off.
    package var autopilot: AutopilotOptions?

    package init(run: UInt64) { self.run = run }
}

/// Runs a node's rounds of discovery: finds its peers and its own address, and decides which cluster it may join (rule
/// N7).
struct DiscoveryLoop {
    private enum State {
        case stopped
        case pausing(until: Duration)
        case probing
        /// The deadline is nil once it has passed, and the bootstrap was cancelled.
        case completingRestore(deadline: Duration?)
    }

    /// The interval between two rounds on a member that has a leader, and on any other node.
    private static let interval = (member: Duration.seconds(2), other: Duration.milliseconds(500))
    /// The time for which the answers of connected nodes are cached, which avoids TLS handshakes on the driver's
    /// thread.
    private static let answerLifetime = Duration.seconds(30)
    /// The restore keeps waiting for survivors after this timeout, and the status says so.
    private static let restoreTimeout = Duration.seconds(5)

    private let options: DiscoveryOptions
    private let tracer: RaftTracer
    private var state = State.stopped
    private var latest: DiscoveryFindings?
    /// The report on the last round; nil before the first.
    private(set) var report: DiscoveryReport?
    /// The member addresses that were last set on the node.
    private var addresses: [NodeID: [String]] = [:]
    private var reuseDeadline = Duration.zero

    init(_ options: DiscoveryOptions, tracer: RaftTracer) {
        self.options = options
        self.tracer = tracer
    }

    /// The nodes of the last round that belong to this cluster, or are ready to join it.
    var candidates: [DiscoveredNode] { latest?.result.candidates ?? [] }

    var deadline: Duration? {
        switch state {
        case .pausing(let end): end
        case .completingRestore(let deadline): deadline
        case .stopped, .probing: nil
        }
    }

    mutating func setRunning(_ isRunning: Bool, _ effects: inout [Supervisor.Effect], at now: Duration) {
        if case .completingRestore = state {
            effects.append(.node(.cancel(.discovery)))
        }
        state = isRunning ? .pausing(until: now) : .stopped
    }

    mutating func advance(_ effects: inout [Supervisor.Effect], at now: Duration) {
        guard let deadline, now >= deadline else { return }
        if case .completingRestore = state {
            state = .completingRestore(deadline: nil)
            effects.append(.node(.cancel(.discovery)))
            return
        }
        state = .probing
        if let latest, now < reuseDeadline {
            effects.append(.discover(reusing: latest.reusableAnswers, for: .discovery))
        } else {
            reuseDeadline = now + Self.answerLifetime
            effects.append(.discover(reusing: [:], for: .discovery))
        }
    }

    func findings(of round: DiscoveryRound, status: RaftStatus) -> DiscoveryFindings {
        DiscoveryFindings(
            round, status: status, run: options.run, advertised: options.advertised, listening: options.listening,
            minimumVoters: options.autopilot?.voters.lowerBound)
    }

    /// Acts on a round that this loop has requested.
    mutating func adopt(_ findings: DiscoveryFindings, _ effects: inout [Supervisor.Effect], at now: Duration) {
        guard case .probing = state else { return }
        // The joinable cluster is set first, because the answer to a probe invites the leader to add this node.
        effects.append(.node(.setJoinableCluster(findings.result.joinableCluster)))
        effects.append(.publishFindings(findings))
        let current = findings.addresses(after: addresses)
        if current != addresses {
            addresses = current
            effects.append(.node(.setMemberAddresses(current)))
        }
        logChanges(from: latest, to: findings)
        latest = findings
        report = findings.report
        guard findings.mayCompleteRestore, let address = findings.ownAddress else { return scheduleNextRound(at: now) }
        state = .completingRestore(deadline: now + Self.restoreTimeout)
        effects.append(.node(.submit(.bootstrap(address: address), for: .discovery)))
    }

    mutating func completeBootstrap(at now: Duration) {
        guard case .completingRestore = state else { return }
        scheduleNextRound(at: now)
    }

    private mutating func scheduleNextRound(at now: Duration) {
        let isSettled = latest?.isMember == true && latest?.status.leader != nil
        state = .pausing(until: now + (isSettled ? Self.interval.member : Self.interval.other))
    }

    private func logChanges(from previous: DiscoveryFindings?, to current: DiscoveryFindings) {
        func list(_ findings: DiscoveryFindings?) -> [String] {
            findings?.result.others.map { "node \($0.member.id) at \($0.address)" } ?? []
        }
        let nodes = list(current)
        if nodes != list(previous) {
            let text = nodes.isEmpty ? "no other node" : nodes.joined(separator: ", ")
            tracer.info(.discoveryChanged, "discovery finds \(text)", fields: [.count(nodes.count)])
        }
        // Problems with the same advice are deduplicated, so that a flapping address does not flood the log.
        guard let problem = current.report.problem, problem.advice != previous?.report.problem?.advice else { return }
        tracer.notice(.discoveryWaiting, "\(problem.message); \(problem.advice)", fields: [.reason(problem.message)])
    }
}
