/// The time during which a node was leader in a term, and why it ended.
package struct Leadership: Hashable, Sendable {
    package var node: UInt64
    package var term: UInt64
    /// The time of the election, in nanoseconds since 1970.
    package var began: UInt64
    /// The time of its end, or nil if the node was still leader at the end of the recording.
    package var ended: UInt64?
    /// The reason for its end, such as `it no longer reached a quorum`.
    package var reason: String
}

extension MergedRecording {
    /// The leaders and their terms, the earliest first, and why each leadership ended.
    package var leaderships: [Leadership] {
        var found: [Leadership] = []
        /// For each node that is leader now: the index in `found`, and the process.
        var leading: [UInt64: (index: Int, run: ProcessRun)] = [:]
        for (position, entry) in entries.enumerated() {
            let event = entry.event
            if let current = leading[entry.node], current.run != entry.run {
                // The node has a new process, so the former one exited without recording it.
                let end = ends[entry.node]?.first { $0.run == current.run }?.time
                found[current.index].ended = end ?? event.time
                found[current.index].reason = "its process ended"
                leading[entry.node] = nil
            }
            switch event.kind {
            case "raft.leader.elected":
                guard let term = event.number("raft.term") else { continue }
                if let current = leading[entry.node] {
                    found[current.index].ended = event.time
                    found[current.index].reason = "it was elected again"
                }
                leading[entry.node] = (found.count, entry.run)
                found.append(Leadership(node: entry.node, term: term, began: event.time, ended: nil, reason: ""))
            case "raft.role.changed":
                guard let current = leading[entry.node], event["raft.role"] != .string("leader") else { continue }
                found[current.index].ended = event.time
                found[current.index].reason = reason(before: position, of: entry, since: found[current.index].began)
                leading[entry.node] = nil
            case "raft.node.stopping", "raft.node.fenced", "raft.storage.failed":
                guard let current = leading[entry.node] else { continue }
                found[current.index].ended = event.time
                found[current.index].reason =
                    event.kind == "raft.node.stopping"
                    ? "it was asked to stop" : event.text("raft.reason") ?? event.kind
                leading[entry.node] = nil
            default: continue
            }
        }
        for (node, current) in leading.sorted(by: { $0.key < $1.key }) {
            let index = current.index
            let last = ends[node]?.first { $0.run == current.run }?.time
            // The node recorded nothing more, and later another node was leader in a later term.
            if let last, let next = found.first(where: { $0.term > found[index].term && $0.began > last }) {
                found[index].ended = last
                found[index].reason = "its recording ends here; node \(next.node) led term \(next.term) next"
            } else {
                found[index].reason = "it leads at the end of the recording"
            }
        }
        return found
    }

    /// Returns the reason that the node itself recorded just before it stopped being leader.
    private func reason(before position: Int, of entry: Entry, since began: UInt64) -> String {
        var term: String?
        for earlier in entries[...position].reversed() {
            guard earlier.event.time >= began else { break }
            guard earlier.node == entry.node, earlier.process == entry.process else { continue }
            let event = earlier.event
            switch event.kind {
            case "raft.quorum.lost": return "it no longer reached a quorum"
            case "raft.disk.stalled": return event.text("raft.reason") ?? "its disk did not finish a write in time"
            case "raft.transfer.started":
                return event.number("raft.peer").map { "it transferred leadership to node \($0)" }
                    ?? "it transferred leadership"
            case "raft.node.removed": return "it was removed from the cluster"
            case "raft.message.received" where term == nil:
                guard let other = event.number("raft.term"), let own = entry.event.number("raft.term"), other >= own,
                    let peer = event.number("raft.peer"), let name = event.text("raft.message")
                else { continue }
                term = "node \(peer) sent term \(other) (\(name))"
            default: continue
            }
        }
        return term ?? "the recording does not show why"
    }
}

extension FlightRecording.Event {
    func number(_ key: String) -> UInt64? {
        switch self[key] {
        case .uint(let value): value
        case .int(let value): UInt64(exactly: value)
        default: nil
        }
    }

    func text(_ key: String) -> String? {
        if case .string(let text) = self[key] { text } else { nil }
    }
}
