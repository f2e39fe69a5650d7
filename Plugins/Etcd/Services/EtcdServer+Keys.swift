#if Etcd
    import RaftCore
    import RaftKeyValue

    extension EtcdServer {
        /// The size of a reply, and the number of visited keys, up to which a read is done on the event loop.
        static var smallRead: (bytes: Int, keys: Int) { (256 << 10, 2000) }

        // MARK: Reading

        func range(_ range: PBRange, for call: Call) throws {
            let request = try RangeRequest(range)
            batches.read(linearizable: !range.serializable, for: call) { [self] machine in
                let (header, limit) = (node.header, options.limits.replyBytes)
                if try request.visitsFewKeys(of: machine) {
                    let result = try machine.range(request, cutAt: Self.smallRead.bytes)
                    if request.isComplete(result) { return call.finish(with: PBRangeReply(result, header)) }
                }
                worker.finish(call) {
                    let result = try machine.range(request, cutAt: limit)
                    guard request.isComplete(result) else { throw EtcdError.replyTooLarge }
                    return PBRangeReply(result, header)
                }
            }
        }

        func transact(_ txn: PBTxn, for call: Call) throws {
            let checked = try CheckedTransaction(txn)
            let transaction = checked.transaction
            guard transaction.isReadOnly else {
                try call.require(.write)
                return change(.transaction(transaction), for: call)
            }
            // A transaction that only compares has no range that could allow an old state.
            let isLocal = checked.isSerializable && !(txn.success.isEmpty && txn.failure.isEmpty)
            batches.read(linearizable: !isLocal, for: call) { [self] machine in
                let (header, limit) = (node.header, options.limits.replyBytes)
                if checked.readsSingleKeys, let result = try? machine.read(transaction) {
                    return call.finish(with: PBTxnReply(result, header))
                }
                worker.finish(call) { PBTxnReply(try machine.read(transaction, atMost: limit), header) }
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
            batches.propose(.delete(DeleteRequest(span)), for: call) { [self] result in
                guard case .success(.delete(let deleted)) = result, deleted.deleted > 0 else {
                    return reply(result, to: call)
                }
                batches.copyState(linearizable: false, for: call) { [self] copy in
                    worker.finish(call) { [header = node.header, limit = options.limits.replyBytes] in
                        let before = RangeRequest(span, revision: deleted.revision - 1)
                        guard let items = try? copy.get().range(before, cutAt: limit), !items.more else {
                            throw EtcdError(.unknown, "the keys were deleted, but their values cannot be returned")
                        }
                        return PBDeleteReply(
                            DeleteResult(revision: deleted.revision, deleted: deleted.deleted, previous: items.items),
                            header)
                    }
                }
            }
        }

        /// Proposes a command, and ends the call with its output.
        func change(_ command: KeyValueCommand, for call: Call) {
            batches.propose(command, for: call) { [self] in reply($0, to: call) }
        }

        private func reply(_ result: Result<KeyValueOutput, EtcdError>, to call: Call) {
            guard !call.connection.isOverfull else { return call.fail(EtcdError.timedOut) }
            switch result {
            case .failure(let error): call.fail(error)
            case .success(.put(let result)): call.finish(with: PBPutReply(result, node.header))
            case .success(.delete(let result)) where call.method == .delete:
                call.finish(with: PBDeleteReply(result, node.header))
            case .success(.transaction(let result)) where call.method == .txn:
                call.finish(with: PBTxnReply(result, node.header))
            case .success(.granted(let lease, let revision)):
                call.finish(
                    with: PBLeaseReply(lease.id, timeToLive: lease.timeToLive, header: node.header.at(revision)))
            case .success(let output): call.finish(with: PBHeaderReply(node.header.at(output.revision ?? 0)))
            }
        }
    }

    extension RangeRequest {
        /// Returns whether the result has all items, or was cut by the request's own limit.
        fileprivate func isComplete(_ result: RangeResult) -> Bool { !result.more || result.items.count == limit }

        /// Returns whether the work for a small page is small too. Filters and sorting visit all keys of the span.
        func visitsFewKeys(of machine: KeyValueMachine) throws -> Bool {
            let isFiltered = minModRevision | maxModRevision | minCreateRevision | maxCreateRevision != 0
            guard !span.isSingleKey, !countOnly, isFiltered || sortTarget != .key else { return true }
            return try machine.range(RangeRequest(span, revision: revision, countOnly: true)).count
                <= EtcdServer.smallRead.keys
        }
    }
#endif
