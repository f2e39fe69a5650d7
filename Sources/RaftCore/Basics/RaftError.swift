public import RaftMembership

/// An error from a call on a node or a client, with the outcome of its command.
///
/// A proposal has one of three outcomes (rule W1). *Committed*: the call returns its output. *Rejected*: it is never
/// applied, and is safe to retry. *Unknown*: it may or may not be applied. `outcome` distinguishes the last two.
public struct RaftError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of the error.
    public var code: Code
    /// The outcome of the proposal. For reads, *rejected* and *unknown* mean the same: no answer.
    public var outcome: Outcome
    /// Whether a client has given up at its deadline, because no node answered. Not part of the client protocol.
    package var isUnanswered = false
    /// Whether a client's host cannot send to the address at all, as without IPv6. Not part of the client protocol.
    package var isUnroutable = false
    /// One line that says what happened and what to do.
    public var message: String
    /// The leader, if the node that rejected the call knows it.
    public var leader: LeaderHint?
    /// The encoded value of the state machine's refusal, which ``refusal(as:)`` decodes.
    package var refusalValue: [UInt8]?

    public var description: String { message }

    /// Creates an error.
    /// - Parameter outcome: Nil for the usual outcome of `code`.
    public init(_ code: Code, _ message: String, outcome: Outcome? = nil, leader: LeaderHint? = nil) {
        self.code = code
        self.outcome = outcome ?? code.outcome
        self.message = message
        self.leader = leader
    }

    /// The outcome of a failed proposal.
    public enum Outcome: Hashable, Sendable {
        /// The command is guaranteed never to be applied.
        case rejected
        /// The command may or may not be applied, now or later.
        case unknown
        /// The state machine refused the command; or it applied it, if the code is `outputLost`.
        case committed
    }

    /// The kind of an error.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        /// The number in the client protocol. Codes from 128 on are created by clients.
        package let rawValue: UInt8

        package init(rawValue: UInt8) { self.rawValue = rawValue }

        private init(_ name: Name) { rawValue = name.rawValue }

        public var description: String { Name(rawValue: rawValue).map { "\($0)" } ?? "code \(rawValue)" }

        /// The outcome of a proposal that failed with this code, unless the error says otherwise.
        fileprivate var outcome: Outcome {
            switch self {
            case .unknown, .failed, .amnesiac: .unknown
            case .refused, .outputLost: .committed
            default: .rejected
            }
        }

        // MARK: Retry later, or on another node

        /// Another node leads, or none does; `leader` names it if it is known.
        public static let notLeader = Code(.notLeader)
        /// A queue is full. Retry with backoff.
        public static let overloaded = Code(.overloaded)
        /// The leader's disk is full, or those of too many other members. Proposals are accepted again once space is
        /// freed (rule D4).
        public static let diskFull = Code(.diskFull)
        /// The state machine of the node has halted: it applies no commands and answers no reads (rule C11). `leader`
        /// names the leader if that is another node.
        public static let halted = Code(.halted)
        /// The leader, which `leader` names, takes no commands from this node, because it cannot connect to it or hear
        /// it (rule W9). Retry on another node.
        public static let unlinked = Code(.unlinked)
        /// The proposal was meant for another term (see `RaftNode.propose(_:ifTermIs:)`).
        public static let termChanged = Code(.termChanged)
        /// The leader did not confirm a follower's read in time, the follower is too far behind, or the node's state
        /// is corrupt or cannot be read. Retry on another node.
        public static let unconfirmed = Code(.unconfirmed)
        /// The state of the node is older than the read allows, or the node has never caught up. Retry on another node.
        public static let tooStale = Code(.tooStale)
        /// The client session is closed or has expired, or the client has already acknowledged the result. This attempt
        /// executed nothing (rule W4). An earlier attempt at the same command may have been applied.
        public static let sessionExpired = Code(.sessionExpired)
        /// The call timed out.
        public static let timedOut = Code(.timedOut)
        /// The calling task was cancelled. The outcome is *unknown* if its command was already submitted (rule W13).
        public static let cancelled = Code(.cancelled)

        // MARK: The outcome is not known

        /// Leadership or the node was lost after the proposal was appended, or this node has not applied a forwarded
        /// command in time.
        public static let unknown = Code(.unknown)

        // MARK: The command was applied

        /// The command was applied, but its output could not be encoded, decoded, retained or sent. Do not retry it.
        public static let outputLost = Code(.outputLost)

        // MARK: The call itself is wrong

        /// The state machine refused the command or the query, or could not decode it. Nothing changed.
        /// ``RaftError/refusal(as:)`` returns the value of the refusal.
        public static let refused = Code(.refused)
        /// The command, the query or the answer exceeds a limit, such as `RaftOptions.maximumCommandBytes`.
        public static let tooLarge = Code(.tooLarge)
        /// The idempotency key belongs to another command, which was applied. This one is not (rule W12).
        public static let idempotencyKeyReused = Code(.idempotencyKeyReused)
        /// An option has an invalid value.
        public static let configuration = Code(.configuration)
        /// The node does not support this kind of request, or a member does not support this command, because its
        /// release is older.
        public static let notSupported = Code(.notSupported)

        // MARK: The state of the node

        /// The node belongs to no cluster yet.
        public static let notFormed = Code(.notFormed)
        /// The node was removed from its cluster. Retry on a current member.
        public static let removed = Code(.removed)
        /// The node is shutting down or was shut down.
        public static let stopped = Code(.stopped)
        /// The node stopped itself: its storage failed, or a peer violated the protocol.
        public static let failed = Code(.failed)
        /// The node stopped itself because it lost data: it may have voted for or acknowledged something that it no
        /// longer has (rule M10).
        public static let amnesiac = Code(.amnesiac)

        // MARK: Administration

        /// The cluster cannot be formed from these members (rule M9).
        public static let formation = Code(.formation)
        /// The membership cannot be changed in that way, or not at this time. Nothing was appended.
        public static let changeRejected = Code(.changeRejected)
        /// The leadership transfer failed.
        public static let transferFailed = Code(.transferFailed)
        /// No snapshot was taken, or it no longer exists. The node continues to work.
        public static let snapshotFailed = Code(.snapshotFailed)

        // MARK: Clients

        /// No endpoint is reachable, or none of the reachable ones is the leader.
        public static let unreachable = Code(.unreachable)
        /// The connection was closed before the response arrived.
        public static let connectionLost = Code(.connectionLost)
        /// The other side does not speak the client protocol, or violated it.
        public static let protocolBroken = Code(.protocolBroken)
        /// The client was closed.
        public static let closed = Code(.closed)
        /// The cluster runs a different state machine from the one in the client's options. Nothing was sent.
        public static let wrongMachine = Code(.wrongMachine)
        /// The endpoints belong to a cluster whose name is not the one that the client expects. Nothing was sent to it.
        public static let wrongCluster = Code(.wrongCluster)
        /// A stream cannot resume, because its cluster was restored, recovered or formed again. Open a new stream.
        public static let clusterReplaced = Code(.clusterReplaced)

        private enum Name: UInt8 {
            case notLeader = 1, overloaded, tooLarge, notFormed, unknown, refused, stopped, failed, formation,
                configuration
            case notSupported, changeRejected, transferFailed, removed, snapshotFailed, unconfirmed, tooStale,
                termChanged
            case amnesiac, sessionExpired, diskFull, halted, idempotencyKeyReused, outputLost, unlinked
            case unreachable = 128, connectionLost, timedOut, cancelled, protocolBroken, closed, wrongMachine
            case wrongCluster, clusterReplaced
        }
    }
}

extension RaftError {
    /// Creates the error for a state that is too old.
    /// - Parameter age: The age of the node's state in nanoseconds; nil if no leader has confirmed it yet.
    static func tooStale(age: UInt64?) -> RaftError {
        let state = age.map {
            "the state of this node was current \($0 / 1_000_000) ms ago, which is longer than allowed"
        }
        return RaftError(
            .tooStale,
            "\(state ?? "the age of this node's state is unknown, because no leader has confirmed it yet"): retry, "
                + "or ask another node"
        )
    }
}

/// The id and the client addresses of a leader.
public struct LeaderHint: Hashable, Codable, Sendable {
    /// The id of the leader.
    public var id: NodeID
    /// The addresses for clients; empty if the leader has none.
    public var clientAddresses: [String]

    public init(id: NodeID, clientAddresses: [String] = []) {
        self.id = id
        self.clientAddresses = clientAddresses
    }
}

extension RaftError {
    /// The error for the commands of a batch that are not sent, because an earlier one has failed with this error.
    package var forRestOfBatch: RaftError {
        RaftError(
            outcome == .rejected ? code : .cancelled,
            "the command was not sent, because an earlier one of its batch failed: \(message)", outcome: .rejected,
            leader: leader)
    }

    /// Whether the call had no effect, and the error only says that the leader, which it names, must be asked.
    package var isRedirect: Bool {
        outcome == .rejected && leader != nil && [.notLeader, .halted, .unlinked, .unconfirmed].contains(code)
    }

    /// The reason why a span has failed. Texts of the state machine are left out, because they may quote data of users.
    package var reasonForSpan: String {
        switch code {
        case .refused: "the request was refused"
        case .outputLost: "the output was lost"
        default: message
        }
    }
}
