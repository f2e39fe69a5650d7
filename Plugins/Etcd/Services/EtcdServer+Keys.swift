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
            worker.finish(
                call,
                withPieces: { [format = call.format] machine, room in
                    var list = ListReply(format, in: room)
                    let (result, isCut) = try list.add(request, of: machine) { items in
                        PBRangeReply.with { $0.kvs = items }
                    }
                    // A client that reads in pages gets a shorter one, and goes on after its last key.
                    guard !isCut || request.limit > 0 && request.sortTarget == .key else {
                        throw EtcdError.replyTooLarge
                    }
                    return try list.finish(with: PBRangeReply(result, header))
                })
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
                    do { try transaction.checkForm() } catch { call.fail(error) }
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
            worker.finish(call) { PBTxnReply(try $0.read(transaction, atMost: $1.itemBytes), header) }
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
                withPieces: { [header = node.header, format = call.format] machine, room in
                    var list = ListReply(format, in: room)
                    let before = RangeRequest(span, revision: deleted.revision - 1)
                    let added = try? list.add(before, of: machine) { items in
                        PBDeleteReply.with { $0.prevKvs = items }
                    }
                    guard added?.isCut == false else {
                        if room.isReduced, list.isFull { throw EtcdError.replyTooLarge }
                        throw EtcdError(.unknown, "the keys were deleted, but their values cannot be returned")
                    }
                    return try list.finish(with: PBDeleteReply(deleted, header))
                })
        }
    }

    /// Proposes a command, and ends the call with its output.
    func change(_ command: KeyValueCommand, for call: Call) {
        batches.propose(command, for: call) { [self] in reply($0, to: call) }
    }

    private func reply(_ result: Result<KeyValueOutput, EtcdError>, to call: Call) {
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
