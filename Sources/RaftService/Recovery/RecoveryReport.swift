import RaftCore
import RaftMembership

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// The findings of `recover`, the data that may be lost, and the changes. The properties have the names of the
/// JSON output.
package struct RecoveryReport: Encodable, Hashable, Sendable {
    package typealias Position = InspectionReport.Position

    /// Another member that still exists.
    package struct Survivor: Encodable, Hashable, Sendable {
        package var id: UInt64
        /// Its data directory, if it was read.
        package var directory: String?
        /// The last position of its log.
        package var last: Position?
        /// Whether its log is newer than that of the directory to be recovered.
        package var isNewer: Bool
        /// Whether its data is corrupt. It may then have more entries than could be read.
        package var isCorrupt: Bool
    }

    package var directory: String
    package var clusterName: String
    package var cluster: String
    /// The id and incarnation of the node.
    package var member: String
    package var term: UInt64
    /// The highest log index known to be committed.
    package var committed: UInt64
    package var last: Position
    /// The voters of the last configuration, committed or not.
    package var voters: [UInt64]
    package var learners: [UInt64]
    package var survivors: [Survivor]
    /// The members that were not named as survivors.
    package var lost: [UInt64]
    /// The reason why the data is not what the node last wrote (rule M10); nil if it is.
    package var amnesia: String?
    /// The corruption, and what is lost with it, one line for each finding.
    package var corruption: [String] = []

    /// Whether the new cluster was created. Otherwise nothing was changed.
    package var isDone = false
    package var newCluster: String?
    package var newMember: String?
    /// The log position of the new cluster's first configuration.
    package var begins: Position?

    /// The survivors with a newer log. One of their directories should be recovered instead.
    var newer: [Survivor] { survivors.filter(\.isNewer) }

    /// Returns the report as one JSON object with sorted keys.
    package func json() throws -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        return String(decoding: try encoder.encode(self), as: UTF8.self) + "\n"
    }

    /// The report as human-readable text.
    package var text: String {
        var lines = [
            Self.row("directory", directory),
            Self.row("cluster", "\(cluster), called \(clusterName)"),
            Self.row("node", "\(member), in term \(term)"),
            Self.row("voters", Self.list(voters) + (learners.isEmpty ? "" : "; learners \(Self.list(learners))")),
            Self.row("committed", "at least through \(committed)"),
            Self.row("log", log),
            Self.row("may be lost", loss),
        ]
        lines += survivors.map { Self.row("survivor \($0.id)", Self.text($0)) }
        lines += corruption.map { Self.row("corrupt", $0) }
        if let amnesia { lines.append(Self.row("amnesiac", amnesia)) }
        if isDone, let newCluster, let newMember, let begins {
            lines += [
                Self.row("new cluster", newCluster),
                Self.row("new node", "\(newMember), the only voter, from entry \(begins.index)@\(begins.term) on"),
                Self.row("next", next),
            ]
        }
        return lines.map(\.onOneLine).joined(separator: "\n") + "\n"
    }

    private var log: String {
        let end = "through \(last.index)@\(last.term)"
        guard last.index > committed else { return end }
        let first = committed + 1
        return end
            + (first == last.index
                ? "; entry \(first) may not have been committed, but is kept"
                : "; entries \(first) to \(last.index) may not have been committed, but are kept")
    }

    private var loss: String {
        let rest = "writes that were acknowledged after entry \(last.index)@\(last.term)"
        return lost.isEmpty ? rest : rest + "; data that only \(Self.nodes(lost)) had"
    }

    private var next: String {
        let who = survivors.isEmpty ? "new nodes" : "\(Self.nodes(survivors.map(\.id))), or new ones,"
        return "start this node, then \(who) with empty directories, and add each with raftctl member add ID=ADDRESS"
            + (survivors.isEmpty ? "" : "; keep their old data elsewhere")
    }

    private static func text(_ survivor: Survivor) -> String {
        guard let last = survivor.last, let directory = survivor.directory else {
            return "its log was not read; name its directory too, because it may have newer entries"
        }
        let end = "through \(last.index)@\(last.term) in \(directory)"
        if survivor.isNewer { return end + ": it has entries that are missing here, recover that directory instead" }
        return end + (survivor.isCorrupt ? ", corrupt; nothing readable is missing here" : ", nothing is missing here")
    }

    private static func nodes(_ ids: [UInt64]) -> String { (ids.count == 1 ? "node " : "nodes ") + list(ids) }

    private static func list(_ ids: [UInt64]) -> String { ids.map(String.init).joined(separator: ", ") }

    private static func row(_ name: String, _ value: String) -> String {
        name + String(repeating: " ", count: max(1, 14 - name.count)) + value
    }
}
