#if Etcd
import FoundationEssentials
import NIOCore
import RaftKeyValue
import SwiftProtobuf

/// A call of Lock or Campaign. It creates a key, and waits until that is the oldest one of its name.
///
/// The keys are those of etcd's Go library, so its clients can compete with these calls.
///
/// Calls with the same name and lease share a key, such as a call that hangs on one member and its retry on
/// another. Each of them writes the key. So the store can tell whether a call that leaves was the only one.
final class Candidacy: CallHandler, WatchReceiver {
    private var request: PBCandidate
    private let call: Call
    private let server: EtcdServer
    private let group: WatchGroup
    /// The key in the queue, until the client has been notified that it is the first.
    private var own: KeyValueItem?
    /// Whether this call has certainly created the key.
    private var hasCreatedKey = false

    init(_ request: PBCandidate, for call: Call, in server: EtcdServer) {
        self.request = request
        self.call = call
        self.server = server
        group = WatchGroup(of: call, in: server.watches)
    }

    func start() throws {
        call.handler = self
        call.right = .read(request.queue)
        guard request.lease == 0 else { return try enter(with: LeaseID(rawValue: request.lease)) }
        propose(.grant(.random(), timeToLive: .seconds(60))) { [self] output in
            if case .granted(let lease, _) = output, !call.hasEnded { try enter(with: lease.id) }
        }
    }

    private func enter(with lease: LeaseID) throws {
        let put = try PutRequest(
            checking: request.name + Data("/\(lease)".utf8), value: call.method == .lock ? Data() : request.value,
            lease: lease.rawValue)
        // The call may wait for any time, and no limit counts its request then.
        request.value = Data()
        let isNew = KeyValueComparison(.key(put.key), .equal, to: .createRevision(0))
        let get = KeyValueOperation.get(key: put.key)
        // A key that exists keeps its place, and may get a new value from a campaign.
        var again = put
        again.keepsValue = call.method == .lock
        let join = KeyValueTransaction(if: [isNew], then: [.put(put), get], else: [.put(again), get])
        propose(.transaction(join)) { [self] output in
            guard case .transaction(let result) = output, case .range(let range)? = result.results.last else {
                return
            }
            hasCreatedKey = result.succeeded
            own = range.items.first
            own?.value = []
            if call.hasEnded { leave() } else { check(linearizable: true) }
        }
    }

    /// Completes the call if no key is older. Otherwise waits for the deletion of the next older key, or of its own.
    ///
    /// Only the answer needs a linearizable read. So a candidate keeps its place while the cluster has no leader.
    private func check(linearizable: Bool) {
        group.removeAll()
        server.batches.read(linearizable: linearizable, for: call) { [self] machine in
            guard let own else { return }
            guard try machine.range(RangeRequest(.key(own.key))).items.first?.createRevision == own.createRevision
            else {
                self.own = nil
                throw EtcdError(.unknown, "mutex: session is expired")
            }
            var older = RangeRequest(
                request.queue, limit: 1, sortTarget: .createRevision, isDescending: true, keysOnly: true)
            older.maxCreateRevision = own.createRevision - 1
            let revision = machine.revision
            try server.findFirst(older, in: machine, for: call) { [self] before in
                guard let before else {
                    return linearizable ? win(own, at: revision) : check(linearizable: true)
                }
                if group.receiver == nil { group.open(for: self) }
                for key in [before.key, own.key] {
                    try group.add(Watcher(WatchRequest(.key(key), from: revision + 1, omitting: [.put]), in: group))
                }
            }
        }
    }

    private func win(_ item: KeyValueItem, at revision: Revision) {
        own = nil
        let header = server.node.header.at(revision)
        let key = Data(item.key)
        guard call.method == .campaign else {
            return call.finish(
                with: PBLockReply.with {
                    $0.header = header
                    $0.key = key
                })
        }
        var reply = PBCampaignReply()
        reply.header = header
        reply.leader.name = request.name
        reply.leader.key = key
        reply.leader.rev = item.createRevision
        reply.leader.lease = item.lease?.rawValue ?? 0
        call.finish(with: reply)
    }

    /// Deletes the key of a failed call, if that call created it and no other call has used it since.
    ///
    /// Any other key may be that of a lock which the client holds. It is deleted by Unlock, or when its lease expires.
    private func leave() {
        guard let own = own.take(), hasCreatedKey else { return }
        let isUnused = KeyValueComparison(.key(own.key), .equal, to: .modRevision(own.createRevision))
        let delete = KeyValueTransaction(if: [isUnused], then: [.delete(key: own.key)])
        server.batches.propose(.checked(.transaction(delete), caller: call.caller), for: nil) { _ in }
    }

    /// Proposes a command that may be applied twice, and repeats it once if its outcome is unknown.
    ///
    /// So the call survives a change of leader. A key that the repeat finds counts as that of another call.
    /// - Parameter command: Made anew for the repeat, so that a grant has another number.
    private func propose(
        _ command: @autoclosure @escaping () -> KeyValueCommand, isRepeat: Bool = false,
        then: @escaping (KeyValueOutput) throws -> Void
    ) {
        server.batches.propose(command(), for: call) { [self] result in
            switch result {
            case .success(let output): do { try then(output) } catch { call.fail(error) }
            case .failure(let error) where error == .timedOut && !isRepeat:
                server.loop.assumeIsolated().scheduleTask(in: .milliseconds(20)) { [self] in
                    if !call.hasEnded { propose(command(), isRepeat: true, then: then) }
                }
            // The first attempt may have had its effect, unless the lease is gone.
            case .failure(let error): call.fail(isRepeat && error.code != .notFound ? EtcdError.timedOut : error)
            }
        }
    }

    func handleEvents(_: [KeyValueEvent], through: Revision, for: Watcher, in: KeyValueMachine) {
        check(linearizable: false)
    }
    func handleLoss(of: Watcher, before: Revision, in: KeyValueMachine) { check(linearizable: false) }
    func resumeReplies() { group.resume() }

    func callEnded() {
        group.close()
        leave()
    }
}

extension PBCandidate {
    /// The span of the keys of all candidates.
    var queue: KeySpan { .prefix(name.array + "/".utf8) }
}
#endif
