import RaftCore
import RaftTesting

@testable import RaftKeyValue

/// Holders of one lock and a store, in which the test decides when time passes and what becomes of each request.
final class LockScene {
    /// The fate of a request.
    enum Network {
        case healthy
        /// Requests wait until the network changes.
        case stalled
        /// Requests are applied, and their replies wait until the network changes.
        case slowReplies
        /// Requests are applied, and the holder is told that the outcome is unknown.
        case losesReplies
        case fails(RaftError)
    }

    final class Holder {
        fileprivate var logic: LockHolder
        fileprivate var requests: [(id: Int, request: LockHolder.Request)] = []
        fileprivate var replies: [(id: Int, reply: LockHolder.Reply)] = []
        var network = Network.healthy
        /// The reply of every watch, instead of the true one.
        var watchReply: LockHolder.Reply?
        var watchesHang = false
        var isFrozen = false
        fileprivate(set) var sent: [LockHolder.Request] = []
        fileprivate(set) var token: Revision?
        fileprivate(set) var cancelledAt: Duration?
        fileprivate(set) var hasEnded = false
        fileprivate(set) var error: (any Error)?

        fileprivate init(_ logic: LockHolder) { self.logic = logic }

        var deadline: Duration? { logic.deadline }
        var openRequests: Int { requests.count + replies.count }
        var code: KeyValueError.Code? { (error as? KeyValueError)?.code }
    }

    private(set) var cluster = TestCluster(KeyValueMachine())
    private(set) var now = Duration.zero
    private(set) var holders: [Holder] = []

    var store: KeyValueStore { KeyValueStore(cluster) }

    /// The keys of the lock, oldest first.
    var queue: [KeyValueItem] {
        get async throws { try await store.range(RangeRequest(.all, sortTarget: .createRevision)).items }
    }

    /// Adds a holder with a time to live of 10 seconds.
    @discardableResult
    func add(timeout: Duration? = nil, network: Network = .healthy) async -> Holder {
        let seed = UInt64(holders.count) << 32
        let holder = Holder(LockHolder(name: Array("job".utf8), timeToLive: .seconds(10), timeout: timeout, seed: seed))
        holder.network = network
        holders.append(holder)
        perform(holder.logic.advance(to: now), for: holder)
        await settle()
        return holder
    }

    func release(_ holder: Holder) async {
        perform(holder.logic.release(at: now), for: holder)
        await settle()
    }

    /// Delivers the replies that wait. The requests that follow from them meet `network`.
    func deliverReplies(to holder: Holder, then network: Network) async {
        for (id, reply) in holder.replies { perform(holder.logic.receive(reply, to: id, at: now), for: holder) }
        holder.replies = []
        holder.network = network
        await settle()
    }

    /// Continues with a state as a restore from a backup leaves it.
    func restore(_ backup: KeyValueMachine) {
        var machine = backup
        machine.restart(at: .zero)
        cluster = TestCluster(machine)
        for holder in holders { holder.replies = [] }
    }

    /// Lets time pass. Holders wake exactly when they have asked for it.
    func pass(_ duration: Duration) async {
        let end = now + duration
        await settle()
        while now < end {
            let wakes = holders.filter { !$0.isFrozen }.compactMap(\.logic.nextWake)
            let next = min(wakes.min() ?? end, now + .milliseconds(250), end)
            cluster.advance(by: next - now)
            now = next
            await settle()
        }
    }

    /// Runs until no holder can do more without time passing.
    func settle() async {
        var hasMoved = true
        while hasMoved {
            hasMoved = false
            for holder in holders where !holder.isFrozen {
                if await serve(holder) { hasMoved = true }
                if let wake = holder.logic.nextWake, wake <= now {
                    perform(holder.logic.advance(to: now), for: holder)
                    hasMoved = true
                }
            }
        }
    }

    /// Applies one request, or delivers one reply.
    private func serve(_ holder: Holder) async -> Bool {
        if case .stalled = holder.network { return false }
        for (index, (id, request)) in holder.requests.enumerated() {
            guard let reply = await reply(to: request, of: holder) else { continue }
            holder.requests.remove(at: index)
            holder.replies.append((id, reply))
            return true
        }
        if case .slowReplies = holder.network { return false }
        guard !holder.replies.isEmpty else { return false }
        let (id, reply) = holder.replies.removeFirst()
        perform(holder.logic.receive(reply, to: id, at: now), for: holder)
        return true
    }

    private func reply(to request: LockHolder.Request, of holder: Holder) async -> LockHolder.Reply? {
        if case .fails(let error) = holder.network { return .failed(error) }
        let reply: LockHolder.Reply
        do throws(RaftError) {
            switch request {
            case .command(let command): reply = .output(try await cluster.propose(command))
            case .query(let query): reply = .answer(try await cluster.query(query))
            case .watch(let key, let revision):
                if holder.watchesHang || holder.watchReply != nil { return holder.watchReply }
                let page = try? cluster.machine.events(in: .key(key), from: revision, withPrevious: false)
                return page?.events.contains { $0.kind == .delete } ?? true ? .changed : nil
            }
        } catch {
            reply = .failed(error)
        }
        if case .losesReplies = holder.network { return .failed(RaftError(.unknown, "the leader was lost")) }
        return reply
    }

    private func perform(_ actions: [LockHolder.Action], for holder: Holder) {
        for action in actions {
            switch action {
            case .send(let request, let id):
                holder.requests.append((id, request))
                holder.sent.append(request)
            case .abandon(let id):
                holder.requests.removeAll { $0.id == id }
                holder.replies.removeAll { $0.id == id }
            case .startWork(let token, _): holder.token = token
            case .cancelWork: holder.cancelledAt = now
            case .end(let error):
                holder.hasEnded = true
                holder.error = error
            }
        }
    }
}
