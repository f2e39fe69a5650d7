import RaftCore

// The format of outputs and answers.

extension KeyValueOutput {
    /// Returns the output as a node sends it.
    public func encoded() -> [UInt8] {
        var writer: ByteWriter
        switch self {
        case .put(let result) where result.previous == nil:
            // Nearly all outputs are this one, so it is made in one step.
            return [UInt8](unsafeUninitializedCapacity: 11) { bytes, count in
                let raw = UnsafeMutableRawBufferPointer(bytes)
                raw[0] = KeyValueFormat.version
                raw[1] = 1
                raw[10] = 0
                count = 11
                raw.storeBytes(of: result.revision.littleEndian, toByteOffset: 2, as: Int64.self)
            }
        case .put(let result):
            writer = KeyValueFormat.writer(kind: 1)
            writer.write(result)
        case .delete(let result):
            writer = KeyValueFormat.writer(kind: 2)
            writer.write(result)
        case .transaction(let result):
            writer = KeyValueFormat.writer(kind: 3)
            writer.write(result)
        case .granted(let lease, let revision):
            writer = KeyValueFormat.writer(kind: 4)
            writer.write(lease)
            writer.write(revision)
        case .renewed(let times, let revision):
            writer = KeyValueFormat.writer(kind: 5)
            writer.writeCount(times.count)
            for time in times { writer.write(time ?? .zero) }
            writer.write(revision)
        case .done(let revision):
            writer = KeyValueFormat.writer(kind: 6)
            writer.write(revision)
        }
        return writer.bytes
    }

    /// Decodes an output.
    /// - Throws: ``KeyValueError`` if `bytes` are not exactly one output.
    public init(decoding bytes: UnsafeRawBufferPointer) throws(KeyValueError) {
        self = try KeyValueFormat.read(bytes) { kind, reader in
            switch kind {
            case 1: return .put(try reader.readPutResult())
            case 2: return .delete(try reader.readDeleteResult())
            case 3: return .transaction(try reader.readTransactionResult())
            case 4: return .granted(try reader.readLease(), revision: try reader.read())
            case 5:
                let times = try reader.readList(atMost: KeyValueLimits.batchCount) { try $0.readTime() }
                return .renewed(times.map { $0 == .zero ? nil : $0 }, revision: try reader.read())
            case 6: return .done(revision: try reader.read())
            default: throw KeyValueError.unknownKind(kind)
            }
        }
    }
}

extension KeyValueAnswer {
    /// Returns the answer as a node sends it.
    public func encoded() -> [UInt8] {
        var writer: ByteWriter
        switch self {
        case .range(let result):
            let size = result.items.reduce(21) { $0 + 38 + $1.key.count + $1.value.count }
            writer = KeyValueFormat.writer(kind: 1, capacity: size)
            writer.write(result)
        case .transaction(let result):
            writer = KeyValueFormat.writer(kind: 2)
            writer.write(result)
        case .lease(let lease, let revision):
            writer = KeyValueFormat.writer(kind: 3)
            writer.writeBool(lease != nil)
            if let lease { writer.write(lease) }
            writer.write(revision)
        case .leases(let ids, let more, let revision):
            writer = KeyValueFormat.writer(kind: 4)
            writer.writeCount(ids.count)
            for id in ids { writer.write(id) }
            writer.writeBool(more)
            writer.write(revision)
        case .status(let status):
            writer = KeyValueFormat.writer(kind: 5)
            writer.write(status.revision)
            writer.write(status.compactedRevision)
            for count in [status.keys, status.bytes, status.historyBytes, status.leases] { writer.write(Int64(count)) }
            writer.write(status.limits)
        case .watch(let update):
            let size = update.events.reduce(13) { $0 + 40 + $1.item.key.count + $1.item.value.count }
            writer = KeyValueFormat.writer(kind: 6, capacity: size)
            writer.write(update)
        }
        return writer.bytes
    }

    /// Decodes an answer.
    /// - Throws: ``KeyValueError`` if `bytes` are not exactly one answer.
    public init(decoding bytes: UnsafeRawBufferPointer) throws(KeyValueError) {
        self = try KeyValueFormat.read(bytes) { kind, reader in
            switch kind {
            case 1: return .range(try reader.readRangeResult())
            case 2: return .transaction(try reader.readTransactionResult())
            case 3: return .lease(try reader.readBool() ? try reader.readLease() : nil, revision: try reader.read())
            case 4: return .leases(try reader.readLeaseIDs(), more: try reader.readBool(), revision: try reader.read())
            case 5:
                return .status(
                    KeyValueStatus(
                        revision: try reader.read(), compactedRevision: try reader.read(), keys: try reader.readInt(),
                        bytes: try reader.readInt(), historyBytes: try reader.readInt(), leases: try reader.readInt(),
                        limits: try reader.readLimits()))
            case 6: return .watch(try reader.readWatchUpdate())
            default: throw KeyValueError.unknownKind(kind)
            }
        }
    }
}

extension ByteWriter {
    mutating func write(_ item: KeyValueItem) {
        writeKey(item.key)
        writeValue(item.value)
        write(item.createRevision)
        write(item.modRevision)
        write(item.version)
        write(item.lease)
    }

    mutating func write(_ event: KeyValueEvent) {
        writeBool(event.kind == .delete)
        write(event.item)
        write(optional: event.previous)
    }

    private mutating func write(optional item: KeyValueItem?) {
        writeBool(item != nil)
        if let item { write(item) }
    }

    private mutating func write(_ items: [KeyValueItem]) {
        writeCount(items.count)
        for item in items { write(item) }
    }

    fileprivate mutating func write(_ lease: KeyValueLease) {
        write(lease.id)
        write(lease.timeToLive)
        write(lease.deadline)
        write(Int64(lease.keyCount))
        writeCount(lease.keys.count)
        for key in lease.keys { writeKey(key) }
    }

    fileprivate mutating func write(_ result: RangeResult) {
        write(result.revision)
        write(result.items)
        write(Int64(result.count))
        writeBool(result.more)
    }

    fileprivate mutating func write(_ result: PutResult) {
        write(result.revision)
        write(optional: result.previous)
    }

    fileprivate mutating func write(_ result: DeleteResult) {
        write(result.revision)
        write(Int64(result.deleted))
        write(result.previous)
    }

    fileprivate mutating func write(_ result: TransactionResult) {
        write(result.revision)
        writeBool(result.succeeded)
        writeCount(result.results.count)
        for result in result.results {
            switch result {
            case .range(let range):
                write(0 as UInt8)
                write(range)
            case .put(let put):
                write(1 as UInt8)
                write(put)
            case .delete(let delete):
                write(2 as UInt8)
                write(delete)
            case .transaction(let inner):
                write(3 as UInt8)
                write(inner)
            }
        }
    }
}

extension ByteReader {
    mutating func readItem() throws -> KeyValueItem {
        KeyValueItem(
            key: try readKey(), value: try readValue(), createRevision: try read(), modRevision: try read(),
            version: try read(), lease: try readLeaseID())
    }

    mutating func readItems() throws -> [KeyValueItem] {
        try readList { try $0.readItem() }
    }

    mutating func readEvent() throws -> KeyValueEvent {
        KeyValueEvent(try readBool() ? .delete : .put, try readItem(), previous: try readOptionalItem())
    }

    private mutating func readOptionalItem() throws -> KeyValueItem? {
        try readBool() ? try readItem() : nil
    }

    fileprivate mutating func readLease() throws -> KeyValueLease {
        KeyValueLease(
            id: LeaseID(rawValue: try read()), timeToLive: try readTime(), deadline: try readTime(),
            keyCount: try readInt(), keys: try readList { try $0.readKey() })
    }

    fileprivate mutating func readRangeResult() throws -> RangeResult {
        RangeResult(revision: try read(), items: try readItems(), count: try readInt(), more: try readBool())
    }

    fileprivate mutating func readPutResult() throws -> PutResult {
        PutResult(revision: try read(), previous: try readOptionalItem())
    }

    fileprivate mutating func readDeleteResult() throws -> DeleteResult {
        DeleteResult(revision: try read(), deleted: try readInt(), previous: try readItems())
    }

    fileprivate mutating func readTransactionResult(depth: Int = 0) throws -> TransactionResult {
        TransactionResult(
            revision: try read(), succeeded: try readBool(),
            results: try readList(atMost: depth <= KeyValueLimits.depth ? KeyValueLimits.highest.operations : 0) {
                reader -> OperationResult in
                switch try reader.readByte(below: 4) {
                case 0: .range(try reader.readRangeResult())
                case 1: .put(try reader.readPutResult())
                case 2: .delete(try reader.readDeleteResult())
                default: .transaction(try reader.readTransactionResult(depth: depth + 1))
                }
            })
    }
}
