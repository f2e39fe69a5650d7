import RaftClient
import RaftCore
import RaftMembership
import RaftTracing

// The text of `raftctl status`.
extension Diagnosis {
    /// Returns the headline, the problems, and the tables, with empty lines between them.
    func text(isVerbose: Bool) -> String {
        func lines(_ lines: [String]) -> String { lines.map { EscapedText.line($0) + "\n" }.joined() }
        var parts = [lines([headline])]
        parts += problems.map { problem in
            let steps = problem.steps.enumerated().map { "    \($0.offset + 1). \($0.element)" }
            let head = ["\(problem.severity.rawValue): \(problem.message)", "  \(problem.advice):"]
            return lines(head + (steps.isEmpty ? ["    \(problem.command)"] : steps))
        }
        if let (advice, command) = lastResort {
            parts.append(lines(["last resort:"] + (command.map { ["  \(advice):", "    \($0)"] } ?? ["  \(advice)"])))
        }
        if !members.isEmpty {
            let version = membership.machineVersion
            parts.append(table + lines(libraries + (version > 1 ? ["state machine version \(version)"] : [])))
        }
        if isVerbose { parts.append(loadTable) }
        return parts.joined(separator: "\n")
    }

    private var table: String {
        var table = TextTable("NODE", "ROLE", "STATE", "TERM", "APPLIED", "LAG", "DISK", "FREE", "ADDRESS")
        for row in members {
            let status = row.report?.status
            let cells: [String?] = [
                "\(row.id)", row.role.rawValue, row.state.rawValue, status?.term.description,
                status?.appliedIndex.description, row.lag?.description, row.report?.usedBytes.map(Self.text(bytes:)),
                row.report?.freeBytes.map(Self.text(bytes:)), row.record.addresses.first,
            ]
            table.add(cells.map { $0 ?? "-" })
        }
        return table.text
    }

    /// A line for each library that state machines name, such as `SQLite 3.40.1: node 1, 2`.
    private var libraries: [String] {
        let all = view.reports.map(\.status)
        return Set(all.compactMap(\.library)).sorted().map { library in
            "\(library): node " + Self.list(all.filter { $0.library == library }.map(\.node))
        }
    }

    /// A table with a row for each node that has reported. Times are means of the last seconds.
    var loadTable: String {
        var table = TextTable(
            "NODE", "LAST", "SNAPSHOT", "PURGED", "PENDING", "INBOX", "READS", "WRITES", "MACHINE", "WRITE", "COMMIT",
            "APPLY", "READ", "ROUNDTRIP")
        for status in view.reports.map(\.status) {
            let queues = status.queues
            let latencies = status.latencies
            var cells = ["\(status.node)"]
            cells += [status.lastIndex, status.snapshotIndex, status.purgedIndex].map { "\($0)" }
            cells += [status.pendingProposals, queues.inbox, queues.reads, queues.writes, queues.machine].map {
                "\($0)"
            }
            cells += [latencies.write, latencies.commit, latencies.apply, latencies.read].map { Self.time($0.recent) }
            cells.append(Self.roundTrips(status))
            table.add(cells)
        }
        return table.text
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
