#if Etcd
    import Dispatch
    import NIOCore
    import RaftCore
    import RaftKeyValue
    import SwiftProtobuf

    /// Makes large replies on another thread, so that they delay no other call. One at a time, which bounds their
    /// memory, and connections take turns.
    ///
    /// A job gets the node's state when its turn comes, which is at least as fresh as the one that its call has seen. A
    /// copy for each waiting job would keep old values in memory.
    final class Worker {
        private struct Job {
            let call: Call
            let bytes: Int
            let start: (KeyValueMachine) -> Void
        }

        /// Runs work on the other thread. Tests replace it.
        var offload: (@escaping @Sendable () -> Void) -> Void

        private let node: LoopNode
        private var jobs = FairQueue<ObjectIdentifier, Job>()
        private var isBusy = false

        init(_ node: LoopNode) {
            let queue = DispatchQueue(label: "etcd-worker")
            offload = { queue.async(execute: $0) }
            self.node = node
        }

        /// Ends a call with the result of `work`.
        func finish(_ call: Call, with work: @escaping @Sendable (KeyValueMachine) throws -> some Message) {
            finish(call, withPieces: { [format = call.format] in [try format.encode(try work($0))] })
        }

        /// Ends a call with a reply that `work` has encoded.
        func finish(_ call: Call, withPieces work: @escaping @Sendable (KeyValueMachine) throws -> [ByteBuffer]) {
            run(for: call, work) { pieces in
                for piece in pieces { call.send(encoded: piece) }
                call.finish()
            }
        }

        /// Passes the result of `work` on, unless the call has ended. Errors end the call.
        func run<Value: Sendable>(
            for call: Call, _ work: @escaping @Sendable (KeyValueMachine) throws -> Value,
            then: @escaping (Value) throws -> Void
        ) {
            let bytes = call.requestBytes
            guard call.connection.hold(bytes, for: .reads) else { return call.fail(EtcdError.tooManyRequests) }
            // The default timeout is meant for a cluster that does not answer.
            call.expiry = nil
            let start = { [self] (machine: KeyValueMachine) in
                let promise = node.loop.makePromise(of: Value.self)
                offload { promise.completeWith(Result { try work(machine) }) }
                promise.futureResult.assumeIsolated().whenComplete { [self] result in
                    do { if !call.hasEnded { try then(try result.get()) } } catch { call.fail(error) }
                    becomeIdle()
                }
            }
            jobs.append(Job(call: call, bytes: bytes, start: start), for: ObjectIdentifier(call.connection))
            startNext()
        }

        private func startNext() {
            guard !isBusy else { return }
            while let job = jobs.popFirst(where: { $0.call.hasEnded || $0.call.connection.hasRoomForLargeReply }) {
                job.call.connection.release(job.bytes, for: .reads)
                if !job.call.hasEnded { return start(job) }
            }
            guard !jobs.isEmpty else { return }
            isBusy = true
            node.loop.assumeIsolated().scheduleTask(in: .milliseconds(5)) { [self] in becomeIdle() }
        }

        private func start(_ job: Job) {
            isBusy = true
            node.copyState(linearizable: false) { [self] result in
                do {
                    job.start(try result.get())
                } catch {
                    job.call.fail(error)
                    becomeIdle()
                }
            }
        }

        private func becomeIdle() {
            isBusy = false
            startNext()
        }
    }
#endif
