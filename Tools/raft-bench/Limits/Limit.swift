import Foundation

/// The maximum throughput of this host, calculated from parts that are measured before each benchmark.
///
/// Each client sends one operation at a time, so all clients of a batch wait for the same write:
///
/// ```
/// batch   = number of clients, or the operations that fit into one mebibyte if that is less
/// write   = client round trip + peer round trip + sync of the batch on all nodes at once + two wake-ups
/// read    = client round trip + peer round trip, which confirms that the leader is still leader (§8)
/// limit   = the lower of
///           batch / (share of writes × write + share of reads × read)
///           1 / (mailbox + copies), the CPU time of one operation
/// ```
///
/// - client round trip: a request with the batch's bytes over a socket, and a small response. 0 in one process.
/// - peer round trip: the same between two nodes. 0 with transport `memory`.
/// - sync: one `fdatasync` after the batch has replaced a part of a preallocated file, as in a write-ahead log that
///   reuses its blocks. 0 with storage `memory`.
/// - wake-up: of the thread that waits for the disk, and of the one that continues. 0 with storage `memory`.
/// - mailbox: a lock, the removal of a batch, copies into each log, and the resumption of a task (`MailboxProbe`).
/// - copies: the copies into and out of all sockets, divided by the number of cores.
///
/// The paged commit is not part of the formula. It shows the time of a copy-on-write tree, such as LMDB's, which needs
/// two syncs.
///
/// For a round trip, the faster of `read` and `poll` counts. The limit cannot be reached, because it does not include
/// parsing, checksums and consensus, and because all nodes share the processors.
struct Limit: Sendable {
    var operationsPerSecond: Double
    /// The measured parts, by their names in JSON.
    var parts: [String: Double] = [:]

    /// Measures the parts and calculates the limit. No node should run meanwhile.
    static func measure(_ parameters: BenchParameters) async throws -> Limit {
        let directory = try WorkDirectory.make(isUsed: parameters.storage == .lmdb)
        defer { directory.remove() }
        let seconds = min(0.25, parameters.duration / 8)
        let batch = min(parameters.clients, max(1, (1 << 20) / parameters.size))
        let bytes = batch * parameters.size
        var limit = Limit(operationsPerSecond: 0)
        limit.parts["batch_operations"] = Double(batch)
        limit.parts["batch_bytes"] = Double(bytes)

        // The CPU time of an operation.
        let mailbox = await MailboxProbe(clients: parameters.clients, size: parameters.size, nodes: parameters.nodes)
            .run(seconds: seconds)
        limit.parts["mailbox_ops_s"] = mailbox
        let copyRate = MachineProbes.copyRate(seconds: 0.02)
        limit.parts["copy_bytes_s"] = copyRate
        let wakeUp = try MachineProbes.wakeUp(seconds: seconds / 2)
        limit.parts["wake_up_us"] = wakeUp * 1e6
        let peerHops = parameters.transport == .memory ? 0 : parameters.nodes - 1
        let hops = peerHops + (parameters.level == .processes ? 1 : 0)
        let copies = Double(2 * hops * parameters.size) / copyRate
        let processor = 1 / (1 / mailbox + copies / Double(coreCount))
        limit.parts["processor_ops_s"] = processor

        // The waiting time of a batch.
        var clientTrip = 0.0
        var peerTrip = 0.0
        var sync = 0.0
        if parameters.level == .processes {
            clientTrip = try limit.roundTrip("client", isTCP: false, bytes: bytes, seconds: seconds)
        }
        if parameters.transport != .memory {
            peerTrip = try limit.roundTrip(
                "peer", isTCP: parameters.transport == .tcp, bytes: bytes, seconds: seconds)
        }
        if parameters.storage == .lmdb {
            let probe = SyncProbe(directory: directory.path, writers: parameters.nodes, bytes: bytes)
            let overwrite = try probe.run(.overwrite, seconds: seconds)
            limit.parts["fdatasync_us"] = overwrite * 1e6
            sync = overwrite + 2 * wakeUp
            limit.parts["paged_commit_us"] = try probe.run(.pagedCommit, seconds: seconds) * 1e6
        }
        let cycle = clientTrip + peerTrip + (1 - parameters.readRatio) * sync
        limit.parts["cycle_us"] = cycle * 1e6
        limit.operationsPerSecond = cycle > 0 ? min(Double(batch) / cycle, processor) : processor
        return limit
    }

    private static var coreCount: Int { max(1, ProcessInfo.processInfo.activeProcessorCount) }

    private mutating func roundTrip(
        _ name: String, isTCP: Bool, bytes: Int, seconds: Double
    ) throws -> Double {
        let probe = SocketProbe(isTCP: isTCP, bytes: bytes)
        let blocking = try probe.run(.blocking, seconds: seconds / 2)
        let polling = try probe.run(.polling, seconds: seconds / 2)
        parts["\(name)_round_trip_blocking_us"] = blocking * 1e6
        parts["\(name)_round_trip_polling_us"] = polling * 1e6
        return min(blocking, polling)
    }
}
