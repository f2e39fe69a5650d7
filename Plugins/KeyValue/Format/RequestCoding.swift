import RaftCore

// The format of commands and queries. An encoder rejects what a decoder would reject, so such a command never reaches
// the log. All other faults of a request are rejected by the state machine.

extension KeyValueCommand {
    /// Returns the command as it is stored in the log.
    /// - Throws: ``KeyValueError`` if a key, a value or a list is longer than ``KeyValueLimits`` allow.
    public func encoded() throws(KeyValueError) -> [UInt8] {
        var writer: ByteWriter
        switch self {
        case .put(let put):
            writer = KeyValueFormat.writer(kind: 1, capacity: 15 + put.key.count + put.value.count)
            try writer.write(put)
        case .delete(let delete):
            writer = KeyValueFormat.writer(kind: 2)
            try writer.write(delete)
        case .transaction(let transaction):
            writer = KeyValueFormat.writer(kind: 3, capacity: 254)
            try writer.write(transaction)
        case .compact(let revision):
            writer = KeyValueFormat.writer(kind: 4)
            writer.write(revision)
        case .compactThrough(let revision):
            writer = KeyValueFormat.writer(kind: 17)
            writer.write(revision)
        case .grant(let id, let timeToLive):
            writer = KeyValueFormat.writer(kind: 5)
            writer.write(id)
            writer.write(timeToLive)
        case .revoke(let id):
            writer = KeyValueFormat.writer(kind: 6)
            writer.write(id)
        case .keepAlive(let ids):
            writer = KeyValueFormat.writer(kind: 7)
            try writer.writeBatchCount(ids.count)
            for id in ids { writer.write(id) }
        case .setLimits(let limits):
            writer = KeyValueFormat.writer(kind: 8)
            writer.write(limits)
        case .tick: writer = KeyValueFormat.writer(kind: 9)
        case .publish(let gateway):
            try gateway.validate()
            writer = KeyValueFormat.writer(kind: 14)
            writer.write(gateway)
        case .checked(.checked, _): throw .twoCallers
        case .checked(let command, let caller):
            try KeyValueLimits.check(key: caller.bytes.count)
            // The caller as a key, and then the whole command. A put is the usual one, and is written in place.
            if case .put(let put) = command {
                let capacity = 19 + caller.bytes.count + put.key.count + put.value.count
                writer = KeyValueFormat.writer(kind: KeyValueFormat.checkedKind, capacity: capacity)
                writer.writeKey(caller.bytes)
                writer.write(KeyValueFormat.version)
                writer.write(1 as UInt8)
                try writer.write(put)
            } else {
                let inner = try command.encoded()
                let capacity = 2 + caller.bytes.count + inner.count
                writer = KeyValueFormat.writer(kind: KeyValueFormat.checkedKind, capacity: capacity)
                writer.writeKey(caller.bytes)
                writer.write(inner)
            }
        case .access(let change):
            writer = KeyValueFormat.writer(kind: 16)
            try writer.write(change)
        }
        return writer.bytes
    }

    /// Decodes a command. The result depends on the bytes alone.
    /// - Throws: ``KeyValueError`` if `bytes` are not exactly one command.
    public init(decoding bytes: UnsafeRawBufferPointer) throws(KeyValueError) {
        self = try KeyValueFormat.read(bytes) { kind, reader in
            switch kind {
            case 1: return .put(try reader.readPut())
            case 2: return .delete(try reader.readDelete())
            case 3: return .transaction(try reader.readTransaction())
            case 4: return .compact(try reader.read())
            case 5: return .grant(try reader.readLeaseID(), timeToLive: try reader.readTime())
            case 6: return .revoke(LeaseID(rawValue: try reader.read()))
            case 7: return .keepAlive(try reader.readLeaseIDs())
            case 8: return .setLimits(try reader.readLimits())
            case 9: return .tick
            case 14: return .publish(try reader.readGateway())
            case KeyValueFormat.checkedKind:
                let caller = KeyValueCaller(bytes: try reader.readKey())
                let inner = try reader.readRaw(reader.remaining)
                guard inner.dropFirst().first != kind else { throw KeyValueError.twoCallers }
                return .checked(try KeyValueCommand(decoding: inner), caller: caller)
            case 16: return .access(try reader.readAccessChange())
            case 17: return .compactThrough(try reader.read())
            default: throw KeyValueError.unknownKind(kind)
            }
        }
    }
}

extension KeyValueQuery {
    /// Returns the query as a client sends it.
    /// - Throws: ``KeyValueError`` if a key, a value or a list is longer than ``KeyValueLimits`` allow.
    public func encoded() throws(KeyValueError) -> [UInt8] {
        var writer: ByteWriter
        switch self {
        case .range(let range):
            writer = KeyValueFormat.writer(kind: 1, capacity: 62 + range.span.key.count + range.span.rangeEnd.count)
            try writer.write(range)
        case .transaction(let transaction):
            writer = KeyValueFormat.writer(kind: 2, capacity: 254)
            try writer.write(transaction)
        case .lease(let id, let withKeys):
            writer = KeyValueFormat.writer(kind: 3)
            writer.write(id)
            writer.writeBool(withKeys)
        case .leases(let after):
            writer = KeyValueFormat.writer(kind: 4)
            writer.write(after)
        case .status: writer = KeyValueFormat.writer(kind: 5)
        case .watch(let watch):
            writer = KeyValueFormat.writer(kind: 6, capacity: 22 + watch.span.key.count + watch.span.rangeEnd.count)
            try writer.write(watch)
        }
        return writer.bytes
    }

    /// Decodes a query.
    /// - Throws: ``KeyValueError`` if `bytes` are not exactly one query.
    public init(decoding bytes: UnsafeRawBufferPointer) throws(KeyValueError) {
        self = try KeyValueFormat.read(bytes) { kind, reader in
            switch kind {
            case 1: return .range(try reader.readRange())
            case 2: return .transaction(try reader.readTransaction())
            case 3: return .lease(LeaseID(rawValue: try reader.read()), withKeys: try reader.readBool())
            case 4: return .leases(after: try reader.readLeaseID())
            case 5: return .status
            case 6: return .watch(try reader.readWatch())
            default: throw KeyValueError.unknownKind(kind)
            }
        }
    }
}

extension ByteWriter {
    mutating func write(_ span: KeySpan) throws(KeyValueError) {
        try KeyValueLimits.check(bound: max(span.key.count, span.rangeEnd.count))
        writeKey(span.key)
        writeKey(span.rangeEnd)
    }

    mutating func write(_ limits: KeyValueLimits) {
        write(Int64(limits.sizeBytes))
        write(limits.historyAge)
        write(Int64(limits.historyBytes))
        write(Int64(limits.requestBytes))
        write(Int64(limits.operations))
    }

    /// Writes flags, the key, the value, and the lease if a flag says that there is one.
    fileprivate mutating func write(_ put: PutRequest) throws(KeyValueError) {
        try KeyValueLimits.check(key: put.key.count)
        try KeyValueLimits.check(value: put.value.count)
        write(put.returnsPrevious.bit(0) | put.keepsValue.bit(1) | put.keepsLease.bit(2) | (put.lease != nil).bit(3))
        writeKey(put.key)
        writeValue(put.value)
        if let lease = put.lease { write(lease) }
    }

    fileprivate mutating func write(_ delete: DeleteRequest) throws(KeyValueError) {
        try write(delete.span)
        writeBool(delete.returnsPrevious)
    }

    /// Writes the span, flags, and the sort target and all numbers if a flag says that one of them is set.
    fileprivate mutating func write(_ range: RangeRequest) throws(KeyValueError) {
        try write(range.span)
        let filters = range.minModRevision | range.maxModRevision | range.minCreateRevision | range.maxCreateRevision
        let isLong = filters != 0 || range.revision != 0 || range.limit | range.skip != 0 || range.sortTarget != .key
        write(range.isDescending.bit(0) | range.keysOnly.bit(1) | range.countOnly.bit(2) | isLong.bit(3))
        guard isLong else { return }
        write(range.sortTarget.rawValue)
        for number in [range.revision, Int64(range.limit), Int64(range.skip)] { write(number) }
        for number in [range.minModRevision, range.maxModRevision] { write(number) }
        for number in [range.minCreateRevision, range.maxCreateRevision] { write(number) }
    }

    fileprivate mutating func write(_ transaction: KeyValueTransaction) throws(KeyValueError) {
        var total = 0
        try write(transaction, budget: TransactionBudget(.highest), total: &total)
    }

    /// Writes the lengths of the three lists, 2 bytes each, and then their elements.
    private mutating func write(_ transaction: KeyValueTransaction, budget: TransactionBudget, total: inout Int)
        throws(KeyValueError)
    {
        let comparisons = transaction.comparisons
        let success = transaction.success
        let failure = transaction.failure
        let budget = try budget.check(lengths: comparisons.count, success.count, failure.count, total: &total)
        for count in [comparisons.count, success.count, failure.count] { write(UInt16(count)) }
        for comparison in comparisons { try write(comparison) }
        for operation in [success, failure].joined() {
            switch operation {
            case .range(let range):
                write(0 as UInt8)
                try write(range)
            case .put(let put):
                write(1 as UInt8)
                try write(put)
            case .delete(let delete):
                write(2 as UInt8)
                try write(delete)
            case .transaction(let inner):
                write(3 as UInt8)
                try write(inner, budget: budget, total: &total)
            }
        }
    }

    private mutating func write(_ comparison: KeyValueComparison) throws(KeyValueError) {
        try write(comparison.span)
        write(comparison.relation.rawValue)
        let kind: UInt8
        let number: Int64
        switch comparison.target {
        case .version(let version):
            kind = 0
            number = version
        case .createRevision(let revision):
            kind = 1
            number = revision
        case .modRevision(let revision):
            kind = 2
            number = revision
        case .lease(let id):
            kind = 3
            number = id?.rawValue ?? 0
        case .value(let value):
            try KeyValueLimits.check(value: value.count)
            write(4 as UInt8)
            return writeValue(value)
        }
        write(kind)
        write(number)
    }

    fileprivate mutating func writeBatchCount(_ count: Int) throws(KeyValueError) {
        let limit = KeyValueLimits.batchCount
        guard count <= limit else { throw .tooMany(count, "elements in one list", limit: limit) }
        writeCount(count)
    }
}

extension ByteReader {
    mutating func readSpan() throws -> KeySpan {
        KeySpan(key: try readBound(), rangeEnd: try readBound())
    }

    mutating func readLimits() throws -> KeyValueLimits {
        KeyValueLimits(
            sizeBytes: try readInt(), historyAge: try readTime(), historyBytes: try readInt(),
            requestBytes: try readInt(), operations: try readInt())
    }

    mutating func readLeaseIDs() throws -> [LeaseID] {
        try readList(atMost: KeyValueLimits.batchCount) { reader in
            LeaseID(rawValue: try reader.read())
        }
    }

    fileprivate mutating func readPut() throws -> PutRequest {
        let flags = try readByte(below: 16)
        var put = PutRequest(key: try readKey(), value: try readValue(), returnsPrevious: flags & 1 != 0)
        put.keepsValue = flags & 2 != 0
        put.keepsLease = flags & 4 != 0
        if flags & 8 != 0 { put.lease = LeaseID(rawValue: try read()) }
        return put
    }

    fileprivate mutating func readDelete() throws -> DeleteRequest {
        DeleteRequest(try readSpan(), returnsPrevious: try readBool())
    }

    fileprivate mutating func readRange() throws -> RangeRequest {
        var range = RangeRequest(try readSpan())
        let flags = try readByte(below: 16)
        range.isDescending = flags & 1 != 0
        range.keysOnly = flags & 2 != 0
        range.countOnly = flags & 4 != 0
        guard flags & 8 != 0 else { return range }
        range.sortTarget = try readCase()
        range.revision = try read()
        range.limit = try readInt()
        range.skip = try readInt()
        range.minModRevision = try read()
        range.maxModRevision = try read()
        range.minCreateRevision = try read()
        range.maxCreateRevision = try read()
        return range
    }

    fileprivate mutating func readTransaction() throws -> KeyValueTransaction {
        var total = 0
        return try readTransaction(budget: TransactionBudget(.highest), total: &total)
    }

    private mutating func readTransaction(budget: TransactionBudget, total: inout Int) throws -> KeyValueTransaction {
        let comparisons = Int(try read(UInt16.self))
        let successes = Int(try read(UInt16.self))
        let failures = Int(try read(UInt16.self))
        let budget = try budget.check(lengths: comparisons, successes, failures, total: &total)
        var transaction = KeyValueTransaction()
        for _ in 0..<comparisons { transaction.comparisons.append(try readComparison()) }
        for _ in 0..<successes { transaction.success.append(try readOperation(budget: budget, total: &total)) }
        for _ in 0..<failures { transaction.failure.append(try readOperation(budget: budget, total: &total)) }
        return transaction
    }

    private mutating func readOperation(budget: TransactionBudget, total: inout Int) throws -> KeyValueOperation {
        switch try readByte(below: 4) {
        case 0: .range(try readRange())
        case 1: .put(try readPut())
        case 2: .delete(try readDelete())
        default: .transaction(try readTransaction(budget: budget, total: &total))
        }
    }

    private mutating func readComparison() throws -> KeyValueComparison {
        let span = try readSpan()
        let relation: KeyValueComparison.Relation = try readCase()
        let target: KeyValueComparison.Target =
            switch try readByte(below: 5) {
            case 0: .version(try read())
            case 1: .createRevision(try read())
            case 2: .modRevision(try read())
            case 3: .lease(try readLeaseID())
            default: .value(try readValue())
            }
        return KeyValueComparison(span, relation, to: target)
    }

    mutating func readCase<Case: RawRepresentable<UInt8>>() throws -> Case {
        let byte: UInt8 = try read()
        guard let value = Case(rawValue: byte) else { throw KeyValueError.unknownKind(byte) }
        return value
    }
}

extension Bool {
    /// Returns a byte in which only the bit at `place` can be set.
    fileprivate func bit(_ place: UInt8) -> UInt8 { self ? 1 << place : 0 }
}
