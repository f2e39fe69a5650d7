#if Etcd
import FoundationEssentials
import RaftCore
import RaftKeyValue
import SwiftProtobuf

extension EtcdServer {
    func grant(_ grant: PBGrant, for call: Call) {
        // The log keeps nanoseconds in 64 bits. One second above the limit fits, and is rejected as any larger time.
        let seconds = min(max(0, grant.ttl), KeyValueLimits.timeToLive.upperBound.components.seconds + 1)
        change(.grant(LeaseID(number: grant.id) ?? .random(), timeToLive: .seconds(seconds)), for: call)
    }

    func describeLease(_ request: PBLease, for call: Call) {
        call.right = request.keys ? .keysOfLease(LeaseID(rawValue: request.id)) : .anyUser
        batches.read(linearizable: true, for: call) { [self] machine in
            var reply = PBTimeToLiveReply()
            reply.header = node.header.at(machine.revision)
            reply.id = request.id
            reply.ttl = -1
            guard let lease = machine.lease(LeaseID(rawValue: request.id)) else { return call.finish(with: reply) }
            node.run {
                try await $0.logTime()
            } then: { [self] now in
                do { reply.ttl = max(0, (lease.deadline - (try now.get())).components.seconds) } catch {
                    return call.fail(error)
                }
                reply.grantedTtl = lease.timeToLive.components.seconds
                guard request.keys, lease.keyCount > 0 else { return call.finish(with: reply) }
                worker.finish(call) { [reply] machine, budget in
                    let keys = machine.keys(of: lease.id, cutAt: budget.itemBytes)
                    guard keys.count == machine.lease(lease.id)?.keyCount ?? 0 else { throw EtcdError.replyTooLarge }
                    var reply = reply
                    reply.keys = keys.map { Data($0) }
                    return reply
                }
            }
        }
    }

    func listLeases(for call: Call) {
        // The worker checks the rest, because that visits each lease.
        call.right = .anyUser
        batches.read(linearizable: true, for: call) { [self] _ in
            worker.finish(
                call,
                withList: { [header = node.header, format = call.format, caller = call.caller] machine, budget in
                    try machine.require(.keysOfAllLeases, of: caller)
                    return try ListReply(format, in: budget).addLeases(after: nil, in: machine, header: header)
                })
        }
    }
}

extension ListReply {
    /// Adds one page of leases. Further steps add the others.
    fileprivate func addLeases(after last: LeaseID?, in machine: KeyValueMachine, header: PBHeader) throws -> Step {
        var list = self
        if case .leases(let ids, let more, _) = try machine.answer(.leases(after: last)) {
            let leases = ids.map { id in PBLease.with { $0.id = id.rawValue } }
            try list.add(PBLeasesReply.with { $0.leases = leases })
            if more, !list.isFull {
                return .paused(bytes: list.bytes) { [list] in
                    try list.addLeases(after: ids.last, in: machine, header: header)
                }
            }
            guard !more else { throw EtcdError.replyTooLarge }
        }
        return .done(try list.finish(with: PBLeasesReply.with { $0.header = header.at(machine.revision) }))
    }
}

extension PBLeaseReply {
    init(_ lease: LeaseID, timeToLive: Duration?, header: PBHeader) {
        self.init()
        self.header = header
        id = lease.rawValue
        ttl = timeToLive?.components.seconds ?? 0
    }
}

/// A stream of keep-alives. It has one group of them at the node at a time, which keeps the replies in order.
final class KeepAliveStream: CallHandler {
    private let call: Call
    private let server: EtcdServer
    private var waiting: [LeaseID] = []
    private var isRenewing = false
    private var hasAllRequests = false

    init(_ call: Call, in server: EtcdServer) {
        self.call = call
        self.server = server
    }

    var takesRequests: Bool { waiting.count < 1000 }
    var heldBytes: Int { 16 * waiting.count }

    func receive(_ request: [UInt8]) throws {
        waiting.append(LeaseID(rawValue: try call.decode(request, as: PBLease.self).id))
        // The requests that have arrived together go together.
        call.resume()
    }

    func requestsEnded() {
        hasAllRequests = true
        call.resume()
    }

    func resumeReplies() {
        guard !isRenewing else { return }
        guard !waiting.isEmpty else { return hasAllRequests ? call.finish() : () }
        guard call.hasCapacity else { return }
        isRenewing = true
        let leases = exchange(&waiting, with: [])
        call.requestBytes = 1024 + 16 * leases.count
        server.renewals.add(call)
        server.batches.renew(leases, for: call) { [self] result in
            server.renewals.remove(call)
            isRenewing = false
            switch result {
            case .success(let (times, revision)):
                let header = server.node.header.at(revision)
                for (lease, time) in zip(leases, times) {
                    call.send(PBLeaseReply(lease, timeToLive: time, header: header))
                }
                call.resume()
            case .failure(let error): call.fail(error)
            }
        }
    }

    func callEnded() { server.renewals.remove(call) }
}
#endif
