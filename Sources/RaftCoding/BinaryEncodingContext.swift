/// The state of one encoding: the bytes so far and the open values, outermost first.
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
        var deferred: [(offset: Int, context: BinaryEncodingContext)] = []

        init(start: Int) { self.start = start }
    }

    // Accesses to these two never overlap, because only this type's code runs during one. The checks took a third of
    // the time.
    @exclusivity(unchecked) private(set) var bytes: [UInt8] = []
    /// The innermost open value. `outer` has the values around it.
    @exclusivity(unchecked) private var frame: Frame
    @exclusivity(unchecked) private var outer: [Frame] = []
    /// The number of values around this context.
    private let depth: Int
    /// The coding of the state that the values belong to; nil for other values.
    private let state: StateCoding?
    /// The first misuse in a call that cannot throw.
    private var failure: BinaryCodingError?

    init(depth: Int, state: StateCoding?) {
        self.depth = depth
        self.state = state
        frame = Frame(start: 0)
        bytes.reserveCapacity(128)
    }

    // MARK: Whole values

    /// Returns the encoded `value`, which must be the only one in this context.
    func encodeAlone<Value: Encodable>(_ value: Value) throws -> [UInt8] {
        try fill(with: value, at: 0)
        var bytes = try finish()
        try Self.useStoredNames(of: Value.self, in: &bytes, at: 0)
        if isNested(value, at: 0, in: bytes) { bytes.insert(BinaryTag.some, at: 0) }
        return bytes
    }

    /// Appends `value`. If this throws, nothing is appended.
    func encode<Value: Encodable>(_ value: Value) throws {
        try state?.recordStep()
        if try DirectPath.write(value, to: &bytes) { return }
        let start = bytes.count
        let level = outer.count + 1
        try checkDepth(depth + level)
        outer.append(frame)
        frame = Frame(start: start)
        do {
            try fill(with: value, at: level)
            try close()
            try Self.useStoredNames(of: Value.self, in: &bytes, at: start)
            frame = outer.removeLast()
        } catch {
            while outer.count >= level { frame = outer.removeLast() }
            bytes.removeSubrange(start...)
            throw error
        }
        if isNested(value, at: start, in: bytes) { markNested(at: start) }
    }

    @inline(__always)
    private func fill<Value: Encodable>(with value: Value, at level: Int) throws {
        // Sets and dictionaries have the size of a pointer. Comparing sizes first avoids the cast for most types.
        if MemoryLayout<Value>.size == MemoryLayout<Set<Int>>.size, let value = value as? any HashOrdered,
            let valuesPerEntry = value.valuesPerEntry
        {
            open(.sequence, at: level)
            try value.encodeEntries(into: self)
            try sortEntries(from: frame.start + BinaryTag.containerHeader, valuesPerEntry: valuesPerEntry)
        } else if let data = FoundationData.bytes(of: value) {
            open(.single, at: level)
            try element(at: level) { try data.append(to: &bytes) }
        } else {
            try value.encode(to: BinaryEncoder(context: self, level: level))
            if frame.kind == .sequence, frame.count > 1, let valuesPerEntry = HashTree.valuesPerEntry(of: Value.self) {
                try sortEntries(from: frame.start + BinaryTag.containerHeader, valuesPerEntry: valuesPerEntry)
            }
        }
    }

    /// Gives the renamed fields of the last value, which begins at `start`, the names under which they are stored.
    @inline(__always)
    private static func useStoredNames(of type: Any.Type, in bytes: inout [UInt8], at start: Int) throws {
        guard bytes[start] == BinaryTag.fields, let evolved = type as? any EvolvedCodable.Type else { return }
        FieldChange.collector?.add(evolved)
        let stored = try bytes.withUnsafeBytes {
            try BinarySource(buffer: $0).translate(at: start, to: .stored, evolved.fieldChanges)
        }
        bytes.replaceSubrange(start..., with: stored)
    }

    /// Returns whether `value`, encoded at `start`, is an optional around nil or around another such optional.
    @inline(__always)
    private func isNested<Value>(_ value: Value, at start: Int, in bytes: [UInt8]) -> Bool {
        guard bytes[start] <= BinaryTag.some, let type = Value.self as? any NestableOptional.Type else { return false }
        return !type.isNil(value)
    }

    func encodeNil() { bytes.append(BinaryTag.nothing) }

    /// Marks the value at `start` as the content of an optional if it is nil or such an optional itself.
    func markNested(at start: Int) {
        if bytes[start] <= BinaryTag.some { bytes.insert(BinaryTag.some, at: start) }
    }

    /// Returns all encoded bytes.
    func finish() throws -> [UInt8] {
        try close()
        if let failure { throw failure }
        // Containers that still exist no longer match an open level.
        outer.append(frame)
        return bytes
    }

    // MARK: Calls of containers

    /// Makes the value at `level` one of `kind`. Repeated calls must have the same kind.
    func open(_ kind: Frame.Kind, at level: Int) {
        guard level == outer.count else { return fail("a container was requested after a later one was begun") }
        guard frame.kind != kind else { return }
        guard frame.kind == .empty else { return fail("a value requested containers of two kinds") }
        frame.kind = kind
        guard kind != .single else { return }
        bytes.append(kind == .fields ? BinaryTag.fields : BinaryTag.sequence)
        for _ in 1..<BinaryTag.containerHeader { bytes.append(0) }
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
            bytes.removeSubrange(end...)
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

    func count(at level: Int) -> Int { level == outer.count ? frame.count : 0 }

    /// Returns a context for the next value at `level`, in the field `name` if there is one.
    func deferred(at level: Int, name: String?) -> BinaryEncodingContext {
        let inner = BinaryEncodingContext(depth: depth + level + 1, state: state)
        do throws(BinaryCodingError) {
            try checkOrder(level)
            try checkDepth(inner.depth)
            if let name { try append(name: name) }
            frame.count += 1
            frame.deferred.append((offset: bytes.count, context: inner))
        } catch {
            failure = failure ?? error
        }
        return inner
    }

    // MARK: Inside

    private func fail(_ what: String) { failure = failure ?? .misuse(what) }

    @inline(__always)
    private func checkOrder(_ level: Int) throws(BinaryCodingError) {
        guard level == outer.count else { throw .misuse("a container was written to after a later one was begun") }
    }

    @inline(__always)
    private func checkDepth(_ depth: Int) throws(BinaryCodingError) {
        let limit = BinaryCoder.depthLimit(for: state)
        guard depth < limit else { throw .tooDeep(limit: limit) }
    }

    private func append(name: String) throws(BinaryCodingError) {
        try bytes.append(lengthAndTextOf: name)
        let range = bytes.count - name.utf8.count..<bytes.count
        if let last = frame.lastName {
            let isAscending = bytes.withUnsafeBytes { raw in BinarySource(buffer: raw).precedes(last, range) }
            if !isAscending { frame.isAscending = false }
        }
        frame.lastName = range
    }

    /// Closes the innermost value: inserts deferred parts, sorts the fields and writes the length.
    private func close() throws {
        var deferred = frame.deferred
        switch frame.kind {
        case .single:
            guard frame.count == 1 else { throw BinaryCodingError.misuse("a single-value container received no value") }
            return
        case .empty:
            // A type that encodes nothing is a structure without fields.
            bytes.append(BinaryTag.fields)
            for _ in 1..<BinaryTag.containerHeader { bytes.append(0) }
            return
        case .sequence, .fields: break
        }
        // Inserts from the end, so that earlier offsets stay valid.
        while let (offset, context) = deferred.popLast() {
            bytes.insert(contentsOf: try context.finish(), at: offset)
        }
        let contents = frame.start + BinaryTag.containerHeader
        if !frame.isAscending { try sortFields(from: contents) }
        guard let length = UInt32(exactly: bytes.count - contents) else { throw BinaryCodingError.tooLarge }
        withUnsafeBytes(of: length.littleEndian) { raw in
            for (position, byte) in raw.enumerated() { bytes[frame.start + 1 + position] = byte }
        }
    }

    private func sortFields(from start: Int) throws {
        try rearrange(from: start) { source, range in
            var fields = try source.fields(in: range)
            try fields.sort { lhs, rhs in
                try state?.recordStep()
                let order = BinarySource.order(source.slice(lhs.name), source.slice(rhs.name))
                return order != 0 ? order < 0 : lhs.value < rhs.value
            }
            // If a name was written twice, the later value counts.
            return fields.indices.compactMap { index in
                let isLast =
                    index + 1 == fields.count
                    || BinarySource.order(source.slice(fields[index].name), source.slice(fields[index + 1].name)) != 0
                return isLast ? fields[index].whole : nil
            }
        }
    }

    private func sortEntries(from start: Int, valuesPerEntry: Int) throws {
        try rearrange(from: start) { source, range in
            var entries: [Range<Int>] = []
            var offset = range.lowerBound
            while offset < range.upperBound {
                let start = offset
                for _ in 0..<valuesPerEntry { offset = try source.end(ofValueAt: offset, limit: range.upperBound) }
                entries.append(start..<offset)
            }
            try entries.sort { lhs, rhs in
                try state?.recordStep()
                return source.precedes(lhs, rhs)
            }
            return entries
        }
    }

    /// Replaces everything after `start` with the given parts of it, in that order.
    private func rearrange(
        from start: Int, _ pieces: (BinarySource, Range<Int>) throws -> [Range<Int>]
    ) throws {
        let sorted = try bytes.withUnsafeBytes { raw in
            var sorted: [UInt8] = []
            sorted.reserveCapacity(raw.count - start)
            let source = BinarySource(buffer: raw)
            for piece in try pieces(source, start..<raw.count) { sorted.append(contentsOf: source.slice(piece)) }
            return sorted
        }
        bytes.replaceSubrange(start..., with: sorted)
    }
}
