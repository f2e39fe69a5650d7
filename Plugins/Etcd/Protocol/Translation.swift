#if Etcd
import FoundationEssentials
import RaftKeyValue
import SwiftProtobuf

// Between etcd's messages and the types of the state machine. The form of a request is checked here, in etcd's
// order, so that a wrong one costs no entry in the log and cannot fail the batch that it would be a part of.

extension Data {
    /// A copy of the bytes.
    var array: [UInt8] { isEmpty ? [] : withUnsafeBytes { [UInt8]($0) } }
}

extension LeaseID {
    /// Creates the lease with this number; nil for 0.
    init?(number: Int64) {
        guard number != 0 else { return nil }
        self.init(rawValue: number)
    }
}

// MARK: Requests

extension KeySpan {
    init(checking key: Data, _ end: Data) throws(EtcdError) {
        guard !key.isEmpty else { throw .emptyKey }
        // A bound may have one more byte than a key, so that a span can begin after any key.
        guard max(key.count, end.count) <= KeyValueLimits.keyBytes + 1 else { throw .tooLarge }
        self.init(key: key.array, rangeEnd: end.array)
    }
}

extension RangeRequest {
    init(_ range: PBRange) throws(EtcdError) {
        let span = try KeySpan(checking: range.key, range.rangeEnd)
        guard (0...2).contains(range.sortOrder.rawValue),
            let target = UInt8(exactly: range.sortTarget.rawValue).flatMap(SortTarget.init)
        else { throw .etcd(.invalidArgument, "invalid sort option") }
        self.init(
            span, revision: range.revision, limit: Int(range.limit), sortTarget: target,
            isDescending: range.sortOrder == .descend, keysOnly: range.keysOnly, countOnly: range.countOnly)
        minModRevision = range.minModRevision
        maxModRevision = range.maxModRevision
        minCreateRevision = range.minCreateRevision
        maxCreateRevision = range.maxCreateRevision
    }
}

extension PutRequest {
    init(checking key: Data, value: Data, lease: Int64) throws(EtcdError) {
        guard !key.isEmpty else { throw .emptyKey }
        guard key.count <= KeyValueLimits.keyBytes, value.count <= KeyValueLimits.valueBytes else {
            throw .tooLarge
        }
        self.init(key: key.array, value: value.array, lease: LeaseID(number: lease))
    }

    init(_ put: PBPut) throws(EtcdError) {
        try self.init(checking: put.key, value: put.value, lease: put.lease)
        if put.ignoreValue, !value.isEmpty { throw .valueProvided }
        if put.ignoreLease, lease != nil { throw .leaseProvided }
        returnsPrevious = put.prevKv
        keepsValue = put.ignoreValue
        keepsLease = put.ignoreLease
    }
}

extension DeleteRequest {
    init(_ delete: PBDelete) throws(EtcdError) {
        self.init(try KeySpan(checking: delete.key, delete.rangeEnd), returnsPrevious: delete.prevKv)
    }
}

extension KeyValueComparison {
    fileprivate init(_ compare: PBCompare) throws(EtcdError) {
        let span = try KeySpan(checking: compare.key, compare.rangeEnd)
        guard compare.value.count <= KeyValueLimits.valueBytes else { throw .tooLarge }
        let target: Target? =
            switch compare.target {
            case .version: .version(compare.version)
            case .create: .createRevision(compare.createRevision)
            case .mod: .modRevision(compare.modRevision)
            case .value: .value(compare.value.array)
            case .lease: .lease(LeaseID(number: compare.lease))
            case .UNRECOGNIZED: nil
            }
        guard let target, let relation = UInt8(exactly: compare.result.rawValue).flatMap(Relation.init) else {
            throw EtcdError(.invalidArgument, "a comparison has an unknown result or target")
        }
        self.init(span, relation, to: target)
    }
}

/// A transaction, and what decides how it is run.
struct CheckedTransaction {
    private(set) var transaction = KeyValueTransaction()
    /// Whether all ranges are serializable.
    private(set) var isSerializable = true
    /// Whether all comparisons and ranges have one key.
    private(set) var readsSingleKeys = true
    /// The number of comparisons and operations.
    private(set) var total = 0
    private let limits: KeyValueLimits

    init(_ txn: PBTxn, within limits: KeyValueLimits) throws(EtcdError) {
        self.limits = limits
        let checked = try translate(txn, budget: limits.operations)
        transaction = checked
    }

    private mutating func translate(_ txn: PBTxn, budget: Int) throws(EtcdError) -> KeyValueTransaction {
        let budget = budget - max(txn.compare.count, txn.success.count, txn.failure.count)
        total += txn.compare.count + txn.success.count + txn.failure.count
        guard budget >= 0, total <= limits.nestedOperations else { throw .tooManyOperations }
        var result = KeyValueTransaction()
        for compare in txn.compare {
            result.comparisons.append(try KeyValueComparison(compare))
            if !compare.rangeEnd.isEmpty { readsSingleKeys = false }
        }
        for operation in txn.success { result.success.append(try translate(operation, budget: budget)) }
        for operation in txn.failure { result.failure.append(try translate(operation, budget: budget)) }
        return result
    }

    private mutating func translate(_ operation: PBOperation, budget: Int) throws(EtcdError) -> KeyValueOperation {
        switch operation.request {
        case .requestRange(let range)?:
            if !range.serializable { isSerializable = false }
            if !range.rangeEnd.isEmpty { readsSingleKeys = false }
            return .range(try RangeRequest(range))
        case .requestPut(let put)?: return .put(try PutRequest(put))
        case .requestDeleteRange(let delete)?: return .delete(try DeleteRequest(delete))
        case .requestTxn(let inner)?: return .transaction(try translate(inner, budget: budget))
        case nil: throw .keyNotFound
        }
    }
}

// MARK: Replies

extension PBHeader {
    func at(_ revision: Revision) -> PBHeader {
        var header = self
        header.revision = revision
        return header
    }
}

extension PBHeaderReply {
    init(_ header: PBHeader) {
        self.init()
        self.header = header
    }
}

extension PBItem {
    init(_ item: KeyValueItem) {
        self.init()
        key = Data(item.key)
        value = Data(item.value)
        lease = item.lease?.rawValue ?? 0
        createRevision = item.createRevision
        modRevision = item.modRevision
        version = item.version
    }
}

extension PBPermission {
    init(_ permission: KeyValuePermission) {
        self.init()
        permType = Kind(rawValue: Int(permission.kind.rawValue)) ?? .read
        key = Data(permission.span.key)
        rangeEnd = Data(permission.span.rangeEnd)
    }
}

extension KeyValuePermission {
    /// Returns nil for an unknown kind.
    init?(_ permission: PBPermission) {
        guard let kind = UInt8(exactly: permission.permType.rawValue).flatMap(Kind.init) else { return nil }
        self.init(kind, KeySpan(key: [UInt8](permission.key), rangeEnd: [UInt8](permission.rangeEnd)))
    }
}

extension PBEvent {
    init(_ event: KeyValueEvent) {
        self.init()
        type = event.kind == .put ? .put : .delete
        kv = PBItem(event.item)
        if let previous = event.previous { prevKv = PBItem(previous) }
    }
}

extension PBRangeReply {
    init(_ result: RangeResult, _ header: PBHeader) {
        self.init()
        self.header = header.at(result.revision)
        kvs = result.items.map(PBItem.init)
        more = result.more
        count = Int64(result.count)
    }
}

extension PBPutReply {
    init(_ result: PutResult, _ header: PBHeader) {
        self.init()
        self.header = header.at(result.revision)
        if let previous = result.previous { prevKv = PBItem(previous) }
    }
}

extension PBDeleteReply {
    init(_ result: DeleteResult, _ header: PBHeader) {
        self.init()
        self.header = header.at(result.revision)
        deleted = Int64(result.deleted)
        prevKvs = result.previous.map(PBItem.init)
    }
}

extension PBTxnReply {
    /// - Parameter header: Nil for a nested transaction, whose header is empty.
    init(_ result: TransactionResult, _ header: PBHeader?) {
        self.init()
        self.header = header?.at(result.revision) ?? PBHeader()
        succeeded = result.succeeded
        responses = result.results.map { result in
            var reply = PBOperationReply()
            switch result {
            case .range(let range): reply.responseRange = PBRangeReply(range, PBHeader())
            case .put(let put): reply.responsePut = PBPutReply(put, PBHeader())
            case .delete(let delete): reply.responseDeleteRange = PBDeleteReply(delete, PBHeader())
            case .transaction(let inner): reply.responseTxn = PBTxnReply(inner, nil)
            }
            return reply
        }
    }
}
#endif
