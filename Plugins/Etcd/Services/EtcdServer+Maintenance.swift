#if Etcd
import FoundationEssentials
import NIOCore
import RaftCore
import RaftKeyValue
import RaftMembership
import SwiftProtobuf

extension EtcdServer {
    /// Passes the node's status to `body`, with its own state.
    private func inspect(for call: Call, _ body: @escaping (RaftStatus, KeyValueMachine) -> Void) {
        batches.read(linearizable: false, for: call) { [self] machine in node.status { body($0, machine) } }
    }

    func listMembers(_ request: PBMemberList, for call: Call) {
        guard !request.linearizable else {
            return batches.read(linearizable: true, for: call) { [self] _ in
                listMembers(PBMemberList(), for: call)
            }
        }
        inspect(for: call) { [self] status, machine in
            var reply = PBMemberListReply()
            reply.header = node.header.at(machine.revision)
            reply.members = status.membership.members.map { record in
                let id = record.member.id
                var member = PBMember()
                member.id = id.rawValue
                let published = machine.gateways.first { $0.node == id }
                let name = id == status.node ? options.name : published?.name ?? ""
                member.name = name.isEmpty ? "\(id)" : name
                member.isLearner = !status.membership.isVoter(id)
                // Tools find the member of a host by these. The port does not speak HTTP.
                member.peerUrls = record.addresses.map { (try? RaftAddress($0))?.url(usingTLS: options.usesTLS) ?? $0 }
                member.clientUrls = id == status.node ? options.clientURLs() : published?.addresses ?? []
                return member
            }
            call.finish(with: reply)
        }
    }

    func reportStatus(for call: Call) {
        batches.copyState(linearizable: false, for: call) { [self] result in
            if case .failure(let error) = result, error == .tooManyRequests || error.concernsCaller {
                return call.fail(error)
            }
            node.status { [self] status in call.finish(with: describe(status, result)) }
        }
    }

    private func describe(_ status: RaftStatus, _ state: Result<KeyValueMachine, EtcdError>) -> PBStatusReply {
        var reply = PBStatusReply()
        reply.header = node.header
        reply.version = EtcdGateway.version
        reply.storageVersion = EtcdGateway.version
        // Clients divide by the size.
        reply.dbSize = 1
        reply.downgradeInfo = PBEmpty()
        if status.leader == nil { reply.errors.append(EtcdError.noLeader.message) }
        switch state {
        case .failure(let error):
            // A node without a state cannot check the caller, so it tells only that it is sick, as the probes do.
            reply.errors.append((error == .notCaughtUp ? error : .cannotServe).message)
        case .success(let machine):
            reply.header.revision = machine.revision
            reply.dbSize = Int64(max(1, machine.status.bytes))
            reply.dbSizeQuota = Int64(machine.status.limits.sizeBytes)
            reply.leader = status.leader?.id.rawValue ?? 0
            reply.raftTerm = status.term.rawValue
            reply.raftIndex = status.commitIndex.rawValue
            reply.raftAppliedIndex = status.appliedIndex.rawValue
            reply.isLearner = !status.membership.isVoter(status.node)
            if status.lacksSpace(machine) { reply.errors.append("memberID:\(status.node) alarm:NOSPACE") }
            if let reason = status.halt?.reason ?? status.failure { reply.errors.append(reason) }
        }
        reply.dbSizeInUse = reply.dbSize
        return reply
    }

    func listAlarms(_ request: PBAlarm, for call: Call) throws {
        if request.action == .get { call.right = .anyUser } else { try call.require(.operate) }
        guard request.action == .get || request.action == .deactivate else {
            throw EtcdError(
                .unimplemented, "alarms are raised and cleared automatically: set the store's limit with raftctl")
        }
        inspect(for: call) { [self] status, machine in
            var reply = PBAlarmReply()
            reply.header = node.header.at(machine.revision)
            if request.action == .get, status.lacksSpace(machine) {
                reply.alarms = [
                    PBRaisedAlarm.with {
                        $0.memberID = status.node.rawValue
                        $0.alarm = .nospace
                    }
                ]
            }
            call.finish(with: reply)
        }
    }

    func moveLeader(_ request: PBMoveLeader, for call: Call) {
        // The read checks the caller.
        batches.read(linearizable: true, for: call) { [self] _ in
            transferLeadership(to: NodeID(request.targetID), for: call)
        }
    }

    private func transferLeadership(to target: NodeID, for call: Call) {
        let record = call.beginOperation("transfer leadership to node \(target)")
        node.run {
            try await $0.transferLeadership(to: target)
        } then: { [self] result in
            record(result.etcdError)
            guard case .failure(let error) = result else { return replyWithHeader(to: call) }
            switch error as? RaftError {
            case let error? where error.code == .notLeader:
                call.fail(EtcdError.etcd(.failedPrecondition, "not leader"))
            case let error? where error.code == .transferFailed:
                call.fail(EtcdError(.failedPrecondition, error.message))
            default: call.fail(error)
            }
        }
    }

    /// Serves Defragment: removes compacted values from this member's files.
    func defragment(for call: Call) {
        // The read waits for a compaction that another member has acknowledged.
        batches.read(linearizable: !node.hasLostLeader(at: loop.now), for: call) { [self] machine in
            call.expiry = nil
            let record = call.beginOperation("defragment")
            node.run { [defragment = machine.defragmentation()] _ in
                try await defragment()
            } then: { [self] result in
                record(result.etcdError)
                guard case .failure(let error) = result else { return replyWithHeader(to: call) }
                call.fail(EtcdError(.failedPrecondition, "the defragmentation has failed: \(error)"))
            }
        }
    }

    /// Serves HashKV.
    func hash(_ request: PBAtRevision, for call: Call) {
        inspect(for: call) { [self] status, _ in
            let featureLevel = status.membership.featureLevel
            hashWorker.finish(call) { [header = node.header] machine, _ in
                let revision = request.revision > 0 ? request.revision : machine.revision
                var reply = PBHashReply()
                reply.header = header.at(machine.revision)
                reply.hashRevision = revision
                reply.hash = try machine.hashKV(at: revision, featureLevel: featureLevel)
                reply.compactRevision = machine.compactedRevision > 0 ? machine.compactedRevision : -1
                return reply
            }
        }
    }
}

extension RaftStatus {
    fileprivate func lacksSpace(_ machine: KeyValueMachine) -> Bool {
        isDiskFull || isLowOnSpace || machine.status.isOverLimit
    }
}
#endif
