/// The state of one encoding: the bytes so far and the open values.
///
/// Values given to a container are written at once. Nested containers and super encoders may be filled in any order,
/// even after their parent container was used again. Each writes into its own context, whose bytes are inserted when
/// the surrounding value ends.
final class BinaryEncodingContext {
    /// A value whose `encode(to:)` is running.
    struct Frame {
        enum Kind { case empty, single, sequence, fields }

        /// The offset of its first byte.
        let start: Int
        var kind: Kind = .empty
        /// The number of values in it.
        var count = 0
        /// The range of the last field's name. Fields that are written in order need not be sorted.
        var lastName: Range<Int>?
        var isAscending = true
        /// The number of deferred parts that belong to the values around it.
        var outerDeferredCount = 0
    }

    // Accesses to these never overlap, because only this module's code runs during one. The checks would take a third
    // of the time.
    @exclusivity(unchecked) private(set) var bytes = EncodingBuffer()
    /// The innermost open value. Those around it are saved in the calls that encode their parts.
    @exclusivity(unchecked) private var frame = Frame(start: 0)
    /// The number of open values around `frame`; -1 at the end, so that no container that still exists matches it.
    @exclusivity(unchecked) private var openLevel = 0
    /// The nested containers of the open values, each with the offset where its bytes belong.
    @exclusivity(unchecked) private var deferred: [(offset: Int, context: BinaryEncodingContext)] = []
    /// The first misuse in a call that cannot throw.
    @exclusivity(unchecked) private var failure: BinaryCodingError?
    /// The number of values around this context.
    private let depth: Int
    /// The coding of the state that the values belong to; nil for other values.
    private let state: StateCoding?

    private init(depth: Int, state: StateCoding?) {
        self.depth = depth
        self.state = state
    }

    // MARK: Whole values

    /// Encodes `value` in a context of its own, and lends its bytes to `body`. It must not have a direct path.
    @inline(__always)
    static func withBytes<Value: Encodable, Result>(
        of value: Value, state: StateCoding?, _ body: (UnsafeRawBufferPointer) throws -> Result
    ) throws -> Result {
        let context = BinaryEncodingContext(depth: 0, state: state)
        try context.encodeOutermost(value)
        defer { withExtendedLifetime(context) {} }
        return try body(context.bytes.source.buffer)
    }

    private func encodeOutermost<Value: Encodable>(_ value: Value) throws {
        let traits = TypeTraits.of(Value.self)
        do {
            try fill(with: value, traits)
        } catch let error as EncodingError {
            throw BinaryCodingError(error)
        }
        try finish()
        try adjust(value, traits, at: 0)
    }

    /// Appends `value`. If this throws, nothing is appended.
    @inline(__always)
    func encode<Value: Encodable>(_ value: Value) throws {
        try state?.recordStep()
        if try !DirectPath.write(value, to: &bytes) { try encodeIndirectly(value) }
    }

    @inline(never)
    private func encodeIndirectly<Value: Encodable>(_ value: Value) throws {
        try checkDepth(depth + openLevel + 1)
        let outer = frame
        frame = Frame(start: bytes.count, outerDeferredCount: deferred.count)
        openLevel += 1
        defer {
            // Only a value that has failed, or has misused its containers, leaves parts behind.
            if deferred.count > frame.outerDeferredCount { deferred.removeSubrange(frame.outerDeferredCount...) }
            frame = outer
            openLevel -= 1
        }
        do {
            let traits = TypeTraits.of(Value.self)
            try fill(with: value, traits)
            try close()
            try adjust(value, traits, at: frame.start)
        } catch {
            bytes.truncate(to: frame.start)
            throw error
        }
    }

    /// Writes the contents of the innermost open value.
    @inline(__always)
    private func fill<Value: Encodable>(with value: Value, _ traits: TypeTraits) throws {
        let level = openLevel
        if let dictionary = traits.encodedAsFields {
            open(.fields, at: level)
            try dictionary.encodeFields(of: value, into: self, at: level)
        } else if traits.mayBeHashOrdered, MemoryLayout<Value>.size == MemoryLayout<Set<Int>>.size,
            let value = value as? any HashOrdered, let valuesPerEntry = value.valuesPerEntry
        {
            open(.sequence, at: level)
            try value.encodeEntries(into: self)
            try sort(.entries(valuesPerEntry: valuesPerEntry))
        } else if traits.isUUID {
            open(.single, at: level)
            try element(at: level) { FoundationUUID.append(value, to: &bytes) }
        } else if let data = FoundationData.bytes(of: value) {
            open(.single, at: level)
            try element(at: level) { try data.append(to: &bytes) }
        } else {
            try value.encode(to: BinaryEncoder(context: self, level: level))
            if frame.kind == .sequence, frame.count > 1, let valuesPerEntry = traits.valuesPerTreeEntry {
                try sort(.entries(valuesPerEntry: valuesPerEntry))
            }
        }
    }

    /// Adjusts the last value, which begins at `start`: renamed fields get their stored names, and an optional around
    /// nil or around another such optional gets its tag.
    @inline(__always)
    private func adjust<Value>(_ value: Value, _ traits: TypeTraits, at start: Int) throws {
        let tag = try bytes.source.byte(at: start)
        if tag == BinaryTag.fields, let evolved = traits.evolved {
            FieldChange.collector?.add(evolved)
            let stored = try bytes.source.translate(at: start, to: .stored, evolved.fieldChanges)
            bytes.truncate(to: start)
            stored.withUnsafeBytes { bytes.append(raw: $0) }
        } else if tag <= BinaryTag.some, let type = Value.self as? any NestableOptional.Type, !type.isNil(value) {
            markNested(at: start)
        }
    }

    func encodeNil() { bytes.append(byte: BinaryTag.nothing) }

    /// Marks the value at `start` as the content of an optional if it is nil or such an optional itself.
    func markNested(at start: Int) {
        guard bytes.raw[start] <= BinaryTag.some else { return }
        withUnsafeBytes(of: BinaryTag.some) { bytes.insert($0, at: start) }
    }

    /// Closes the outermost value.
    private func finish() throws {
        try close()
        if let failure { throw failure }
        openLevel = -1
    }

    // MARK: Calls of containers

    /// Makes the value at `level` one of `kind`. Repeated calls must have the same kind.
    func open(_ kind: Frame.Kind, at level: Int) {
        guard level == openLevel else { return fail("a container was requested after a later one was begun") }
        guard frame.kind != kind else { return }
        guard frame.kind == .empty else { return fail("a value requested containers of two kinds") }
        frame.kind = kind
        guard kind != .single else { return }
        bytes.append(tag: kind == .fields ? BinaryTag.fields : BinaryTag.sequence, UInt32(0))
    }

    /// Appends the field `name` to the value at `level`. If `body` throws, the field is removed.
    @inline(__always)
    func field(_ name: String, at level: Int, _ body: () throws -> Void) throws {
        try checkOrder(level)
        let end = bytes.count
        let lastName = frame.lastName
        let isAscending = frame.isAscending
        do {
            try append(name: name)
            try body()
        } catch {
            frame.lastName = lastName
            frame.isAscending = isAscending
            bytes.truncate(to: end)
            throw error
        }
    }

    /// Appends a value to the sequence or the single value at `level`.
    @inline(__always)
    func element(at level: Int, _ body: () throws -> Void) throws {
        try checkOrder(level)
        guard frame.kind == .sequence || frame.count == 0 else {
            throw BinaryCodingError.misuse("a single-value container received two values")
        }
        try body()
        frame.count += 1
    }

    func count(at level: Int) -> Int { level == openLevel ? frame.count : 0 }

    /// Returns a context for the next value at `level`, in the field `name` if there is one.
    func deferred(at level: Int, name: String?) -> BinaryEncodingContext {
        let inner = BinaryEncodingContext(depth: depth + level + 1, state: state)
        do throws(BinaryCodingError) {
            try checkOrder(level)
            try checkDepth(inner.depth)
            if let name { try append(name: name) }
            frame.count += 1
            deferred.append((offset: bytes.count, context: inner))
        } catch {
            failure = failure ?? error
        }
        return inner
    }

    // MARK: Inside

    private func fail(_ what: String) { failure = failure ?? .misuse(what) }

    @inline(__always)
    private func checkOrder(_ level: Int) throws(BinaryCodingError) {
        guard level == openLevel else { throw .misuse("a container was written to after a later one was begun") }
    }

    @inline(__always)
    private func checkDepth(_ depth: Int) throws(BinaryCodingError) {
        let limit = BinaryCoder.depthLimit(for: state)
        guard depth < limit else { throw .tooDeep(limit: limit) }
    }

    private func append(name: String) throws(BinaryCodingError) {
        try bytes.append(lengthAndTextOf: name)
        let range = bytes.count - name.utf8.count..<bytes.count
        if let last = frame.lastName, !bytes.source.precedes(last, range) { frame.isAscending = false }
        frame.lastName = range
    }

    /// Closes the innermost value: inserts deferred parts, sorts the fields and writes the length.
    private func close() throws {
        switch frame.kind {
        case .single:
            guard frame.count == 1 else { throw BinaryCodingError.misuse("a single-value container received no value") }
            return
        case .empty:
            // A type that encodes nothing is a structure without fields.
            bytes.append(tag: BinaryTag.fields, UInt32(0))
            return
        case .sequence, .fields: break
        }
        // Inserts from the end, so that earlier offsets stay valid.
        while deferred.count > frame.outerDeferredCount {
            let (offset, context) = deferred.removeLast()
            try context.finish()
            withExtendedLifetime(context) { bytes.insert(context.bytes.source.buffer, at: offset) }
        }
        if !frame.isAscending { try sort(.fields) }
        let start = frame.start
        guard let length = UInt32(exactly: bytes.count - start - BinaryTag.containerHeader) else {
            throw BinaryCodingError.tooLarge
        }
        bytes.raw.storeBytes(of: length.littleEndian, toByteOffset: start + 1, as: UInt32.self)
    }

    private func sort(_ order: ContentOrder) throws {
        bytes.truncate(to: try order.sort(bytes.raw, from: frame.start + BinaryTag.containerHeader, state: state))
    }
}
