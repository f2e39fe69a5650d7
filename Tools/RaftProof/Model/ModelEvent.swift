import RaftCore

/// An event that may happen next.
enum ModelEvent: Sendable {
    case deliver(UInt32, at: ModelMoment)
    /// Delivers a message and keeps it, to be delivered again.
    case duplicate(UInt32, at: ModelMoment)
    case lose(UInt32)
    /// Delivers a copy of the message as a newer release would send it: with entries of a kind that this release does
    /// not know.
    case deliverUnknownKind(UInt32)
    /// Delivers a copy of the message without its entries, as another leader might send it.
    case deliverWithoutEntries(UInt32)
    /// Delivers a copy of the message as an earlier incarnation of its sender would send it.
    case deliverFromEarlierIncarnation(UInt32)
    case complete(server: Int, position: Int)
    case deadline(server: Int, ModelMoment)
    case propose(server: Int)
    case read(server: Int)
    case followerRead(server: Int)
    case crash(server: Int, durable: Int)
    /// Requests the membership change with this number in the root's list.
    case change(server: Int, number: Int)
    case transfer(server: Int, to: Int)
    case snapshot(server: Int)
    case errand(server: Int, ModelErrand, at: ModelMoment)
    /// A crash after which the disk lacks its last entry.
    case forget(server: Int)
}

extension ModelEvent {
    /// Returns the event as text, for a counterexample.
    func describe(_ tables: ModelTables, _ state: ModelState) -> String {
        func message(_ number: UInt32) -> (to: Int, text: String) {
            let message = tables.messages[Int(number)]
            return (message.to + 1, "\(message)")
        }
        func late(_ moment: ModelMoment) -> String { moment == .late ? ", after a long silence" : "" }
        switch self {
        case .deliver(let number, let moment):
            let (to, text) = message(number)
            return "node \(to) receives \(text)\(late(moment))"
        case .duplicate(let number, let moment):
            let (to, text) = message(number)
            return "node \(to) receives \(text), and a copy stays in the network\(late(moment))"
        case .lose(let number):
            let (to, text) = message(number)
            return "the network loses a message to node \(to): \(text)"
        case .deliverUnknownKind(let number):
            let (to, text) = message(number)
            return "node \(to) receives \(text), with entries of an unknown kind"
        case .deliverWithoutEntries(let number):
            let (to, text) = message(number)
            return "node \(to) receives \(text), without the entries"
        case .deliverFromEarlierIncarnation(let number):
            let (to, text) = message(number)
            return "node \(to) receives \(text), from an earlier incarnation of the sender"
        case .forget(let server): return "node \(server + 1) crashes, and its disk loses its last entry"
        case .complete(let server, let position):
            let which = position == 0 ? "its oldest write" : "write \(position + 1) of those in progress"
            return "node \(server + 1) is told that \(which) is durable"
        case .deadline(let server, let moment):
            let what =
                switch moment {
                case .election: "the election timeout of node \(server + 1) passes"
                case .heartbeat: "node \(server + 1) is due to send heartbeats"
                case .probe: "node \(server + 1) is due to send heartbeats, and to probe again"
                case .silence: "node \(server + 1) has not heard from a quorum"
                case .transfer: "node \(server + 1) gives up waiting for its successor"
                case .commitNotice: "node \(server + 1) tells idle peers of its commit index"
                default: "node \(server + 1) gives up waiting for proposals from its time as leader"
                }
            return what
        case .propose(let server): return "a command is proposed to node \(server + 1)"
        case .change(let server, let number):
            return "membership change \(number + 1) is requested from node \(server + 1)"
        case .transfer(let server, let target):
            return "node \(server + 1) is asked to hand leadership over to node \(target + 1)"
        case .snapshot(let server): return "node \(server + 1) is asked to take a snapshot and compact its log"
        case .errand(let server, let errand, let moment):
            let what =
                switch errand {
                case .build: "has written the body of its snapshot"
                case .receive: "has written the body of the leader's snapshot"
                case .restore: "has restored its state machine from the snapshot"
                }
            return "node \(server + 1) \(what)\(late(moment))"
        case .read(let server): return "a read is requested from node \(server + 1)"
        case .followerRead(let server): return "a follower read is requested from node \(server + 1)"
        case .crash(let server, let durable):
            let writes = tables.servers[Int(state.servers[server])].writes.count
            let lost = writes == 0 ? "" : "; \(durable) of \(writes) writes in progress were durable"
            return "node \(server + 1) crashes and restarts\(lost)"
        }
    }
}
