import RaftCore
import RaftMembership
import Synchronization

/// Records the messages and reports of a transport.
final class Recorder: TransportReceiver {
    struct Word: Hashable {
        var member: Member
        var clientAddresses: [String]
    }

    private struct State {
        var envelopes: [Envelope] = []
        var connected: [Word] = []
        var disconnected: [NodeID] = []
        var present: Set<NodeID> = []
        var future: [NodeID] = []
        var processRun = ProcessRun.unknown
        /// The runs that an earlier process of this node has reached.
        var remembered: [Member: ProcessRun] = [:]
        var rejectedNodes: [NodeID: String] = [:]
        var peerRuns: [ProcessRun] = []
        var rejections: [String] = []
        var dialled: [String?] = []
        var reached: [Member: ProcessRun] = [:]
        var accepted: [Member: ProcessRun] = [:]
        var namesakes: [Namesake] = []
    }

    private let state = Mutex(State())

    var envelopes: [Envelope] { state.withLock { $0.envelopes } }
    var connected: [Word] { state.withLock { $0.connected } }
    var disconnected: [NodeID] { state.withLock { $0.disconnected } }
    /// The nodes that are connected now.
    var present: Set<NodeID> { state.withLock { $0.present } }
    var future: [NodeID] { state.withLock { $0.future } }

    /// The process runs of the peers that sent this node a handshake.
    var peerRuns: [ProcessRun] { state.withLock { $0.peerRuns } }
    var rejections: [String] { state.withLock { $0.rejections } }

    /// The nodes that answered at the addresses of other nodes, with their process runs.
    var reached: [Member: ProcessRun] { state.withLock { $0.reached } }
    /// The nodes whose connections this node has accepted, with their process runs.
    var accepted: [Member: ProcessRun] { state.withLock { $0.accepted } }
    /// The addresses at which other nodes were reached; nil for a node that was not found.
    var dialled: [String?] { state.withLock { $0.dialled } }

    var namesakes: [Namesake] { state.withLock { $0.namesakes } }

    func namesakesChanged(_ namesakes: [Namesake]) { state.withLock { $0.namesakes = namesakes } }

    func set(processRun: ProcessRun) { state.withLock { $0.processRun = processRun } }
    func remember(_ run: ProcessRun, of member: Member) { state.withLock { $0.remembered[member] = run } }
    func lastSeen(of member: Member) -> ProcessRun? { state.withLock { $0.remembered[member] } }
    func reject(_ id: NodeID, _ reason: String) { state.withLock { $0.rejectedNodes[id] = reason } }

    func received(_ envelopes: [Envelope]) {
        state.withLock { $0.envelopes += envelopes }
    }

    func connected(_ member: Member, clientAddresses: [String]) {
        state.withLock { state in
            state.connected.append(Word(member: member, clientAddresses: clientAddresses))
            state.present.insert(member.id)
        }
    }

    func disconnected(_ id: NodeID) {
        state.withLock { state in
            state.disconnected.append(id)
            state.present.remove(id)
        }
    }

    func dialled(_ id: NodeID, at address: String?) {
        state.withLock { $0.dialled.append(address) }
    }

    func receivedFromTheFuture(_ id: NodeID, in term: Term, _ reason: String) {
        state.withLock { $0.future.append(id) }
    }

    func accepted(_ member: Member, processRun: ProcessRun) {
        state.withLock { $0.accepted[member] = processRun }
    }

    func reached(_ member: Member, processRun: ProcessRun) {
        state.withLock { $0.reached[member] = processRun }
    }

    var processRun: ProcessRun { state.withLock { $0.processRun } }

    func rejection(of member: Member, processRun: ProcessRun) -> AmnesiaClaim? {
        state.withLock { state in
            state.peerRuns.append(processRun)
            return state.rejectedNodes[member.id].map { AmnesiaClaim($0) }
        }
    }

    func rejectedAsAmnesiac(by id: NodeID, _ claim: AmnesiaClaim) {
        state.withLock { $0.rejections.append(claim.reason) }
    }
}
