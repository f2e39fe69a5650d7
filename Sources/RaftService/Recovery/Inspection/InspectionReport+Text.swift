extension InspectionReport {
    /// The report as human-readable text.
    package var text: String {
        var lines = [
            row("directory", "\(directory) (\(storage)\(formatVersion.map { ", format \($0)" } ?? ""))"),
            row("cluster", clusterName ?? "unreadable"),
            row("node", node.map { "\($0)" } ?? "unreadable"),
        ]
        if let usedBytes, let fileBytes { lines.append(row("size", "\(usedBytes) bytes in use of \(fileBytes)")) }
        if isDirty { lines.append(row("dirty", "a write or a sync failed; the next start verifies a copy first")) }
        if let log { lines += Self.lines(log) }
        lines += notices.map { row("notice", $0) }
        lines.append(row("verification", isIntact ? "every checksum matches" : "\(corruption.count) corrupt"))
        lines += corruption.map { "  \(Self.place($0))\($0.reason)" }
        // A corrupt directory can contain any text, including line breaks.
        return lines.map(\.onOneLine).joined(separator: "\n") + "\n"
    }

    private func row(_ name: String, _ value: String) -> String { Self.row(name, value) }

    private static func row(_ name: String, _ value: String) -> String {
        name + String(repeating: " ", count: max(1, 14 - name.count)) + value
    }

    private static func lines(_ log: Log) -> [String] {
        var lines: [String] = []
        if let state = log.hardState {
            lines += [
                row("identity", "\(state.member), started \(state.startCounter) times"),
                row("cluster id", state.cluster ?? "none: the node never belonged to a cluster"),
                row("term", "\(state.term), " + (state.votedFor.map { "voted for \($0)" } ?? "no vote")),
                row("committed", "at least through \(state.commitHint)"),
            ]
            if let proven = state.provenThrough {
                lines.append(
                    row("proven", "through \(proven): later entries count only after a leader has sent them again"))
            }
        } else {
            lines.append(row("hard state", "none"))
        }
        if let snapshot = log.snapshot { lines.append(row("snapshot", text(snapshot))) }
        lines.append(row("log", text(log)))
        if let position = log.membershipAt {
            lines.append(row("membership", "of entry \(text(position))"))
            for member in log.membership {
                lines.append(
                    "  \(member.id) \(member.role) \(member.incarnation) \(member.addresses.joined(separator: " "))")
            }
        } else {
            lines.append(row("membership", "none"))
        }
        return lines
    }

    private static func text(_ position: Position) -> String { "\(position.index)@\(position.term)" }

    private static func text(_ snapshot: Snapshot) -> String {
        "through \(text(snapshot.last)), \(snapshot.size) bytes, configuration of entry "
            + "\(text(snapshot.membershipAt)), "
            + (snapshot.isIntact ? "checksum \(snapshot.checksum) matches" : "corrupt")
    }

    private static func text(_ log: Log) -> String {
        let base = text(log.base)
        guard log.last != log.base else { return "empty after \(base)" }
        let size = log.entryBytes.map { ", \($0) bytes" } ?? ""
        return "\(log.entries) entries\(size), after \(base) through \(text(log.last))"
    }

    private static func place(_ corruption: Corruption) -> String {
        corruption.index.map { "log entry \($0): " } ?? ""
    }
}
