import RaftCore
import RaftMembership
import Synchronization

/// A receiver that keeps everything that a transport tells it.
final class TransportListener: TransportReceiver {
    /// A connection that was reported.
    struct Connection: Hashable, Sendable {
        var member: Member
        var clientAddresses: [String]
    }

    struct State: Sendable {
        var envelopes: [Envelope] = []
        var connected: [Connection] = []
        var disconnected: [NodeID] = []
        /// The peers that are connected now.
        var present: Set<NodeID> = []
        /// The process run that each peer gave in its handshake.
        var runs: [Member: ProcessRun] = [:]
        /// The peers that this node has reached at their addresses, with their process runs.
        var reached: [Member: ProcessRun] = [:]
        /// The peers that rejected this node because it lost data.
        var rejections: [NodeID] = []
        /// The members whose connections are rejected.
        var rejected: Set<Member> = []
        /// The number of calls from the transport.
        var calls = 0
    }

    let processRun: ProcessRun
    private let state = Mutex(State())

    init(run: ProcessRun) { processRun = run }

    var now: State { state.withLock { $0 } }
    /// The numbers of the messages that came, in order.
    var numbers: [UInt64] { now.envelopes.compactMap(\.sampleNumber) }

    /// Rejects connections with `member` from now on.
    func reject(_ member: Member) { state.withLock { _ = $0.rejected.insert(member) } }

    func received(_ envelopes: [Envelope]) {
        state.withLock { state in
            state.calls += 1
            state.envelopes += envelopes
        }
    }

    func connected(_ member: Member, clientAddresses: [String]) {
        state.withLock { state in
            state.calls += 1
            state.connected.append(Connection(member: member, clientAddresses: clientAddresses))
            state.present.insert(member.id)
        }
    }

    func disconnected(_ id: NodeID) {
        state.withLock { state in
            state.calls += 1
            state.disconnected.append(id)
            state.present.remove(id)
        }
    }

    func receivedFromTheFuture(_ id: NodeID, in term: Term, _ reason: String) { state.withLock { $0.calls += 1 } }

    func reached(_ member: Member, processRun: ProcessRun) {
        state.withLock { state in
            state.calls += 1
            state.reached[member] = processRun
        }
    }

    func rejection(of member: Member, processRun: ProcessRun) -> AmnesiaClaim? {
        state.withLock { state in
            state.runs[member] = processRun
            return state.rejected.contains(member) ? AmnesiaClaim("it has lost data") : nil
        }
    }

    func rejectedAsAmnesiac(by id: NodeID, _ claim: AmnesiaClaim) {
        state.withLock { state in
            state.calls += 1
            state.rejections.append(id)
        }
    }
}
