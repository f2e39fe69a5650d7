import RaftCore

/// Carries out the actions of a ``LockHolder`` with tasks, a clock and a cluster.
struct LockDriver<Value: Sendable>: Sendable {
    typealias Work = @Sendable (_ token: Revision, LeaseID) async throws -> Value

    private enum Input {
        case wake
        case reply(LockHolder.Reply, id: Int)
        case workReturned(Result<Value, any Error>)
        case stop(cancellingWork: Bool)
    }

    private let holder: LockHolder
    private let store: KeyValueStore
    private let work: Work
    /// Each request and each timer posts once, and the holder bounds their number.
    private let inputs = AsyncStream<Input>.makeStream()
    /// Gets each new deadline of the holder.
    var onRenewal: (@Sendable (ContinuousClock.Instant) -> Void)?

    init(_ holder: LockHolder, store: KeyValueStore, work: @escaping Work) {
        self.holder = holder
        self.store = store
        self.work = work
    }

    /// Returns the result of the work, after the release. Call it once.
    func run() async throws -> Value {
        try Task.checkCancellation()
        // A task of its own, because renewals and the release must go on after the caller is cancelled.
        let loop = Task { try await drive() }
        return try await withTaskCancellationHandler {
            try await loop.value
        } onCancel: {
            post(.stop(cancellingWork: true))
        }
    }

    /// Makes ``run()`` throw `CancellationError` if the work has not started. Work that runs is left alone.
    func stopWaiting() { post(.stop(cancellingWork: false)) }

    private func post(_ input: Input) { inputs.continuation.yield(input) }

    private func drive() async throws -> Value {
        var holder = holder
        var requests: [Int: Task<Void, Never>] = [:]
        var working: Task<Void, Never>?
        var timer: Task<Void, any Error>?
        var result = Result<Value, any Error>.failure(CancellationError())
        defer {
            timer?.cancel()
            inputs.continuation.finish()
        }
        post(.wake)
        for await input in inputs.stream {
            // The times are read in this order, and before a request is sent, so a pause only shortens what is left.
            let instant = ContinuousClock.now
            let now = store.clock.now()
            let formerDeadline = holder.deadline
            let actions: [LockHolder.Action]
            switch input {
            case .wake: actions = holder.advance(to: now)
            case .reply(let reply, let id):
                requests[id] = nil
                actions = holder.receive(reply, to: id, at: now)
            case .workReturned(let returned):
                result = returned
                actions = holder.release(at: now)
            case .stop(let cancellingWork):
                if cancellingWork { working?.cancel() }
                actions = working == nil ? holder.release(at: now) : []
            }
            if let deadline = holder.deadline, deadline != formerDeadline { onRenewal?(instant + (deadline - now)) }
            for action in actions {
                switch action {
                case .send(let request, let id): requests[id] = Task { post(.reply(await send(request), id: id)) }
                case .abandon(let id): requests.removeValue(forKey: id)?.cancel()
                case .startWork(let token, let lease):
                    working = Task {
                        do { post(.workReturned(.success(try await work(token, lease)))) } catch {
                            post(.workReturned(.failure(error)))
                        }
                    }
                case .cancelWork: working?.cancel()
                case .end(let error?): throw error
                case .end(nil): return try result.get()
                }
            }
            timer?.cancel()
            timer = holder.nextWake.map { time in
                Task {
                    try await store.clock.sleepUntil(time)
                    post(.wake)
                }
            }
        }
        return try result.get()
    }

    private func send(_ request: LockHolder.Request) async -> LockHolder.Reply {
        do {
            switch request {
            case .command(let command): return .output(try await store.cluster.propose(command))
            case .query(let query): return .answer(try await store.cluster.query(query, .linearizable))
            case .watch(let key, let revision):
                // A graceful shutdown finishes the streams of its tasks, but a holder must still notice a lost lock.
                let watch = Task.detached { [store] in
                    try await store.watch(key, from: revision).contains { $0.kind == .delete }
                }
                let isDeleted = try await withTaskCancellationHandler {
                    try await watch.value
                } onCancel: {
                    watch.cancel()
                }
                return isDeleted ? .changed : .failed(RaftError(.connectionLost, "the watch was closed"))
            }
        } catch KeyValueError.Code.compacted {
            return .changed
        } catch {
            return .failed(error as? RaftError ?? RaftError(.refused, "\(error)"))
        }
    }
}
