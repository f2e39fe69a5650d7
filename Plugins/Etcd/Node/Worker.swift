#if Etcd
import Dispatch
import NIOCore
import RaftCore
import RaftKeyValue
import SwiftProtobuf

/// Makes large replies on another thread, so that they delay no other call. The workers of all event loops
/// make one at a time, which bounds their memory. Workers take turns, and so do the connections of each.
///
/// A job gets the node's state when its turn comes, which is at least as fresh as the one that its call has seen. A
/// copy for each waiting job would keep old values in memory. A running job is cancelled when its call ends.
final class Worker {
    typealias Work<Value> = @Sendable (KeyValueMachine, ReplyRoom) throws -> Value

    private struct Job {
        let call: Call
        let bytes: Int
        /// Whether the job has found a reduced room too small.
        let needsRoom: Bool
        let start: (KeyValueMachine, ReplyRoom) -> Void

        var isReady: Bool { call.connection.hasRoom && (!needsRoom || call.connection.server.hasRoom) }
    }

    /// Runs work on the other thread. Tests replace it.
    var offload: (@escaping @Sendable () -> Void) -> Void

    private let node: LoopNode
    private let slots: SharedLimit
    private var jobs = FairQueue<ObjectIdentifier, Job>()
    private var isBusy = false

    init(_ node: LoopNode, slots: SharedLimit) {
        let queue = DispatchQueue(label: "etcd-worker")
        offload = { queue.async(execute: $0) }
        self.node = node
        self.slots = slots
    }

    /// Ends a call with the result of `work`.
    func finish<Reply: Message>(_ call: Call, with work: @escaping Work<Reply>) {
        finish(call, withPieces: { [format = call.format] in [try format.encode(try work($0, $1))] })
    }

    /// Ends a call with a reply that `work` has encoded.
    func finish(_ call: Call, withPieces work: @escaping Work<[ByteBuffer]>) {
        run(for: call, work) { pieces in
            for piece in pieces { call.send(encoded: piece) }
            call.finish()
        }
    }

    /// Passes the result of `work` on, unless the call has ended. Errors end the call.
    func run<Value: Sendable>(
        for call: Call, needsRoom: Bool = false, _ work: @escaping Work<Value>,
        then: @escaping (Value) throws -> Void
    ) {
        let bytes = call.requestBytes
        guard call.connection.hold(bytes, for: .reads) else { return call.fail(EtcdError.tooManyRequests) }
        // The default timeout is meant for a cluster that does not answer.
        call.expiry = nil
        let start = { [self] (machine: KeyValueMachine, room: ReplyRoom) in
            let promise = node.loop.makePromise(of: Value.self)
            let cancellation = QueryCancellation()
            call.cancellation = cancellation
            if call.hasEnded { cancellation.cancel() }
            offload { promise.completeWith(Result { try cancellation.run { try work(machine, room) } }) }
            promise.futureResult.assumeIsolated().whenComplete { [self] result in
                if room.isReduced, case .failure(let error) = result, EtcdError(error) == .replyTooLarge {
                    run(for: call, needsRoom: true, work, then: then)
                } else {
                    do { if !call.hasEnded { try then(try result.get()) } } catch { call.fail(error) }
                }
                endJob()
            }
        }
        let job = Job(call: call, bytes: bytes, needsRoom: needsRoom, start: start)
        jobs.append(job, for: ObjectIdentifier(call.connection))
        startNext()
    }

    private func startNext() {
        guard !jobs.isEmpty, !exchange(&isBusy, with: true) else { return }
        slots.waitForRoom(on: node.loop, adding: 1) { [self] in useSlot() }
    }

    private func useSlot() {
        while let job = jobs.popFirst(where: { $0.call.hasEnded || $0.isReady }) {
            job.call.connection.release(job.bytes, for: .reads)
            if !job.call.hasEnded { return start(job) }
        }
        slots.add(-1)
        guard !jobs.isEmpty else { return becomeIdle() }
        node.loop.assumeIsolated().scheduleTask(in: .milliseconds(5)) { [self] in becomeIdle() }
    }

    private func start(_ job: Job) {
        // A short list must not wait until other clients have read their long ones.
        let server = job.call.connection.server
        let bytes = server.options.limits.replyBytes
        let room = server.hasRoom ? ReplyRoom(bytes: bytes) : ReplyRoom(bytes: bytes / 16, isReduced: true)
        node.copyState(linearizable: false) { [self] result in
            do {
                let machine = try result.get()
                if let right = job.call.right { try machine.require(right, of: job.call.caller) }
                job.start(machine, room)
            } catch {
                job.call.fail(error)
                endJob()
            }
        }
    }

    private func endJob() {
        slots.add(-1)
        becomeIdle()
    }

    private func becomeIdle() {
        isBusy = false
        startNext()
    }
}
#endif
