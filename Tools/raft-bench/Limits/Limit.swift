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
///           1 / (mailbox + copies), the processor time of one operation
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
/// The paged limit is not part of the formula. It replaces the sync with a commit of a copy-on-write tree, such as
/// LMDB's, which needs two syncs.
///
/// For a round trip, the faster of `read` and `poll` counts. The limit cannot be reached, because it does not include
/// parsing, checksums and consensus, and because all nodes share the processors.
struct Limit: Sendable {
    struct Part: Sendable {
        /// The name in JSON.
        var name: String
        var value: JSON
    }

    var operationsPerSecond: Double
    var parts: [Part] = []

    /// The limit if it was not measured (`--no-limit`).
    static let unmeasured = Limit(operationsPerSecond: 0)
    var isMeasured: Bool { !parts.isEmpty }

    var json: JSON { .object(parts.map { ($0.name, $0.value) }) }

    /// Measures the parts and calculates the limit.
    ///
    /// - Parameter directory: The directory to which the nodes will write.
    static func measure(_ parameters: BenchParameters, in directory: WorkDirectory) async throws -> Limit {
        let seconds = min(0.25, parameters.duration / 8)
        let batch = min(parameters.clients, max(1, (1 << 20) / parameters.size))
        let bytes = batch * parameters.size
        var limit = Limit(operationsPerSecond: 0)
        limit.add("batch_operations", .integer(batch))
        limit.add("batch_bytes", .integer(bytes))

        // The processor time of an operation.
        let mailbox = await MailboxProbe(clients: parameters.clients, size: parameters.size, nodes: parameters.nodes)
            .run(seconds: seconds)
        limit.add("mailbox_ops_s", .number(mailbox, 0))
        let copyRate = MachineProbes.copyRate(seconds: 0.02)
        limit.add("copy_bytes_s", .number(copyRate, 0))
        let wakeUp = try MachineProbes.wakeUp(seconds: seconds / 2)
        limit.add("wake_up_us", microseconds(wakeUp))
        let peerHops = parameters.transport == .memory ? 0 : parameters.nodes - 1
        let hops = peerHops + (parameters.level == .processes ? 1 : 0)
        let copies = Double(2 * hops * parameters.size) / copyRate
        let processor = 1 / (1 / mailbox + copies / Double(coreCount))
        limit.add("processor_ops_s", .number(processor, 0))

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
            limit.add("fdatasync_us", microseconds(overwrite))
            limit.add("durable_writes_s", .number(Double(batch) / overwrite, 0))
            sync = overwrite + 2 * wakeUp
            let paged = try probe.run(.pagedCommit, seconds: seconds)
            limit.add("paged_commit_us", microseconds(paged))
            limit.add(
                "paged_limit_ops_s",
                .number(
                    min(
                        Double(batch) / (clientTrip + peerTrip + (1 - parameters.readRatio) * (paged + 2 * wakeUp)),
                        processor),
                    0))
        }
        let cycle = clientTrip + peerTrip + (1 - parameters.readRatio) * sync
        limit.add("cycle_us", microseconds(cycle))
        limit.operationsPerSecond = cycle > 0 ? min(Double(batch) / cycle, processor) : processor
        return limit
    }

    private mutating func add(_ name: String, _ value: JSON) { parts.append(Part(name: name, value: value)) }

    private static var coreCount: Int { max(1, ProcessInfo.processInfo.activeProcessorCount) }
    private static func microseconds(_ seconds: Double) -> JSON { .number(seconds * 1e6, 1) }

    private mutating func roundTrip(
        _ name: String, isTCP: Bool, bytes: Int, seconds: Double
    ) throws -> Double {
        let probe = SocketProbe(isTCP: isTCP, bytes: bytes)
        let blocking = try probe.run(.blocking, seconds: seconds / 2)
        let polling = try probe.run(.polling, seconds: seconds / 2)
        add("\(name)_round_trip_blocking_us", Self.microseconds(blocking))
        add("\(name)_round_trip_polling_us", Self.microseconds(polling))
        return min(blocking, polling)
    }

    /// Returns the value of the part with this name, or nil if it is not a number.
    func value(_ name: String) -> Double? {
        guard let part = parts.first(where: { $0.name == name }) else { return nil }
        return switch part.value {
        case .number(let value, _): value
        case .integer(let value): Double(value)
        default: nil
        }
    }
}
