/// A view of an encoded put that has a key, and no lease or options. It is valid as long as the encoded command.
///
/// Most commands are such puts. They go from the log into the tree without a copy of their key and value.
struct PlainPut {
    let key: UnsafeRawBufferPointer
    let value: UnsafeRawBufferPointer
    /// The bytes of the ``KeyValueCaller``, if the put has one.
    private(set) var caller: UnsafeRawBufferPointer?

    /// Returns nil for any other command, and for bytes that are not a valid command.
    @inline(__always)
    init?(_ command: UnsafeRawBufferPointer) {
        var bytes = command
        if bytes.count > 9, bytes[1] == KeyValueFormat.checkedKind, let start = bytes.baseAddress {
            let count = Int(start.number(at: 2, as: UInt16.self))
            guard bytes[0] == KeyValueFormat.version, count <= min(KeyValueLimits.keyBytes, bytes.count - 4) else {
                return nil
            }
            caller = UnsafeRawBufferPointer(start: start + 4, count: count)
            bytes = UnsafeRawBufferPointer(start: start + 4 + count, count: bytes.count - 4 - count)
        }
        // Version, kind, flags, and the two lengths have 9 bytes.
        guard bytes.count > 9, let start = bytes.baseAddress, bytes[0] == KeyValueFormat.version, bytes[1] == 1,
            bytes[2] == 0
        else { return nil }
        let keyBytes = Int(start.number(at: 3, as: UInt16.self))
        let valueBytes = bytes.count - 9 - keyBytes
        guard keyBytes > 0, keyBytes <= KeyValueLimits.keyBytes, valueBytes >= 0,
            valueBytes <= KeyValueLimits.valueBytes, start.number(at: 5 + keyBytes, as: UInt32.self) == valueBytes
        else { return nil }
        key = UnsafeRawBufferPointer(start: start + 5, count: keyBytes)
        value = UnsafeRawBufferPointer(start: start + 9 + keyBytes, count: valueBytes)
    }
}
