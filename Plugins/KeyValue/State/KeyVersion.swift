/// A view of one version of a key: the present one in the tree, or a replaced one in the history.
///
/// It is valid as long as its ``Row``. Its bytes are a ``Header``, and then the value unless that is large.
struct KeyVersion {
    /// The numbers of a version. In a tombstone, `modRevision` is that of the delete, or 0 before the first put.
    struct Header {
        static var bytes: Int { 52 }

        var modRevision: Revision = 0
        var createRevision: Revision = 0
        var version: Int64 = 0
        /// The number of the lease, or 0.
        var lease: Int64 = 0
        /// The position in the history of the change that made this version, or 0.
        var position = 0
        /// The position of the latest change whose number is a multiple of ``History/stride``, or 0.
        var anchor = 0
        /// The number of changes of the key, deletes included. It may wrap around.
        var changes: UInt32 = 0

        init() {}

        init(at start: UnsafeRawPointer) {
            modRevision = start.number(at: 0)
            createRevision = start.number(at: 8)
            version = start.number(at: 16)
            lease = start.number(at: 24)
            position = Int(truncatingIfNeeded: start.number(at: 32, as: Int64.self))
            anchor = Int(truncatingIfNeeded: start.number(at: 40, as: Int64.self))
            changes = start.number(at: 48)
        }

        func store(at start: UnsafeMutableRawPointer) {
            start.store(modRevision, at: 0)
            start.store(createRevision, at: 8)
            start.store(version, at: 16)
            start.store(lease, at: 24)
            start.store(Int64(position), at: 32)
            start.store(Int64(anchor), at: 40)
            start.store(changes, at: 48)
        }
    }

    /// The longest value that lies inside its row. A longer one is shared, so that copies of a node stay cheap.
    static var inlineBytes: Int { 256 }

    let row: Row
    /// The place of the header in the row's payload.
    let offset: Int

    init(_ row: Row, offset: Int = 0) {
        self.row = row
        self.offset = offset
    }

    var header: Header { Header(at: row.payload + offset) }
    var isTombstone: Bool { row.isTombstone }
    /// Whether the version is in the tree, and not in the history.
    var isPresent: Bool { offset == 0 }

    /// The header and the inline value.
    var bytes: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: row.payload + offset, count: row.payloadBytes - offset)
    }

    private var inlineValue: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: bytes[Header.bytes...]) }

    var value: [UInt8] { row.large ?? [UInt8](inlineValue) }

    func withValue<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        row.large?.withUnsafeBytes(body) ?? body(inlineValue)
    }

    /// The size without the value, as ``KeyValueLimits`` counts it.
    var sizeOfKey: Int { KeyValueLimits.versionOverhead + row.key.count }
    /// The size, as ``KeyValueLimits`` counts it.
    var size: Int { sizeOfKey + (row.large?.count ?? bytes.count - Header.bytes) }

    func item(withValue: Bool = true) -> KeyValueItem {
        let header = header
        return KeyValueItem(
            key: [UInt8](row.key), value: withValue ? value : [], createRevision: header.createRevision,
            modRevision: header.modRevision, version: header.version, lease: LeaseID(stored: header.lease))
    }
}

/// A view of a value that is about to be stored.
struct NewValue {
    let bytes: UnsafeRawBufferPointer
    /// The array that has these bytes, if there is one. A large value shares it.
    var array: [UInt8]?

    /// Calls `body` with a view of `value`.
    static func with<Result>(_ value: [UInt8]?, _ body: (NewValue?) -> Result) -> Result {
        guard let value else { return body(nil) }
        return value.withUnsafeBytes { body(NewValue(bytes: $0, array: value)) }
    }
}

extension PackedRows {
    /// Inserts or replaces the present version of a key. A nil value makes it a tombstone.
    mutating func write(
        _ header: KeyVersion.Header, key: UnsafeRawBufferPointer, value: NewValue?, at index: Int, replacing: Bool
    ) {
        let count = value?.bytes.count ?? 0
        let large = count > KeyVersion.inlineBytes ? value.map { $0.array ?? [UInt8]($0.bytes) } : nil
        let payload = write(
            at: index, replacing: replacing, key: key, flags: value == nil ? .tombstone : Row.Flags(rawValue: 0),
            payloadBytes: KeyVersion.Header.bytes + (large == nil ? count : 0), large: large)
        header.store(at: payload)
        if large == nil, let value { payload.store(value.bytes, at: KeyVersion.Header.bytes) }
    }
}
