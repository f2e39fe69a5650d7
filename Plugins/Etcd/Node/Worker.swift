#if Etcd
import Dispatch
import NIOCore
import RaftCore
import RaftKeyValue
import SwiftProtobuf

/// Builds replies on another thread, so that they do not delay the event loop.
///
/// Workers that share a slot run one step at a time, round robin, and so do the connections of each. A step is a whole
/// job, or one page of a list. ``UnfinishedLists`` bounds the memory of the lists between their pages.
///
/// A job gets the node's state when it starts, which is at least as fresh as the one that its call has seen. A view
/// for each queued job would keep old values in memory. A job is cancelled when its call is closed.
final class Worker {
    typealias Work<Value> = @Sendable (KeyValueMachine, ReplyBudget) throws -> Value

    /// The result of one step of a job.
    enum Step<Value: Sendable>: Sendable {
        case done(Value)
        /// The job holds `bytes` of its reply, and `next` builds the next page from the same state.
        case paused(bytes: Int, next: @Sendable () throws -> Step)
    }

    private struct Job {
        let call: Call
        let bytes: Int
        let isList: Bool
        /// Whether the job must wait until the unsent replies are below their limit.
        let needsCapacity: Bool
        let start: (KeyValueMachine, ReplyBudget) -> Void
    }

    /// A list between two pages.
    private struct PausedList {
        let call: Call
        let bytes: Int
        /// Whether it has already built a page beyond ``Limits/reducedReplyBytes``. Only the oldest list does that.
        let isLong: Bool
        let resume: () -> Void
        /// Queues the job again, without its pages and its state.
        let restart: () -> Void
    }

    /// Runs work on the other thread. Tests replace it.
    var offload: (@escaping @Sendable () -> Void) -> Void

    private let node: LoopNode
    private let slots: SharedLimit
    private let lists: UnfinishedLists
    private var jobs = FairQueue<ObjectIdentifier, Job>()
    /// The lists of this worker that are in `lists` and not running, the next one first.
    private var paused: [PausedList] = []
    /// Whether a queued job goes before a paused list. They alternate, so that neither starves.
    private var prefersQueued = true
    /// The time since which the unsent replies have been at their limit while lists were paused.
    private var blockedSince: NIODeadline?
    /// Whether the worker has the slot, or waits for it.
    private var isBusy = false
    private var isPolling = false

    init(_ node: LoopNode, on queue: DispatchQueue, slots: SharedLimit, lists: UnfinishedLists) {
        offload = { queue.async(execute: $0) }
        self.node = node
        self.slots = slots
        self.lists = lists
    }

    // MARK: Jobs

    /// Completes a call with the result of `work`.
    func finish<Reply: Message>(_ call: Call, with work: @escaping Work<Reply>) {
        run(for: call, { [format = call.format] in try format.encode(try work($0, $1)) }) {
            call.finish(withPieces: [$0])
        }
    }

    /// Completes a call with a list that `work` encodes page by page.
    func finish(_ call: Call, withList work: @escaping Work<ListReply.Step>) {
        enqueue(for: call, isList: true, work) { call.finish(withPieces: $0) }
    }

    /// Passes the result of `work` on, unless the call is closed. An error fails the call.
    /// - Parameter state: A state that the call may read. An idle worker uses it, and skips the request to the node.
    func run<Value: Sendable>(
        for call: Call, in state: KeyValueMachine? = nil, _ work: @escaping Work<Value>,
        then: @escaping (Value) throws -> Void
    ) {
        enqueue(for: call, in: state, isList: false, { .done(try work($0, $1)) }, then: then)
    }

    private func enqueue<Value>(
        for call: Call, in state: KeyValueMachine? = nil, isList: Bool, needsCapacity: Bool = false,
        _ work: @escaping Work<Step<Value>>, then: @escaping (Value) throws -> Void
    ) {
        let bytes = call.requestBytes
        guard call.connection.hold(bytes, for: .reads) else { return call.fail(EtcdError.tooManyRequests) }
        // The default timeout is meant for a cluster that does not answer.
        call.expiry = nil
        let restart = { [self] in enqueue(for: call, isList: isList, needsCapacity: true, work, then: then) }
        let start = { [self] (machine: KeyValueMachine, budget: ReplyBudget) in
            runStep(for: call, { try work(machine, budget) }, restart: restart) { result in
                if budget.isReduced, case .failure(let error) = result, EtcdError(error) == .replyTooLarge {
                    return restart()
                }
                do { if !call.hasEnded { try then(try result.get()) } } catch { call.fail(error) }
            }
        }
        let job = Job(call: call, bytes: bytes, isList: isList, needsCapacity: needsCapacity, start: start)
        jobs.append(job, for: ObjectIdentifier(call.connection))
        guard let state, jobs.count == 1, !isBusy, slots.reserve(1) else { return requestSlot() }
        isBusy = true
        useSlot(in: state)
    }

    /// Runs a step on the other thread, and then releases the slot. `done` gets the result of the job's last step.
    private func runStep<Value>(
        for call: Call, isLong: Bool = false, _ step: @escaping @Sendable () throws -> Step<Value>,
        restart: @escaping () -> Void, done: @escaping (Result<Value, any Error>) -> Void
    ) {
        let promise = node.loop.makePromise(of: Step<Value>.self)
        let cancellation = QueryCancellation()
        call.cancellation = cancellation
        if call.hasEnded { cancellation.cancel() }
        offload { promise.completeWith(Result { try cancellation.run(step) }) }
        promise.futureResult.assumeIsolated().whenComplete { [self] result in
            switch result {
            case .success(.paused(let bytes, let next)):
                lists.update(call, bytes: bytes)
                let resume = { [self] in
                    let isLong = bytes >= call.connection.server.options.limits.reducedReplyBytes
                    runStep(for: call, isLong: isLong, next, restart: restart, done: done)
                }
                paused.append(PausedList(call: call, bytes: bytes, isLong: isLong, resume: resume, restart: restart))
            case .success(.done(let value)):
                lists.remove(call)
                done(.success(value))
            case .failure(let error):
                lists.remove(call)
                done(.failure(error))
            }
            releaseSlot()
        }
    }

    // MARK: The slot

    private func requestSlot() {
        guard !isBusy, !jobs.isEmpty || !paused.isEmpty else { return }
        isBusy = true
        slots.waitForCapacity(on: node.loop, adding: 1) { [self] in useSlot() }
    }

    private func releaseSlot() {
        slots.add(-1)
        isBusy = false
        requestSlot()
    }

    private func useSlot(in state: KeyValueMachine? = nil) {
        dropPausedLists()
        let next = paused.firstIndex(where: isReady)
        if prefersQueued || next == nil, let job = popReadyJob() {
            prefersQueued = false
            return start(job, in: state)
        }
        if let next {
            prefersQueued = true
            return paused.remove(at: next).resume()
        }
        slots.add(-1)
        isBusy = false
        // Nothing announces that a job has become ready.
        guard !isPolling, !jobs.isEmpty || !paused.isEmpty else { return }
        isPolling = true
        node.loop.assumeIsolated().scheduleTask(in: .milliseconds(5)) { [self] in
            isPolling = false
            requestSlot()
        }
    }

    // MARK: Queued jobs

    private func popReadyJob() -> Job? {
        while let job = jobs.popFirst(where: { $0.call.hasEnded || isReady($0) }) {
            job.call.connection.release(job.bytes, for: .reads)
            if !job.call.hasEnded { return job }
        }
        return nil
    }

    private func isReady(_ job: Job) -> Bool {
        let connection = job.call.connection
        guard connection.hasCapacity, !job.needsCapacity || connection.server.hasCapacity else { return false }
        guard job.isList else { return true }
        let limit = connection.server.options.limits.listsOfConnection
        return lists.hasCapacity && paused.count { $0.call.connection === connection } < limit
    }

    private func start(_ job: Job, in state: KeyValueMachine?) {
        // A short list must not wait until other clients have read their long ones.
        let server = job.call.connection.server
        let limits = server.options.limits
        let budget =
            server.hasCapacity
            ? ReplyBudget(bytes: limits.replyBytes) : ReplyBudget(bytes: limits.reducedReplyBytes, isReduced: true)
        if let state { return job.start(state, budget) }
        node.copyState(linearizable: false) { [self] result in
            do {
                let machine = try result.get()
                if let right = job.call.right { try machine.require(right, of: job.call.caller) }
                job.start(machine, budget)
            } catch {
                job.call.fail(error)
                releaseSlot()
            }
        }
    }

    // MARK: Paused lists

    private func isReady(_ list: PausedList) -> Bool {
        !waitsForReaders(list) && lists.mayGrow(list.call)
    }

    /// Returns whether a list is about to become long while the unsent replies are at their limit.
    private func waitsForReaders(_ list: PausedList) -> Bool {
        let connection = list.call.connection
        guard !list.isLong, list.bytes >= connection.server.options.limits.reducedReplyBytes else { return false }
        return !connection.hasCapacity || !connection.server.hasCapacity
    }

    /// Drops the lists of closed calls, and restarts those that slow readers have blocked for a second. Their states
    /// would otherwise retain old values for as long as those clients like.
    private func dropPausedLists() {
        let now = node.loop.now
        blockedSince = paused.contains(where: waitsForReaders) ? blockedSince ?? now : nil
        let isOverdue = now - (blockedSince ?? now) >= .seconds(1)
        for list in exchange(&paused, with: []) {
            guard list.call.hasEnded || isOverdue && waitsForReaders(list) else {
                paused.append(list)
                continue
            }
            lists.remove(list.call)
            if !list.call.hasEnded { list.restart() }
        }
    }
}

extension Call {
    /// Sends the only reply, which is already encoded.
    func finish(withPieces pieces: [ByteBuffer]) {
        for piece in pieces { send(encoded: piece) }
        finish()
    }
}
#endif
