package import RaftCore
import RaftMembership

// The progress of a member that receives a snapshot, and the advice when its transfers are aborted (rule S13).
extension Diagnosis {
    /// Returns the snapshot that a member is receiving; nil if there is none. Only the leader knows its rate.
    package func transfer(to row: Row) -> RaftStatus.Transfer? {
        guard let peer = peer(row) else { return row.report?.snapshot }
        // A member is not notified of an abort, and keeps its partial file.
        return peer.snapshot ?? (peer.abortedTransfers == nil ? row.report?.snapshot : nil)
    }

    /// Returns the problem of a member that receives a snapshot, or has failed to; nil for all others.
    func transferProblem(of row: Row) -> Problem? {
        let transfer = transfer(to: row)
        guard let aborted = peer(row)?.abortedTransfers else {
            guard transfer != nil || row.state == .snapshot else { return nil }
            return Problem(
                kind: .snapshot, severity: .warning, node: row.id,
                message: progress(of: transfer, to: row.id),
                advice: "wait; the setting raft.snapshotRate of the leader limits the speed", command: Problem.watch)
        }
        let attempts = aborted.count == 1 ? "" : " \(aborted.count) times"
        var message = "the snapshot transfer to node \(row.id) was aborted\(attempts): \(aborted.reason)"
        if let writes = aborted.writeRate, let sent = aborted.transferRate {
            message += " (writes: \(Self.text(bytes: writes))/s, transfer: \(Self.text(bytes: sent))/s)"
        }
        if let node = aborted.nodeLackingSpace, let bytes = aborted.missingBytes {
            message += "; node \(node) lacks about \(Self.text(bytes: bytes)) of disk space"
        }
        if transfer != nil { message += "; now " + progress(of: transfer, to: row.id) }
        let (advice, command) = remedy(for: aborted, of: row.id)
        return Problem(
            kind: .transferAborted, severity: .warning, node: row.id, message: message, advice: advice, command: command
        )
    }

    private func peer(_ row: Row) -> RaftStatus.Peer? { authority.status.peers.first { $0.id == row.id } }

    private func progress(of transfer: RaftStatus.Transfer?, to id: NodeID) -> String {
        guard let transfer else { return "node \(id) receives a snapshot" }
        guard transfer.bytes > 0 else { return "the leader prepares a snapshot for node \(id)" }
        let size = Self.text(bytes: transfer.bytes)
        guard transfer.acknowledgedBytes < transfer.bytes else { return "node \(id) installs a snapshot of \(size)" }
        var text = "node \(id) receives a snapshot: \(Self.text(bytes: transfer.acknowledgedBytes)) of \(size)"
        if let rate = transfer.bytesPerSecond { text += " at \(Self.text(bytes: rate))/s" }
        if let seconds = transfer.secondsLeft {
            text += ", about \(Self.text(.seconds(min(seconds, 1 << 30) + 1))) left"
        }
        return text
    }

    private func remedy(for aborted: RaftStatus.AbortedTransfers, of id: NodeID) -> (advice: String, command: String) {
        guard let node = aborted.nodeLackingSpace else {
            let log = view.deployment(of: authority.status.node).log ?? Problem.watch
            return ("check the network, and the logs of the leader and the node; the leader retries with backoff", log)
        }
        let freeSpace = view.deployment(of: node).freeSpace
        guard node != id else {
            return (
                "grow its volume: a state on disk needs twice its size to be installed. The leader retries", freeSpace
            )
        }
        let faster = "reduce the writes, or speed up the transfer: see raft.snapshotRate and the network"
        if let writes = aborted.writeRate, let sent = aborted.transferRate, writes >= sent {
            return ("the node cannot catch up while writes are faster than the link; " + faster, Problem.watch)
        }
        return ("grow the leader's volume, " + faster, freeSpace)
    }
}
