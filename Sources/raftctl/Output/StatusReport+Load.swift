import RaftClient
import RaftCore
import RaftMembership

// Queue lengths and latencies of the nodes.
extension StatusReport {
    /// A table with a row for each node that answered. Empty if none did. Times are means of the last seconds.
    var loadTable: String {
        guard !answers.isEmpty else { return "" }
        var table = TextTable(
            "NODE", "PURGED", "PENDING", "INBOX", "READS", "WRITES", "MACHINE", "WRITE", "COMMIT", "APPLY", "READ",
            "ROUNDTRIP")
        for status in answers {
            let queues = status.queues
            let depths = [queues.inbox, queues.reads, queues.writes, queues.machine]
            let latencies = status.latencies
            let kinds = [latencies.write, latencies.commit, latencies.apply, latencies.read]
            var cells = ["\(status.member.id)", "\(status.purgedIndex)", "\(status.pendingProposals)"]
            cells += depths.map { "\($0)" }
            cells += kinds.map { Self.time($0.recent) }
            cells.append(Self.roundTrips(status))
            table.add(cells)
        }
        return "\n" + table.text
    }

    /// Returns the round-trip times to the peers, such as `2:210us 3:1.3ms`.
    private static func roundTrips(_ status: RaftStatus) -> String {
        let measured = status.peers.filter { $0.roundTrip != nil }.sorted { $0.id < $1.id }
        guard !measured.isEmpty else { return "-" }
        return measured.map { "\($0.id):\(time($0.roundTrip))" }.joined(separator: " ")
    }

    /// Returns a duration in a suitable unit: `8.1us`, `250us`, `1.4s`.
    static func time(_ duration: Duration?) -> String {
        guard let nanoseconds = duration?.nanoseconds else { return "-" }
        let unit: (name: String, nanoseconds: UInt64)
        switch nanoseconds {
        case ..<1_000_000: unit = ("us", 1_000)
        case ..<1_000_000_000: unit = ("ms", 1_000_000)
        default: unit = ("s", 1_000_000_000)
        }
        let tenths = nanoseconds / (unit.nanoseconds / 10)
        let fraction = tenths.isMultiple(of: 10) ? "" : ".\(tenths % 10)"
        return "\(tenths / 10)\(fraction)\(unit.name)"
    }
}
