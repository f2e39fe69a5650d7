import RaftCore
import RaftMembership

// Several cluster identities with one name: a split brain, or restores that wait for each other (rules M9, M12).
//
// Any of these clusters may have the only replica of acknowledged writes. So the advice deletes nothing. It moves away
// only the data of a restore which has never served, and two nodes never advise moving each other's.
extension Diagnosis {
    /// The beginning of the headline's reason; empty without namesakes.
    var splitSummary: String {
        guard !namesakes.isEmpty else { return "" }
        let isSplit = view.own.status.pendingRestore == nil && namesakes.contains { $0.restoredFiles == nil }
        let count = Set(namesakes.map(\.cluster)).count + 1
        return "\(isSplit ? "split brain, " : "")\(count) cluster identities have its name; "
    }

    var namesakeProblems: [Problem] { namesakes.map(problem(of:)) }

    private func problem(of namesake: Namesake) -> Problem {
        let own = view.own.status
        let id = namesake.member.id
        func problem(_ message: String, advice: String, command: String) -> Problem {
            Problem(kind: .namesake, severity: .critical, node: id, message: message, advice: advice, command: command)
        }
        let askIt = "raftctl --endpoint ADDRESS_OF_NODE_\(id) --no-follow status"
        guard let restore = own.pendingRestore else {
            let what = namesake.restoredFiles == nil ? "split brain: node \(id)" : "restored node \(id)"
            return problem(
                "\(what) has the cluster name \(own.clusterName), but the identity \(namesake.cluster)",
                advice: "keep clients away from it, and see “Split brain” in the guide “Quorum problems”",
                command: askIt)
        }
        if let files = namesake.restoredFiles, id > own.node {
            return problem(
                "node \(id) was also restored from a backup, and waits",
                advice: "restore on one node only: stop node \(id), move away \(files), and start it again",
                command: Problem.watch)
        }
        return problem(
            "a cluster with this name exists: node \(id) has the identity \(namesake.cluster)",
            advice: "to rejoin that cluster, stop node \(own.node), move away \(restore.files), and start it "
                + "again; but if the backup is to replace it, or only its marks are left, see “A restored node waits” "
                + "in the guide “Restore”",
            command: askIt)
    }

    /// Returns the problem of a restore that waits; nil if its namesakes explain all of it.
    func problem(of restore: RaftStatus.PendingRestore) -> Problem? {
        let id = view.own.status.node
        func problem(_ message: String, advice: String, command: String) -> Problem {
            Problem(
                kind: .pendingRestore, severity: .critical, node: id,
                message: "node \(id) was restored from a backup, and waits \(message)", advice: advice, command: command
            )
        }
        guard var missing = restore.missing else {
            return problem(
                "for the list of its members", advice: "bootstrap it in its program, or name all members",
                command: "raftctl bootstrap --member \(id)=ADDRESS")
        }
        missing.removeAll { id in namesakes.contains { $0.member.id == id } }
        guard !missing.isEmpty else {
            return namesakes.isEmpty ? problem("for survivors", advice: "wait a moment", command: Problem.watch) : nil
        }
        let nodes = missing.count == 1 ? "node \(missing[0]) answers" : "nodes \(Self.list(missing)) answer"
        return problem(
            "until \(nodes) without data and without contact to another cluster",
            advice: "start each new node with an empty data directory, and keep its old data elsewhere; to run alone, "
                + "list only node \(id) in its setting members, and restart it",
            command: Problem.watch)
    }
}

extension ClusterView {
    /// Returns the namesakes that any member knows of, and those among `endpoints`, in the order of their ids.
    func namesakes(including endpoints: [RaftStatus]) -> [Namesake] {
        guard let identity = own.status.cluster else { return [] }
        let asked = endpoints.compactMap { status in
            status.cluster.map {
                Namesake(member: status.member, cluster: $0, restoredFiles: status.pendingRestore?.files)
            }
        }
        var known: [Namesake] = []
        for namesake in asked + reports.flatMap(\.status.namesakes) where namesake.cluster != identity {
            if !known.contains(where: { $0.member == namesake.member }) { known.append(namesake) }
        }
        return known.sorted { $0.member < $1.member }
    }
}
