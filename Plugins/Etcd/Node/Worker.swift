#if Etcd
    import Dispatch
    import NIOCore
    import SwiftProtobuf

    /// Makes large replies on another thread, so that they delay no other call. One at a time, which bounds their
    /// memory.
    final class Worker {
        private typealias Job = (call: Call, start: () -> Void)

        /// The number of jobs that may wait. Each keeps a copy of the state machine.
        private static var maximumJobs: Int { 4096 }

        /// Runs work on the other thread. Tests replace it.
        var offload: (@escaping @Sendable () -> Void) -> Void

        private let loop: any EventLoop
        private let limits: Limits
        private var jobs: [Job] = []
        private var isBusy = false

        init(on loop: any EventLoop, _ limits: Limits) {
            let queue = DispatchQueue(label: "etcd-worker")
            offload = { queue.async(execute: $0) }
            self.loop = loop
            self.limits = limits
        }

        /// Ends a call with the result of `work`.
        func finish(_ call: Call, with work: @escaping @Sendable () throws -> some Message) {
            run(for: call) { [format = call.format] in
                try format.encode(try work())
            } then: { (reply: ByteBuffer) in
                call.send(encoded: reply)
                call.finish()
            }
        }

        /// Passes the result of `work` on, unless the call has ended. Errors end the call.
        func run<Value: Sendable>(
            for call: Call, _ work: @escaping @Sendable () throws -> Value, then: @escaping (Value) throws -> Void
        ) {
            let bytes = jobs.reduce(call.requestBytes) { $0 + $1.call.requestBytes }
            guard jobs.count < Self.maximumJobs, bytes <= limits.pendingBytes else {
                return call.fail(EtcdError.tooManyRequests)
            }
            // The default timeout is meant for a cluster that does not answer.
            call.expiry = nil
            let start = { [self] in
                let promise = loop.makePromise(of: Value.self)
                offload { promise.completeWith(Result(catching: work)) }
                promise.futureResult.assumeIsolated().whenComplete { [self] result in
                    do { if !call.hasEnded { try then(try result.get()) } } catch { call.fail(error) }
                    becomeIdle()
                }
            }
            jobs.append((call, start))
            startNext()
        }

        private func startNext() {
            guard !isBusy else { return }
            jobs.removeAll { $0.call.hasEnded }
            guard !jobs.isEmpty else { return }
            isBusy = true
            guard
                let index = jobs.firstIndex(where: { $0.call.connection.hasRoom && $0.call.connection.server.hasRoom })
            else {
                loop.assumeIsolated().scheduleTask(in: .milliseconds(5)) { [self] in becomeIdle() }
                return
            }
            jobs.remove(at: index).start()
        }

        private func becomeIdle() {
            isBusy = false
            startNext()
        }
    }
#endif
