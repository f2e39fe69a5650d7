#if Etcd
import RaftCore
import RaftKeyValue
import SwiftProtobuf

extension EtcdServer {
    /// The size of a reply, and the number of visited keys, up to which a read is done on the event loop.
    static var smallRead: (bytes: Int, keys: Int) { (256 << 10, 2000) }

    // MARK: Reading

    func range(_ range: PBRange, for call: Call) throws {
        let request = try RangeRequest(range)
        call.right = .read(request.span)
        batches.read(linearizable: !range.serializable, for: call) { [self] machine in
            let header = node.header
            if try request.visitsFewKeys(of: machine) {
                let result = try machine.range(request, cutAt: Self.smallRead.bytes)
                if request.isComplete(result) { return call.finish(with: result, header: header) }
            }
            rangeOnWorker(request, in: machine, for: call)
        }
    }

    /// Serves a range that is too much work for the event loop.
    private func rangeOnWorker(_ request: RangeRequest, in machine: KeyValueMachine, for call: Call) {
        let header = node.header
        finishIfShort(call, in: machine) { machine in
            try machine.isShort(request) ? PBRangeReply(try machine.range(request), header) : nil
        } otherwise: { [self, format = call.format] in
            worker.finish(
                call,
                withList: { machine, budget in
                    try ListReply(format, in: budget).addPage(of: request, in: machine) { items in
                        PBRangeReply.with { $0.kvs = items }
                    } rest: { outcome in
                        let (result, isCut) = try outcome.get()
                        // A client that reads in pages gets a shorter one, and goes on after its last key.
                        guard !isCut || request.limit > 0 && request.sortTarget == .key else {
                            throw EtcdError.replyTooLarge
                        }
                        return PBRangeReply(result, header)
                    }
                })
        }
    }

    /// Serves a read-only transaction that is too much work for the event loop.
    private func readOnWorker(_ transaction: KeyValueTransaction, in machine: KeyValueMachine, for call: Call) {
        let header = node.header
        finishIfShort(call, in: machine) { machine -> PBTxnReply? in
            do {
                let result = try machine.read(
                    transaction, atMost: KeyValueLimits.pageBytes, visitingAtMost: 8 * Self.smallRead.keys)
                return PBTxnReply(result, header)
            } catch KeyValueError.Code.resultTooLarge, KeyValueError.Code.tooManyKeys {
                return nil
            }
        } otherwise: { [self] in
            worker.finish(call) { PBTxnReply(try $0.read(transaction, atMost: $1.itemBytes), header) }
        }
    }

    /// Completes a call with the reply that ``shortWorker`` builds, or calls `otherwise` if `reply` returns nil.
    private func finishIfShort<Reply: Message>(
        _ call: Call, in machine: KeyValueMachine, with reply: @escaping @Sendable (KeyValueMachine) throws -> Reply?,
        otherwise: @escaping () -> Void
    ) {
        shortWorker.run(for: call, in: machine) { [format = call.format] machine, _ in
            try reply(machine).map { try format.encode($0) }
        } then: { encoded in
            if let encoded { call.finish(withPieces: [encoded]) } else { otherwise() }
        }
    }

    func transact(_ txn: PBTxn, for call: Call) throws {
        let checked = try CheckedTransaction(txn, within: node.storeLimits)
        let transaction = checked.transaction
        // An operation of five bytes takes this much when it is decoded.
        call.requestBytes += 256 * checked.total
        guard transaction.isReadOnly else {
            try call.require(.write)
            return batches.propose(.transaction(transaction), for: call) { [self] result in
                // etcd tells a duplicate key before a lack of rights.
                if case .failure(let error) = result, error.concernsCaller {
                    do { try transaction.validate() } catch { call.fail(error) }
                }
                reply(result, to: call)
            }
        }
        call.right = .transaction(transaction)
        // A transaction that only compares has no range that could allow an old state.
        let isLocal = checked.isSerializable && !(txn.success.isEmpty && txn.failure.isEmpty)
        batches.read(linearizable: !isLocal, for: call) { [self] machine in
            let header = node.header
            if checked.readsSingleKeys, checked.total <= Self.smallRead.keys,
                !machine.readsManyFiles(.transaction(transaction))
            {
                do {
                    let result = try machine.read(
                        transaction, atMost: KeyValueLimits().resultBytes, visitingAtMost: 8 * Self.smallRead.keys)
                    return call.finish(with: result, header: header)
                } catch KeyValueError.Code.resultTooLarge, KeyValueError.Code.tooManyKeys {
                    // The worker has higher limits.
                }
            }
            readOnWorker(transaction, in: machine, for: call)
        }
    }

    func replyWithHeader(to call: Call) {
        batches.read(linearizable: false, for: call) { [self] in
            call.finish(with: PBHeaderReply(node.header.at($0.revision)))
        }
    }

    // MARK: Writing

    func put(_ put: PBPut, for call: Call) throws { change(.put(try PutRequest(put)), for: call) }

    func delete(_ delete: PBDelete, for call: Call) throws {
        let request = try DeleteRequest(delete)
        batches.propose(.delete(request), for: call) { [self] result in
            if result == .failure(.replyTooLarge) {
                deleteMany(request.span, for: call)
            } else {
                reply(result, to: call)
            }
        }
    }

    /// Deletes more items than the output of a command can hold, and reads them from the history.
    private func deleteMany(_ span: KeySpan, for call: Call) {
        call.right = .read(span)
        batches.propose(.delete(DeleteRequest(span)), for: call) { [self] result in
            guard case .success(.delete(let deleted)) = result, deleted.deleted > 0 else {
                return reply(result, to: call)
            }
            worker.finish(
                call,
                withList: { [header = node.header, format = call.format] machine, budget in
                    let before = RangeRequest(span, revision: deleted.revision - 1)
                    return try ListReply(format, in: budget).addPage(of: before, in: machine) { items in
                        PBDeleteReply.with { $0.prevKvs = items }
                    } rest: { outcome in
                        guard case .success((_, isCut: false)) = outcome else {
                            throw EtcdError(.unknown, "the keys were deleted, but their values cannot be returned")
                        }
                        return PBDeleteReply(deleted, header)
                    }
                })
        }
    }

    /// Proposes a command, and completes the call with its output.
    func change(_ command: KeyValueCommand, for call: Call) {
        batches.propose(command, for: call) { [self] in reply($0, to: call) }
    }

    func reply(_ result: Result<KeyValueOutput, EtcdError>, to call: Call) {
        guard !call.hasEnded else { return }
        switch result {
        case .failure(let error): call.fail(error)
        case .success(.put(let result)): call.finish(with: result, header: node.header)
        case .success(.delete(let result)) where call.method == .delete:
            call.finish(with: result, header: node.header)
        case .success(.transaction(let result)) where call.method == .txn:
            call.finish(with: result, header: node.header)
        case .success(.granted(let lease, let revision)):
            call.finish(
                with: PBLeaseReply(lease.id, timeToLive: lease.timeToLive, header: node.header.at(revision)))
        case .success(let output): call.finish(with: PBHeaderReply(node.header.at(output.revision)))
        }
    }
}

extension Call {
    /// Sends a result of the store as the only reply.
    fileprivate func finish(with result: some KeyValueReply, header: PBHeader) {
        guard format == .grpc else { return finish(with: result.message(with: header)) }
        send(encoded: ReplyWriter.frame { result.write(to: &$0, with: header) })
        finish()
    }
}

extension RangeRequest {
    /// Returns whether the result has all items, or was cut by the request's own limit.
    fileprivate func isComplete(_ result: RangeResult) -> Bool { !result.more || result.items.count == limit }

    /// Returns whether the work for a small page is small too. Filters and sorting visit all keys of the span.
    func visitsFewKeys(of machine: KeyValueMachine) throws -> Bool {
        guard span.isSingleKey || !machine.readsManyFiles(.range(self)) else { return false }
        // Even a count of the past may visit each key of the span.
        if !span.isSingleKey, revision > 0,
            machine.isSlow(.range(RangeRequest(span, revision: revision, countOnly: true)))
        {
            return false
        }
        let isFiltered = minModRevision | maxModRevision | minCreateRevision | maxCreateRevision != 0
        guard !span.isSingleKey, !countOnly, isFiltered || sortTarget != .key else { return true }
        return try machine.range(RangeRequest(span, revision: revision, countOnly: true)).count
            <= EtcdServer.smallRead.keys
    }
}
#endif
