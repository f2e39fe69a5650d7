#if Etcd
import FoundationEssentials
import NIOCore
import RaftCore
import RaftKeyValue

/// A call of Snapshot. It sends a copy of the store as a file from which etcd can start, as fast as the client reads.
final class SnapshotStream: CallHandler {
    /// The size of a reply. Clients of gRPC reject more than 4 MiB, and a page can be larger.
    private static var partBytes: Int { 512 << 10 }

    private let call: Call
    private let server: EtcdServer
    private var header = PBHeader()
    /// The rest of the file while it waits for the client. Nil while the other thread has it.
    private var waiting: (piece: ArraySlice<UInt8>, writer: BoltWriter, since: NIODeadline)?

    init(_ call: Call, in server: EtcdServer) {
        self.call = call
        self.server = server
    }

    func start() {
        call.handler = self
        // A member without a leader may lack acknowledged writes, and nothing in the file would show that (rule R1).
        server.batches.read(linearizable: true, for: call) { [self] machine in
            guard server.totals.snapshots.reserve(1) else { throw EtcdError.tooManyRequests }
            // Logged at once, because a client that leaves early still has a part of the data.
            call.beginOperation("start a snapshot of revision \(machine.revision)")(nil)
            header = server.node.header.at(machine.revision)
            makePiece { try BoltWriter(buckets: SnapshotExport.buckets(of: machine)) }
        }
    }

    private func makePiece(with makeWriter: @escaping @Sendable () throws -> BoltWriter) {
        let promise = server.loop.makePromise(of: ([UInt8]?, BoltWriter).self)
        server.offloadSnapshot {
            do {
                var writer = try makeWriter()
                let piece = try writer.next()
                promise.succeed((piece, writer))
            } catch {
                promise.fail(error)
            }
        }
        promise.futureResult.assumeIsolated().whenComplete { [self] result in
            if case .success((let piece?, let writer)) = result, !call.hasEnded {
                waiting = (piece[...], writer, server.loop.now)
                return resumeReplies()
            }
            server.totals.snapshots.add(-1)
            if case .failure(let error) = result { call.fail(error) } else { call.finish() }
        }
    }

    func resumeReplies() {
        while call.hasCapacity, let (piece, writer, _) = waiting {
            guard !piece.isEmpty else {
                waiting = nil
                checkRight()
                return makePiece { writer }
            }
            let rest = piece.dropFirst(Self.partBytes)
            waiting = (rest, writer, server.loop.now)
            var part = PBSnapshotPart()
            part.header = header
            part.version = EtcdGateway.version
            part.blob = Data(piece.prefix(Self.partBytes))
            part.remainingBytes = UInt64(writer.remainingBytes + rest.count)
            call.send(part)
        }
    }

    /// Fails the call if its user has lost the right to it since the start (rule N3).
    private func checkRight() {
        // A node that cannot read its state any more still completes the backup.
        server.node.copyState(linearizable: false) { [self] result in
            guard case .success(let machine) = result,
                let rejection = server.batches.callers.rejection(of: call, needing: call.right, in: machine)
            else { return }
            call.fail(rejection)
        }
    }

    /// A gateway has few slots for snapshots, so a client that does not read loses its slot.
    func tick(at now: NIODeadline) {
        guard let waiting, now - waiting.since >= server.options.limits.stall else { return }
        call.fail(EtcdError(.deadlineExceeded, "the client has stopped reading the snapshot"))
    }

    func callEnded() { if waiting.take() != nil { server.totals.snapshots.add(-1) } }
}
#endif
