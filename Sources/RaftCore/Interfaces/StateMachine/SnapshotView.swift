import RaftCoding

/// An immutable point-in-time view of a state machine's state, from which a snapshot is written.
public protocol SnapshotView: Sendable {
    /// Writes the state, in pieces of any size. Runs on a separate queue, concurrently with the state machine, and may
    /// take long.
    ///
    /// Equal states should give equal bytes on all nodes. A new leader can then resume the previous leader's transfer.
    /// A view of a ``StoredStateMachine`` is written at least twice for a peer or a backup, and must give the same
    /// bytes each time.
    func write(to sink: SnapshotSink) throws

    /// Writes the bytes from which the digest of the state is computed, to compare members. Default: the snapshot.
    ///
    /// Equal states must give equal bytes on all nodes, also after a restore, and whatever the sizes of batches were.
    func writeForDigest(to sink: SnapshotSink) throws

    /// Whether ``writeForDigest(to:)`` is known to give equal bytes for equal states. Default: false.
    ///
    /// Only then do different digests prove that members have diverged. Otherwise they cause a warning, so that the
    /// order of a dictionary quarantines no node (rule C16).
    var hasReproducibleDigest: Bool { get }

    /// The format of the bytes that ``writeForDigest(to:)`` writes. Default: 0.
    ///
    /// Change it in a release that writes other bytes than the previous one for the same state and the same
    /// ``SnapshotSink/version``. The two releases are then not compared, and the status says so. Otherwise the first
    /// upgraded node is quarantined (rule H7).
    var digestFormat: Int { get }

    /// The disk space that would be freed if this view were released, in bytes. Default: 0.
    ///
    /// Examples are deleted files that the view keeps open, and the growth of a write-ahead log that it pins. The node
    /// reads this ten times a second, from within the sink of a write, and bounds it (rule S14).
    var retainedBytes: Int { get }
}

extension SnapshotView {
    public var hasReproducibleDigest: Bool { false }
    public var digestFormat: Int { 0 }
    public var retainedBytes: Int { 0 }
    public func writeForDigest(to sink: SnapshotSink) throws { try write(to: sink) }
}

/// The destination for the bytes of a snapshot.
///
/// After an error every further call fails too, so that an incomplete body is never mistaken for a complete one.
public final class SnapshotSink {
    /// The version of the state machine that the cluster uses. Write what a program of this version can read (rule
    /// C10).
    public let version: Int
    /// Whether the view should also check the parts of the state that it does not write, such as indexes.
    ///
    /// True for `raftctl verify` and the background scrub. Report corruption in ``StateHealth/corruption``, and throw.
    public package(set) var checksIntegrity = false
    /// The action that ``yield()`` performs.
    var onYield: () throws -> Void = {}
    private let pieceSize: Int
    private let consume: (UnsafeRawBufferPointer) throws -> Void
    private var buffer: [UInt8] = []
    private var failure: (any Error)?

    /// Creates a sink that passes its bytes on to a function.
    /// - Parameters:
    ///   - pieceSize: The number of bytes to buffer before they are passed on. Larger pieces are passed on directly.
    ///   - version: The version of the state machine.
    ///   - consume: Receives the bytes.
    public init(
        pieceSize: Int = 256 << 10, version: Int = 1, _ consume: @escaping (UnsafeRawBufferPointer) throws -> Void
    ) {
        self.version = version
        self.pieceSize = max(1, pieceSize)
        self.consume = consume
        buffer.reserveCapacity(self.pieceSize)
    }

    /// Appends `bytes`.
    public func write(_ bytes: [UInt8]) throws { try bytes.withUnsafeBytes { try write($0) } }

    /// Appends `bytes`.
    public func write(_ bytes: UnsafeRawBufferPointer) throws {
        if buffer.count + bytes.count > pieceSize { try flush() }
        if bytes.count >= pieceSize {
            try hand(bytes)
        } else if let failure {
            throw failure
        } else {
            buffer.append(contentsOf: bytes)
        }
    }

    /// Appends a number, little-endian.
    @inlinable
    public func write(_ number: some FixedWidthInteger) throws {
        try withUnsafeBytes(of: number.littleEndian) { try write($0) }
    }

    /// Appends the encoding of a value. It has no length, so only ``SnapshotSource/decode(_:)`` at the end reads it.
    ///
    /// The value may be nested 256 deep.
    public func encode(_ value: some Encodable) throws {
        try BinaryCoder.withEncodedState(value, onProgress: { try self.yield() }, { try write($0) })
    }

    /// Lets the node throttle or cancel the view. Call this every few milliseconds during work that writes nothing.
    public func yield() throws {
        if let failure { throw failure }
        do {
            try onYield()
        } catch {
            failure = error
            throw error
        }
    }

    /// Flushes the buffered bytes. The creator of the sink calls this at the end; a view does not need to.
    public func flush() throws {
        if let failure { throw failure }
        guard !buffer.isEmpty else { return }
        try buffer.withUnsafeBytes { try hand($0) }
        buffer.removeAll(keepingCapacity: true)
    }

    private func hand(_ bytes: UnsafeRawBufferPointer) throws {
        if let failure { throw failure }
        do {
            try consume(bytes)
        } catch {
            failure = error
            throw error
        }
    }
}

/// A sequential reader of the bytes of a snapshot.
public final class SnapshotSource {
    /// The number of bytes that are still to be read.
    @exclusivity(unchecked) public private(set) var remaining: UInt64
    /// The version of the state machine that the cluster used when the snapshot was written.
    public let version: Int
    /// Called regularly, with the number of bytes that are still to be read or decoded. It cancels by an error.
    var onProgress: (_ remaining: UInt64) throws -> Void = { _ in }
    private let fetch: (Int) throws -> [UInt8]
    // No access lasts while other code runs, so exclusivity needs no check. A restore would pay for it at each read.
    @exclusivity(unchecked) private var buffer: [UInt8] = []
    @exclusivity(unchecked) private var position = 0

    /// Creates a source that gets its bytes from a function.
    /// - Parameters:
    ///   - count: The total number of bytes.
    ///   - version: The version of the state machine.
    ///   - fetch: Returns the next bytes: at least one, and at most the given number.
    public init(count: UInt64, version: Int = 1, _ fetch: @escaping (Int) throws -> [UInt8]) {
        remaining = count
        self.version = version
        self.fetch = fetch
    }

    /// Returns the next `count` bytes, in an array of exactly that size.
    /// - Throws: `StorageError` code `corrupt` if fewer are left, and reads nothing then; or the error of the fetch.
    public func read(_ count: Int) throws -> [UInt8] {
        try require(count)
        return try [UInt8](unsafeUninitializedCapacity: count) { bytes, filled in
            try fill(UnsafeMutableRawBufferPointer(bytes))
            filled = count
        }
    }

    /// Returns the next number, little-endian.
    /// - Throws: The errors of `read`.
    @inlinable
    public func read<Number: FixedWidthInteger>(_ type: Number.Type = Number.self) throws -> Number {
        var number = Number.zero
        try withUnsafeMutableBytes(of: &number) { try read(into: $0) }
        return Number(littleEndian: number)
    }

    /// Decodes all bytes that are left as one value, which ``SnapshotSink/encode(_:)`` has written.
    /// - Throws: `BinaryCodingError` if they are not such a value, or have a field that it does not read; the errors of
    ///   `read`.
    public func decode<Value: Decodable>(_ type: Value.Type = Value.self) throws -> Value {
        // Reading takes a small part of the time, so only the decoding counts as progress.
        let total = remaining
        let report = onProgress
        onProgress = { _ in try report(total) }
        defer { onProgress = report }
        return try read(Int(total)).withUnsafeBytes { bytes in
            try BinaryCoder.decodeState(type, from: bytes, strictly: true) { try report(total - UInt64($0)) }
        }
    }

    /// Fills `bytes` with the next bytes.
    /// - Throws: The errors of `read`.
    public func read(into bytes: UnsafeMutableRawBufferPointer) throws {
        try require(bytes.count)
        try fill(bytes)
    }

    private func require(_ count: Int) throws {
        guard count >= 0, UInt64(count) <= remaining else {
            throw StorageError(.corrupt, "the snapshot ends early: \(remaining) bytes are left, \(count) were expected")
        }
    }

    private func fill(_ bytes: UnsafeMutableRawBufferPointer) throws {
        var filled = 0
        while filled < bytes.count {
            if position == buffer.count { try refill() }
            let part = min(bytes.count - filled, buffer.count - position)
            buffer.withUnsafeBytes { buffer in
                UnsafeMutableRawBufferPointer(rebasing: bytes[filled...]).copyMemory(
                    from: UnsafeRawBufferPointer(rebasing: buffer[position..<position + part]))
            }
            filled += part
            position += part
            remaining -= UInt64(part)
        }
    }

    private func refill() throws {
        // Releases the old piece before the new one is fetched.
        buffer = []
        position = 0
        try onProgress(remaining)
        buffer = try fetch(Int(min(remaining, 256 << 10)))
        guard !buffer.isEmpty else {
            throw StorageError(.corrupt, "the snapshot ends early: \(remaining) bytes are missing")
        }
    }
}
