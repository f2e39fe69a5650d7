package import RaftMembership
import Synchronization

extension Raft {
    /// The steps that the node's parts have counted.
    package var liveness: LivenessCounters { host.liveness }

    /// Asks the driver, the storage thread and the state machine's thread to count in `liveness` when they reach this
    /// request.
    ///
    /// Never blocks. May be called from any thread.
    package func ping() { host.mailbox.post(.beat) }
}

// Members exchange health reports. The core only carries these reports, and never acts on them.
extension Raft {
    /// The path of the storage's data directory; nil if it has none.
    package var dataDirectory: String? { host.storage.log.place?.path }

    /// Returns the disk space that an empty replacement of this node would lack to install its state.
    /// - Parameter disk: The disk of ``dataDirectory``.
    package func replacementShortfall(on disk: DiskSpace) -> UInt64 {
        driver.applyQueue.budget.replacementShortfall(on: disk)
    }

    /// The highest version of the state machine that this program knows.
    package var programVersion: Int { release.version }

    /// Records that a supervisor compares this node's state with those of the other members (rule H2).
    package func markSupervised() { host.isSupervised.store(true, ordering: .relaxed) }

    /// Calls back on the driver's queue; never if the node was shut down.
    package func vitals(completion: @escaping @Sendable (NodeVitals) -> Void) { host.mailbox.post(.vitals(completion)) }

    /// Sends a report to other nodes. It may be lost, and is dropped if it is too large.
    package func send(report: [UInt8], to nodes: [NodeID]) {
        if report.count <= MessageCodec.maximumReportBytes { host.mailbox.post(.peer(.report(report, to: nodes))) }
    }

    /// Sets the function that gets the reports of other nodes, on the driver's queue.
    package func receiveReports(_ receiver: @escaping @Sendable (NodeID, [UInt8]) -> Void) {
        host.mailbox.post(.peer(.reportReceiver(receiver)))
    }
}
