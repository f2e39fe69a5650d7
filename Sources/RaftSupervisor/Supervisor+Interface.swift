package import RaftCore
package import RaftMembership

// The inputs that a runner feeds the supervisor, and the effects that it carries out.
extension Supervisor {
    package enum Input: Sendable {
        /// ``Supervisor/deadline`` has passed. A spurious or late wake-up is harmless.
        case deadline
        case hostChanged(HostState)
        /// Starts or stops discovery and the autopilot.
        case setManagesMembers(Bool)

        /// A peer requests a report.
        case reportRequested(by: NodeID)
        /// A peer has replied. Its report is nil if it cannot be decoded: consensus does not need it.
        case reported(MemberReport?, by: NodeID)

        /// An operator calls. The runner chooses the id, and gets one ``Effect/answer(_:_:)`` for it.
        case called(Call, id: UInt64)
        /// The operator has cancelled or disconnected, so the call submits no further step (rule N3).
        case cancelled(id: UInt64)

        // The results of effects.
        case sampled(NodeSample)
        case leaderSampled(LeaderView?)
        case statusRead(RaftStatus, id: UInt64)
        /// The state was set aside, or cannot be.
        case stateSetAside
        /// A round of discovery has completed. The status is from after it.
        case discovered(DiscoveryRound, RaftStatus, for: Requester)
        case completed(Requester, Result<Reply, RaftError>)
    }

    package enum Effect: Sendable {
        /// Call `Raft.perform(_:post:)`.
        case node(NodeAction)

        /// Request reports from these nodes. Requests and reports may be lost.
        case requestReports([NodeID])
        case send(MemberReport, to: [NodeID])
        /// Adopt an archiver's report that another member has relayed, if it is newer.
        case mergeArchiver(ArchiverStatus)

        /// Answer readiness probes with this value, and give the statuses to ``LivenessProbe/record(_:others:)``.
        case publish(Probes, own: RaftStatus, others: [RaftStatus])
        /// Call ``LivenessProbe/sample(at:)``, and then `Raft.ping()`.
        case ping
        /// Let each gateway decide whether it is open. The view has only the reports of the last second.
        case decideGateways(ClusterView)
        /// A survey has completed. One survey in each second is periodic.
        case surveyed(ClusterView, isPeriodic: Bool)

        /// Write the state to a file for diagnosis, and then step with ``Input/stateSetAside``.
        case setStateAside(foundAt: LogIndex)
        /// Run a round of discovery. The given answers are cached, and need no probe while their nodes stay connected.
        case discover(reusing: [String: DiscoveredNode], for: Requester)
        /// Answer the probes of other nodes' discovery with these findings.
        case publishFindings(DiscoveryFindings)

        /// Complete this call with success if the entry is a committed command, and otherwise with an error.
        case requireCommand(at: LogIndex, id: UInt64)
        case answer(UInt64, Result<Reply, RaftError>)
    }

    /// An effect on the node itself, which all runners carry out with the same function.
    package enum NodeAction: Sendable {
        case sample, sampleLeader
        case readStatus(id: UInt64)

        /// Carry out a decision that ``AuditPolicy`` has made under this audit.
        case audit(AuditPolicy.Action, under: StateAudit)
        /// Record an operator's decision.
        case proposeAudit(StateAudit, replacing: StateAudit)
        case setComparisonsUrgent(Bool)
        case compareRefusals(RefusedEntries, of: NodeID, own: RaftStatus)
        case confirmRefusals(through: LogIndex)
        case allowRepair(ofStateAt: LogIndex)

        case setJoinableCluster(ClusterID?)
        case setMemberAddresses([NodeID: [String]])

        /// Submit a request, whose result is ``Input/completed(_:_:)``. Each requester has at most one.
        case submit(Request, for: Requester)
        /// Cancel a membership change or a bootstrap, as far as that is still possible. It completes in any case.
        case cancel(Requester)
    }

    /// An administrative call to the node.
    package enum Request: Sendable {
        case change(AutopilotPolicy.Change, on: LeaderView)
        case transferLeadership(to: NodeID)
        case compact
        /// Commit the entry of a comparison.
        case compare
        /// Start a cluster of this node alone, or complete its restore.
        case bootstrap(address: String)
    }

    /// The part of the supervisor that waits for a result.
    package enum Requester: Hashable, Sendable {
        case autopilot, discovery
        case call(UInt64)
    }

    /// A call of an operator.
    package enum Call: Sendable {
        /// Asks all members for their reports. Calls that arrive during one survey are coalesced into the next.
        case survey
        /// `raftctl verify --keep`, on the leader.
        case keepState(of: NodeID)
        /// `raftctl verify --clear`, on the leader.
        case clearDivergence
        /// `raftctl skip-entry`, on the leader.
        case skipEntry(LogIndex, SkipGoal, acceptsLoss: Bool)
        /// `raftctl bootstrap`, on a node with discovery.
        case bootstrap
    }

    package enum Reply: Sendable {
        case done
        /// A view from after the call.
        case view(ClusterView)
        /// The chosen node leads now, and must be asked to keep its state.
        case askNewLeader
        /// These members' state machines resume only after a restart.
        case skipped(needRestart: [NodeID])
        case formed(ClusterID)
    }
}
