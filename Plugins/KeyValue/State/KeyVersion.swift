/// A view of one version of a key: the present one in the tree, or a replaced one in the history.
///
/// It is valid as long as its ``Row``. Its bytes are a ``Header``, and in the tree also a short value.
struct KeyVersion {
    /// The numbers of a version. In a tombstone, `modRevision` is that of the delete, or 0 before the first put.
    struct Header {
        static var bytes: Int { 56 }

        var modRevision: Revision = 0
        var createRevision: Revision = 0
        var version: Int64 = 0
        /// The number of the lease, or 0.
        var lease: Int64 = 0
        /// The position in the history of the change that made this version, or 0. It is the address of the value.
        var position = 0
        /// The position of the latest change whose number is a multiple of ``History/stride``, or 0.
        var anchor = 0
        /// The number of changes of the key, deletes included. It may wrap around.
        var changes: UInt32 = 0
        /// The length of the value.
        var length = 0

        init() {}

        init(at start: UnsafeRawPointer) {
            modRevision = start.number(at: 0)
            createRevision = start.number(at: 8)
            version = start.number(at: 16)
            lease = start.number(at: 24)
            position = Int(truncatingIfNeeded: start.number(at: 32, as: Int64.self))
            anchor = Int(truncatingIfNeeded: start.number(at: 40, as: Int64.self))
            changes = start.number(at: 48)
            length = Int(start.number(at: 52, as: UInt32.self))
        }

        func store(at start: UnsafeMutableRawPointer) {
            start.store(modRevision, at: 0)
            start.store(createRevision, at: 8)
            start.store(version, at: 16)
            start.store(lease, at: 24)
            start.store(Int64(position), at: 32)
            start.store(Int64(anchor), at: 40)
            start.store(changes, at: 48)
            start.store(UInt32(truncatingIfNeeded: length), at: 52)
        }
    }

    /// The longest value that lies inside its row. A longer one is only in the ``ValueStore``.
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

    /// The value, if the row has it.
    var inlineValue: UnsafeRawBufferPointer? {
        let bytes = UnsafeRawBufferPointer(
            start: row.payload + offset + Header.bytes, count: row.payloadBytes - offset - Header.bytes)
        return bytes.count == header.length ? bytes : nil
    }

    /// The size without the value, as ``KeyValueLimits`` counts it.
    var sizeOfKey: Int { KeyValueLimits.versionOverhead + row.key.count }
    /// The size, as ``KeyValueLimits`` counts it.
    var size: Int { sizeOfKey + header.length }

    func item(value: [UInt8]) -> KeyValueItem { header.item(key: row.key, value: value) }
}

extension KeyVersion.Header {
    /// Whether the value is short enough to lie inside a row.
    var isShort: Bool { length <= KeyVersion.inlineBytes }

    func item(key: UnsafeRawBufferPointer, value: [UInt8]) -> KeyValueItem {
        KeyValueItem(
            key: [UInt8](key), value: value, createRevision: createRevision, modRevision: modRevision,
            version: version, lease: LeaseID(stored: lease))
    }
}

extension PackedRows {
    /// Inserts or replaces the present version of a key.
    /// - Parameter value: Nil for a tombstone. It is not read if the header has the length of a long value.
    mutating func write(
        _ header: KeyVersion.Header, key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer?, at index: Int,
        replacing: Bool
    ) {
        let inline = header.isShort ? value : nil
        let payload = write(
            at: index, replacing: replacing, key: key, flags: value == nil ? .tombstone : Row.Flags(rawValue: 0),
            payloadBytes: KeyVersion.Header.bytes + (inline?.count ?? 0))
        header.store(at: payload)
        if let inline { payload.store(inline, at: KeyVersion.Header.bytes) }
    }
}

extension UnsafeRawBufferPointer {
    static var empty: Self { Self(start: nil, count: 0) }
}
