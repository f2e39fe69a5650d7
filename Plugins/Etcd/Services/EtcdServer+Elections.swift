#if Etcd
import FoundationEssentials
import RaftKeyValue
import SwiftProtobuf

extension EtcdServer {
    func unlock(_ request: PBUnlock, for call: Call) throws {
        change(.delete(DeleteRequest(try KeySpan(checking: request.key, Data()))), for: call)
    }

    /// Serves Proclaim and Resign.
    func actAsLeader(_ request: PBProclaim, for call: Call) throws {
        guard request.hasLeader else { throw EtcdError(.unknown, "\"leader\" field must be provided") }
        let put = try PutRequest(checking: request.leader.key, value: request.value, lease: request.leader.lease)
        let leads = KeyValueComparison(.key(put.key), .equal, to: .createRevision(request.leader.rev))
        guard call.method == .proclaim else {
            return change(.transaction(.init(if: [leads], then: [.delete(key: put.key)])), for: call)
        }
        batches.propose(.transaction(.init(if: [leads], then: [.put(put)])), for: call) { [self] result in
            switch result {
            case .success(.transaction(let result)) where result.succeeded:
                call.finish(with: PBHeaderReply(node.header.at(result.revision)))
            case .success: call.fail(EtcdError(.unknown, "election: not leader"))
            case .failure(let error): call.fail(error)
            }
        }
    }

    func findLeader(_ request: PBCandidate, for call: Call) {
        call.right = .read(request.queue)
        batches.read(linearizable: true, for: call) { [self] machine in
            let header = node.header.at(machine.revision)
            try findFirst(.oldest(in: request.queue), in: machine, for: call) { item in
                guard let item else { throw EtcdError(.unknown, "election: no leader") }
                call.finish(
                    with: PBLeaderReply.with {
                        $0.header = header
                        $0.kv = PBItem(item)
                    })
            }
        }
    }

    /// Passes the first item of a range on: at once if it visits few keys, and otherwise from the worker.
    /// - Parameter then: Must not keep `machine`, because it may wait for long.
    /// - Returns: Whether that has happened at once.
    @discardableResult
    func findFirst(
        _ request: RangeRequest, in machine: KeyValueMachine, for call: Call,
        then: @escaping (KeyValueItem?) throws -> Void
    ) throws -> Bool {
        guard try request.visitsFewKeys(of: machine) else {
            var search = request
            if search.revision == 0 { search.revision = machine.revision }
            worker.run(for: call, { [search] machine, _ in try machine.range(search).items.first }, then: then)
            return false
        }
        try then(try machine.range(request).items.first)
        return true
    }
}

extension RangeRequest {
    fileprivate static func oldest(in span: KeySpan, at revision: Revision = 0) -> Self {
        RangeRequest(span, revision: revision, limit: 1, sortTarget: .createRevision)
    }
}

/// A call of Observe. It sends the leader's key whenever that has a new value or is another key.
final class ElectionObserver: CallHandler, WatchReceiver {
    private let queue: KeySpan
    private let call: Call
    private let server: EtcdServer
    private let group: WatchGroup
    /// The leader that was sent last; nil while there is none.
    private var leader: (key: Data, modRevision: Revision)?

    init(_ request: PBCandidate, for call: Call, in server: EtcdServer) {
        queue = request.queue
        self.call = call
        self.server = server
        group = WatchGroup(of: call, in: server.watches)
    }

    func start() {
        guard queue.key.count <= KeyValueLimits.keyBytes else { return call.fail(EtcdError.tooLarge) }
        call.handler = self
        call.right = .read(queue)
        server.batches.read(linearizable: true, for: call) { [self] machine in
            group.open(for: self)
            report(at: machine.revision, of: machine)
        }
    }

    /// Sends the leader of a revision. While the worker searches, there is no watcher, so reports stay in order.
    private func report(at revision: Revision, of machine: KeyValueMachine) {
        do {
            let isDone = try server.findFirst(.oldest(in: queue, at: revision), in: machine, for: call) { [self] in
                if group.isEmpty { try group.add(Watcher(WatchRequest(queue, from: revision + 1), in: group)) }
                send($0.map(PBItem.init), at: revision)
            }
            if !isDone { group.removeAll() }
        } catch {
            call.fail(error)
        }
    }

    private func send(_ item: PBItem?, at revision: Revision) {
        guard let item else { return leader = nil }
        if let leader, leader == (item.key, item.modRevision) { return }
        leader = (item.key, item.modRevision)
        call.send(
            PBLeaderReply.with {
                $0.header = server.node.header.at(revision)
                $0.kv = item
            })
    }

    func handleEvents(_ events: [KeyValueEvent], through: Revision, for: Watcher, in machine: KeyValueMachine) {
        // Each report visits all candidates, so one is made for a revision, however many events it has.
        var reported: Revision = 0
        for event in events where event.revision > reported && !group.isEmpty {
            guard leader == nil || Data(event.item.key) == leader?.key else { continue }
            reported = event.revision
            // A new value of the leader needs no search.
            if leader != nil, event.kind == .put {
                send(PBItem(event.item), at: reported)
            } else {
                report(at: reported, of: machine)
            }
        }
    }

    func handleLoss(of: Watcher, before: Revision, in machine: KeyValueMachine) {
        report(at: machine.revision, of: machine)
    }
    func resumeReplies() { group.resume() }
    func callEnded() { group.close() }
}
#endif
