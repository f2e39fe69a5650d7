package import RaftMembership

/// The one decision whether an entry may enter the log, as a pure function of the entry and the node's conditions.
///
/// Local, forwarded and lock-holding commands all pass ``decide(_:_:)``. The reason in a leader's heartbeats and the
/// pause of the log's time are derived from it, so a new reason for a rejection is added here alone.
package enum Admission {
    /// The way by which an entry reaches the log.
    enum Route {
        /// A call on this node.
        case local
        /// A command that a member has forwarded. That member has checked its traits, and reserved its disk space.
        case member
        /// The command of the write lock's holder (rule P11).
        case lockHolder
        /// A heavy command to which this leader has given the larger budget (rule C21).
        case enlarged
        /// An entry of the framework that no caller waits for. It changes nothing that a lock holder has read.
        case framework
        /// An entry of a new leader that must precede all its commands. Like the no-op, it is exempt from all limits.
        case termStart
        /// The pulse of an idle leader (rule H5).
        case pulse
    }

    /// The facts about one entry.
    struct Request {
        var route: Route
        /// The size of the encoded entry in bytes.
        var size = 0
        /// The traits of a command. `Proposal.isPlain` must name each one on which a verdict depends.
        var traits = CommandTraits()
        /// Whether the entry is for the state machine, and not only for the framework.
        var isCommand = true
        /// Whether the entry only asks the members for digests of their states (rules C16, C19).
        var isComparison = false
        /// Whether a local call may go to another leader (rule W6).
        var isForwardable = false
        /// The only term in which the entry may be appended; nil for any term.
        var requiredTerm: Term?
        /// The disk space that applying the command may take, in bytes; zero if it needs no reservation.
        var diskBytes = 0
    }

    /// The facts about a node at one moment. It holds no references, because each write makes one.
    struct Conditions {
        enum Role { case leader, transferring, follower, notFormed, removed, stopped }

        var role: Role
        var term: Term
        /// Whether forwardable calls go through this node's forwarding session (rule W9).
        var forwardsCommands = false
        var isHalted = false
        /// The latest version of the state machine that a command may need, if it is appended here (rule C9).
        var version = Int.max
        /// The latest version that it may need if it is forwarded, perhaps to a leader with a shorter log.
        var lastingVersion = Int.max
        /// Whether this leader's disk is full, or those of so many voters that nothing can be committed (rule D4).
        var isLogFull = false
        var isQuorumLowOnSpace = false
        /// Whether this leader is halted or full, and a voter that is neither is about to take over.
        var awaitsSuccessor = false
        /// The reason why this follower's leader would append none of its commands (rule W9).
        var leadersObstacle: ForwardingObstacle?
        /// Whether commands must wait for the write lock's holder, or behind others that did (rule P11).
        var holdsCommands = false
        var isSwitchingLibrary = false
        /// The voter with the least disk space for the command of the write lock's holder (rule C21).
        var tightestVoter: (node: NodeID, bytes: Int)?

        // The capacity that is left.

        /// The number of further local calls that may wait.
        var freeCalls = Int.max
        /// The bytes of entries that are appended and not committed (rule P8).
        var uncommitted = Quota()
        /// The disk space that this node has reserved for the commands in flight on the route (rule D15).
        var reserved = Quota()

        /// Deducts one entry from the capacity.
        mutating func deduct(size: Int, diskBytes: Int) {
            freeCalls -= 1
            uncommitted.used += size
            reserved.used += diskBytes
        }
    }

    /// A limit in bytes that always admits one entry, so that no entry is too large for ever.
    struct Quota {
        var used = 0
        var limit = Int.max

        func fits(_ bytes: Int) -> Bool { used == 0 || bytes <= limit - used }
    }

    enum Verdict: Equatable {
        case append
        /// Wait for the release of the write lock, and decide again.
        case hold
        /// Leave the command to the forwarding session of its node, which sends it to the current or the next leader.
        case forward
        case reject(Reason)
    }

    /// The reason for a rejection. `AdmissionControl` turns it into the caller's error.
    package enum Reason: Hashable, Sendable {
        case stopped, removed, notFormed, notLeader, transferring, halted
        case needsWriteLock
        case termChanged(from: Term)
        case versionNotInUse(Int)
        case logFull, quorumLowOnSpace, spaceReserved
        case exceedsSpace(of: NodeID, needed: Int, available: Int)
        case leaderRejects(ForwardingObstacle)
        case overloaded
    }

    /// Returns the verdict on one entry. Lasting reasons come first, so that a caller does not retry in vain.
    @inline(__always)
    static func decide(_ request: Request, _ conditions: Conditions) -> Verdict {
        let traits = request.traits
        let isForwarded = request.isForwardable && conditions.forwardsCommands
        // A member retransmits to the next leader by itself, so a node that will not lead need not answer it (W6).
        if request.route == .member, conditions.role != .leader || conditions.awaitsSuccessor { return .forward }
        if conditions.role == .stopped { return .reject(.stopped) }
        if request.route == .termStart { return .append }

        // The entry itself.
        if traits.needsWriteLock, request.route != .lockHolder, request.route != .enlarged {
            return .reject(.needsWriteLock)
        }
        if let term = request.requiredTerm, term != conditions.term { return .reject(.termChanged(from: term)) }
        // A committed command that a member does not know would halt that member (C9).
        if traits.version > (isForwarded ? conditions.lastingVersion : conditions.version) {
            return .reject(.versionNotInUse(traits.version))
        }

        // The node that would append it.
        if isForwarded {
            if let obstacle = conditions.leadersObstacle { return .reject(.leaderRejects(obstacle)) }
        } else if let reason = obstacleToAppending(conditions) {
            return .reject(reason)
        }

        // Equal states fill equal disks at the same entry, so growth must stop while deletions still fit (D15).
        if conditions.isQuorumLowOnSpace, request.isCommand, request.route != .member, !traits.freesSpace {
            return .reject(.quorumLowOnSpace)
        }

        // The capacity for it.
        switch request.route {
        case .local:
            // A comparison changes nothing that a lock holder has read, and waiting would make the lock expire (P11).
            if conditions.holdsCommands, !request.isComparison { return .hold }
            if request.diskBytes > 0, !conditions.reserved.fits(request.diskBytes) { return .reject(.spaceReserved) }
            if conditions.freeCalls <= 0 { return .reject(.overloaded) }
            if isForwarded { return .forward }
        case .member:
            if conditions.holdsCommands { return .hold }
            if request.diskBytes > 0, !conditions.reserved.fits(request.diskBytes) { return .reject(.spaceReserved) }
        case .lockHolder:
            // A command that fills a voter's disk would halt that voter (C21).
            if let (node, bytes) = conditions.tightestVoter, request.diskBytes > bytes {
                return .reject(.exceedsSpace(of: node, needed: request.diskBytes, available: bytes))
            }
        case .enlarged:
            // It can take the write lock instead, so it is never admitted beyond the quota, and leaves half to others.
            let quota = conditions.reserved
            guard request.diskBytes <= quota.limit / 2 - quota.used else { return .reject(.spaceReserved) }
        case .pulse:
            // The space that is left is for the commands that free more (H5).
            guard !conditions.isQuorumLowOnSpace else { return .reject(.quorumLowOnSpace) }
        case .framework, .termStart: break
        }
        // Without a quorum nothing is committed, and the leader would run out of memory (P8).
        return conditions.uncommitted.fits(request.size) ? .append : .reject(.overloaded)
    }

    /// Returns the reason why a node appends no entry at all; nil if there is none.
    @inline(__always)
    private static func obstacleToAppending(_ conditions: Conditions) -> Reason? {
        switch conditions.role {
        case .leader: conditions.isHalted ? .halted : conditions.isLogFull ? .logFull : nil
        case .follower: conditions.isHalted ? .halted : .notLeader
        case .transferring: .transferring
        case .notFormed: .notFormed
        case .removed: .removed
        case .stopped: .stopped
        }
    }

    /// Decides on one of several entries, and deducts it from the capacity that is left for the later ones.
    @inline(__always)
    static func admit(_ request: Request, _ conditions: inout Conditions) -> Verdict {
        let verdict = decide(request, conditions)
        switch verdict {
        case .append: conditions.deduct(size: request.size, diskBytes: request.diskBytes)
        case .forward: conditions.deduct(size: 0, diskBytes: request.diskBytes)
        // Smaller commands must not overtake a large one, or it might never fit.
        case .reject(.overloaded): conditions.freeCalls = 0
        case .reject, .hold: break
        }
        return verdict
    }

    /// Returns whether a pulse may be appended now (rule H5).
    static func admitsPulse(_ conditions: Conditions) -> Bool {
        decide(Request(route: .pulse, size: EntryHeader.size, isCommand: false), conditions) == .append
    }

    /// Returns whether a leader accepts an ordinary small command. Backpressure and a transfer of leadership pass by
    /// themselves, so they do not count (rule H2).
    static func admitsWrites(_ conditions: Conditions) -> Bool {
        var conditions = conditions
        conditions.uncommitted = Quota()
        conditions.freeCalls = .max
        if conditions.role == .transferring {
            conditions.role = .leader
        }
        return decide(Request(route: .local), conditions) == .append && !conditions.isSwitchingLibrary
    }

    /// Returns what a leader's engine must know of its verdicts on the smallest commands.
    /// - Parameter renewsWhileLow: Whether the state machine accepts renewals of leases while voters are low on space.
    static func notice(_ conditions: Conditions, isOwnDiskFull: Bool, renewsWhileLow: Bool) -> AdmissionNotice {
        var conditions = conditions
        conditions.uncommitted = Quota()
        var command = Request(route: .local)
        // Members learn other reasons from the answer to their commands.
        let obstacle: ForwardingObstacle? =
            switch decide(command, conditions) {
            case .reject(let reason) where reason == .transferring || conditions.awaitsSuccessor: .transferring
            case .reject(.halted): .halted
            case .reject(.logFull): isOwnDiskFull ? .diskFull : .quorumFull
            case .reject(.quorumLowOnSpace): .quorumLowOnSpace
            case .hold: .writeLocked
            default: nil
            }
        // No lease may expire while its holder cannot renew it (K3). During a switch of the library, commands are
        // appended, so that retries find their first results, but new ones are refused when they are applied (C17).
        command.traits.freesSpace = renewsWhileLow
        let acceptsRenewals = decide(command, conditions) == .append && !conditions.isSwitchingLibrary
        return AdmissionNotice(obstacle: obstacle, pausesTime: !acceptsRenewals)
    }
}
