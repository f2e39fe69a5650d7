#if Etcd
    import Dispatch
    import NIOCore
    import SwiftProtobuf

    /// Makes large replies on another thread, so that they delay no other call. One at a time, which bounds their
    /// memory.
    final class Worker {
        private typealias Job = (call: Call, work: @Sendable () throws -> ByteBuffer)

        /// The number of jobs that may wait. Each keeps a copy of the state machine.
        private static var maximumJobs: Int { 4096 }

        private let loop: any EventLoop
        private let queue = DispatchQueue(label: "etcd-worker")
        private var jobs: [Job] = []
        private var isBusy = false

        init(on loop: any EventLoop) { self.loop = loop }

        /// Ends a call with the result of `work`.
        func finish(_ call: Call, with work: @escaping @Sendable () throws -> some Message) {
            guard jobs.count < Self.maximumJobs else { return call.fail(EtcdError.tooManyRequests) }
            // The default timeout is meant for a cluster that does not answer.
            call.expiry = nil
            jobs.append((call, { [format = call.format] in try format.encode(try work()) }))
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
            let (call, work) = jobs.remove(at: index)
            let promise = loop.makePromise(of: ByteBuffer.self)
            queue.async { promise.completeWith(Result(catching: work)) }
            promise.futureResult.assumeIsolated().whenComplete { [self] result in
                do { call.send(encoded: try result.get()) } catch { call.fail(error) }
                call.finish()
                becomeIdle()
            }
        }

        private func becomeIdle() {
            isBusy = false
            startNext()
        }
    }
#endif
