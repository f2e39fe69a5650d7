#if Etcd
import Crypto
import FoundationEssentials
import NIOCore
import RaftCore
import RaftKeyValue
import RaftService

/// A call of Snapshot. It sends a backup, zeros up to a multiple of 512 bytes, and the SHA-256 of both.
final class SnapshotStream: CallHandler {
    private let call: Call
    private let server: EtcdServer
    /// The promise that lets the next piece be read, and the time since which it waits for the client.
    private var waiting: (promise: EventLoopPromise<Void>, since: NIODeadline)?

    init(_ call: Call, in server: EtcdServer) {
        self.call = call
        self.server = server
    }

    func start() {
        call.handler = self
        server.batches.read(linearizable: false, for: call) { [self] machine in
            let stream = NIOLoopBound(self, eventLoop: server.loop)
            let header = server.node.header.at(machine.revision)
            // Hashing takes long, so this task does not run on the event loop.
            let done = server.loop.makeFutureWithTask { [node = server.node.raft] in
                try await Self.writeBackup(of: node) { bytes, remaining in
                    var part = PBSnapshotPart()
                    part.header = header
                    part.version = EtcdGateway.version
                    part.blob = Data(bytes)
                    part.remainingBytes = remaining
                    try await stream.eventLoop.flatSubmit { [part] in stream.value.send(part) }.get()
                }
            }
            done.assumeIsolated().whenComplete { [call] result in
                if case .failure(let error) = result { call.fail(error) } else { call.finish() }
            }
        }
    }

    private static func writeBackup(
        of node: LoopNode.Node, to send: ([UInt8], _ remaining: UInt64) async throws -> Void
    ) async throws {
        // A cluster that has lost its quorum needs a backup most.
        let backup = try await node.backup(await node.status().leader == nil ? .stale : .linearizable)
        let padding = [UInt8](repeating: 0, count: Int((512 - backup.fileSize % 512) % 512))
        var digest = SHA256()
        var remaining = backup.fileSize + UInt64(padding.count)
        func add(_ bytes: [UInt8]) async throws {
            digest.update(data: bytes)
            remaining -= min(remaining, UInt64(bytes.count))
            if !bytes.isEmpty { try await send(bytes, remaining) }
        }
        try await backup.write(to: add)
        try await add(padding)
        try await send(Array(digest.finalize()), 0)
    }

    /// - Returns: A future that succeeds when the call has room for the next part.
    private func send(_ part: PBSnapshotPart) -> EventLoopFuture<Void> {
        call.send(part)
        guard !call.hasEnded else { return server.loop.makeFailedFuture(EtcdError.stopped) }
        let promise = server.loop.makePromise(of: Void.self)
        waiting = (promise, server.loop.now)
        resumeReplies()
        return promise.futureResult
    }

    func resumeReplies() { if call.hasRoom { waiting.take()?.promise.succeed() } }

    /// A node has few slots for backups, so a client that does not read loses its slot.
    func tick(at now: NIODeadline) {
        guard let waiting, now - waiting.since >= server.options.limits.stall else { return }
        call.fail(EtcdError(.deadlineExceeded, "the client has stopped reading the snapshot"))
    }

    func callEnded() { waiting.take()?.promise.fail(EtcdError.stopped) }
}
#endif
