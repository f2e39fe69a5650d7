extension Metric {
    /// All metrics, in the order in which they are published.
    package static let table: [Metric] = [
        info, uptime, startTime, role, term, leader, commitIndex, appliedIndex, flushedIndex, lastIndex, snapshotIndex,
        purgedIndex, members, membershipCommitted, lease, diskFull, diskLow, haltedBefore, stateDiverged, failed,
        namesakes, serves, writable, canLose,
        pendingProposals, uncommitted, queueDepth, writeLockHeld, openSessions, idempotencyKeys, idempotencyKeyLimit,
        openStreams, problems,
        peerMatchIndex, peerLag, peerInflight, peerState, peerLastContact, peerSnapshot, peerSnapshotAcknowledged,
        peerRoundTrip,
        proposalsAccepted, proposalsRejected, proposalsUnknown, proposeToCommit, commitToApply, entriesCommitted,
        entriesApplied, reads, readsFailed, readConfirmation, storageCommit, batchEntries, batchBytes,
        preVotes, electionsStarted, electionsWon, leaderChanges,
        snapshotsTaken, snapshotsFailed, snapshotsInstalled, snapshotsDelivered, snapshotSent, snapshotReceived,
        inboxDropped, transportSent, transportReceived, transportDropped, transportWrites, transportSentBytes,
        transportReceivedBytes, transportConnections,
        cpuTime, residentMemory, openDescriptors, maximumDescriptors,
        gatewayConnections, gatewayWatches, gatewayCallsStarted, gatewayCalls, gatewayErrors, gatewayCallTime,
        gatewayReceivedBytes, gatewaySentBytes,
        clientConnections, clientConnectionsAccepted, clientConnectionsRejected, clientRequests, clientRequestsRelayed,
        archivedIndex, archiverFailing, traceRecordsDropped, spansDropped, certificateExpiry,
    ]

    /// The table in Markdown, for the documentation.
    package static var markdown: String {
        var lines = ["| name | type | unit | labels | meaning |", "|---|---|---|---|---|"]
        for metric in table {
            let labels = metric.labels.map { "`\($0)`" }.joined(separator: ", ")
            let only =
                switch metric.source {
                case .raft: ""
                case .transport: " (if the transport reports it)"
                case .node: " (`RaftDaemon` only)"
                }
            let cells = ["`\(metric.name)`", metric.kind.rawValue, metric.unit, labels, "\(metric.meaning)\(only)."]
            lines.append("| " + cells.joined(separator: " | ") + " |")
        }
        return lines.joined(separator: "\n") + "\n"
    }
}
