import DequeModule
import RaftMembership

/// The key that a caller attaches to a request to make its retries idempotent (rule W12).
///
/// Keys are compared by their bytes, because the equality of strings depends on the version of Unicode.
package struct IdempotencyKey: Hashable, Sendable {
    package let bytes: [UInt8]

    /// - Throws: `RaftError` unless the key has 1 to 255 bytes.
    package init(_ text: String) throws(RaftError) {
        bytes = Array(text.utf8)
        guard (1...255).contains(bytes.count) else {
            throw RaftError(
                .refused, "an idempotency key must have 1 to 255 bytes, not \(bytes.count)", outcome: .rejected)
        }
    }

    /// Reads the length (1) and the bytes.
    package init(from reader: inout ByteReader) throws(WireError) {
        let count = Int(try reader.read(UInt8.self))
        guard count > 0 else { throw .outOfBounds(reader.offset - 1) }
        bytes = Array(try reader.readRaw(count))
    }

    func encode(to writer: inout ByteWriter) {
        writer.write(UInt8(bytes.count))
        writer.write(bytes)
    }
}

/// The idempotency key of an entry, with the limits of the leader that has appended it.
package struct KeyedCall: Hashable, Sendable {
    package var key: IdempotencyKey
    /// The time after which the key expires, in nanoseconds of the log's time.
    package var timeout: UInt64
    /// The memory of all keys at which this one is rejected, in bytes. Their results may take as much again.
    package var capacity: UInt64

    package init(_ key: IdempotencyKey, _ options: RaftOptions) {
        self.key = key
        timeout = options.idempotencyKeyTimeout.nanoseconds
        capacity = UInt64(options.idempotencyKeyBytes)
    }

    /// The size of the encoding: timeout (8), capacity (8), and the key.
    var byteCount: Int { 17 + key.bytes.count }

    init(from reader: inout ByteReader) throws(WireError) {
        timeout = try reader.readBounded()
        capacity = try reader.readBounded()
        key = try IdempotencyKey(from: &reader)
    }

    func encode(to writer: inout ByteWriter) {
        writer.write(timeout)
        writer.write(capacity)
        key.encode(to: &writer)
    }
}

/// The results of the commands that had an idempotency key (rule W12). They are part of the replicated state.
struct IdempotencyKeys: Sendable {
    /// The first attempt of a request.
    struct Attempt: Sendable {
        let key: IdempotencyKey
        /// The hash of the command.
        let fingerprint: UInt64
        /// The last moment of the log's time at which the key is known.
        let expiry: UInt64
        let result: SessionResult
    }

    private enum Change: Sendable {
        case added(Attempt)
        case expired(Attempt)
    }

    /// The memory that a key takes beside its own bytes and those of its result.
    ///
    /// It decides whether a command is applied, so it is a constant, not a measurement. It covers a slot in `attempts`
    /// (up to 43 bytes, just after the dictionary has grown), one in `queue` (24), the headers and padding of two
    /// arrays (110), and the fixed fields of the attempt (41).
    static let overhead = 256

    /// The `body` of each attempt. Decoded, it would make every slot five times as large, also the empty ones, and
    /// retain the spare capacity of the output.
    private var attempts: [IdempotencyKey: [UInt8]] = [:]
    /// The keys of `attempts`, in the order of their expiry.
    private var queue = Deque<(expiry: UInt64, key: IdempotencyKey)>()
    /// The memory of the attempts, without their results.
    private(set) var memory = 0
    /// The sum of the sizes of their results. It differs between releases whose outputs differ, so it must never decide
    /// whether a command is applied.
    private(set) var resultBytes = 0
    /// The undo list: the changes since the last commit of an on-disk state, in order; nil if there is no such state.
    private var changes: [Change]?

    var isEmpty: Bool { attempts.isEmpty }

    /// Returns the answer to a command that must not be applied; nil for a new key that fits.
    func answer(to call: KeyedCall, fingerprint: UInt64) -> SessionResult? {
        guard let first = attempt(with: call.key) else {
            return memory < call.capacity ? nil : SessionResult(serial: 1, index: .zero, outcome: .keysFull)
        }
        var result = first.result
        if first.fingerprint != fingerprint { result.outcome = .keyReused }
        return result
    }

    func contains(_ key: IdempotencyKey) -> Bool { attempts[key] != nil }

    /// Returns an estimate of the ``memory`` that an entry with this timestamp would leave. It decides no outcome.
    ///
    /// Pulses have no timestamp, so an idle cluster retains expired keys until its next command, which then fits.
    func memory(at time: UInt64) -> Int {
        guard time > 0, !isEmpty else { return memory }
        return memory * (queue.count - position(after: time - 1)) / queue.count
    }

    mutating func add(_ attempt: Attempt) {
        insert(attempt, at: position(after: attempt.expiry))
        changes?.append(.added(attempt))
    }

    /// Removes the keys that have expired at this time of the log. Nothing else removes a committed key.
    mutating func expire(at time: UInt64) {
        while let next = queue.first, next.expiry < time {
            let attempt = remove(at: 0)
            changes?.append(.expired(attempt))
        }
    }

    func recount(into recount: inout Recount) {
        let found = queue.compactMap { attempt(with: $0.key) }
        recount.compare("idempotency keys", attempts.count, with: queue.count)
        let keyBytes = found.reduce(0) { $0 + $1.key.bytes.count + Self.overhead }
        recount.compare("bytes of idempotency keys", memory, with: keyBytes)
        recount.compare("bytes of results of keys", resultBytes, with: found.reduce(0) { $0 + $1.result.size })
    }

    // MARK: Transactions of an on-disk state

    var hasChanges: Bool { changes?.isEmpty == false }

    /// The records that the next commit must write, in order.
    var changedRecords: [StateRecord] {
        (changes ?? []).map { change in
            switch change {
            case .added(let attempt): attempt.record
            case .expired(let attempt): StateRecord(key: attempt.recordKey, value: [])
            }
        }
    }

    /// Starts an empty undo list, because the on-disk state has exactly these keys.
    mutating func markCommitted() { changes = [] }

    /// Undoes the changes since `markCommitted`, without visiting the other keys.
    mutating func rollback() {
        while let change = changes?.popLast() {
            switch change {
            case .added(let attempt):
                let removed = remove(at: position(after: attempt.expiry) - 1)
                assert(removed.key == attempt.key)
            case .expired(let attempt): insert(attempt, at: 0)
            }
        }
    }

    // MARK: The table

    private func attempt(with key: IdempotencyKey) -> Attempt? { attempts[key].map { Attempt(key: key, body: $0) } }

    /// Returns the position of the first key in `queue` that expires later: the end, unless the timeout was lowered.
    private func position(after expiry: UInt64) -> Int {
        var range = queue.indices
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            range = queue[middle].expiry <= expiry ? middle + 1..<range.upperBound : range.lowerBound..<middle
        }
        return range.lowerBound
    }

    private mutating func insert(_ attempt: Attempt, at position: Int) {
        attempts[attempt.key] = attempt.body
        queue.insert((attempt.expiry, attempt.key), at: position)
        memory += attempt.key.bytes.count + Self.overhead
        resultBytes += attempt.result.size
    }

    private mutating func remove(at position: Int) -> Attempt {
        let key = queue.remove(at: position).key
        guard let body = attempts.removeValue(forKey: key) else { preconditionFailure("a key was added twice") }
        let attempt = Attempt(key: key, body: body)
        memory -= key.bytes.count + Self.overhead
        resultBytes -= attempt.result.size
        return attempt
    }
}

// An attempt is encoded as its key, its fingerprint (8), its expiry (8), and its result as in a `ResultWindow`. A
// snapshot has the number of attempts (4), and then each one. An on-disk state has a record for each one, with its
// index in the log as the key. That record begins with 8 zero bytes, where that of a client session has its rank.
extension IdempotencyKeys {
    var allRecords: [StateRecord] { queue.compactMap { attempt(with: $0.key)?.record } }

    func encode(to writer: inout ByteWriter) {
        writer.write(UInt32(clamping: queue.count))
        for (_, key) in queue {
            key.encode(to: &writer)
            writer.write(attempts[key] ?? [])
        }
    }

    init(from reader: inout ByteReader) throws(WireError) {
        var found: [Attempt] = []
        for _ in 0..<(try reader.read(UInt32.self)) { found.append(try Attempt(from: &reader)) }
        try self.init(found)
    }

    /// Creates the table of these attempts, which may have any order.
    init(_ found: [Attempt]) throws(WireError) {
        for attempt in found.sorted(by: { ($0.expiry, $0.result.index) < ($1.expiry, $1.result.index) }) {
            guard !contains(attempt.key), attempt.result.index > .zero else { throw .outOfBounds(0) }
            add(attempt)
        }
    }
}

extension StateRecord {
    var hasIdempotencyKey: Bool {
        key > 0 && value.count > 8 && value.withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) } == 0
    }
}

extension IdempotencyKeys.Attempt {
    fileprivate var recordKey: Int64 { Int64(result.index.rawValue) }

    fileprivate var record: StateRecord {
        var writer = ByteWriter(capacity: 64 + key.bytes.count + result.size)
        writer.write(UInt64(0))
        key.encode(to: &writer)
        encodeBody(to: &writer)
        return StateRecord(key: recordKey, value: writer.bytes)
    }

    /// The encoding without the key.
    fileprivate var body: [UInt8] {
        var writer = ByteWriter(capacity: 16 + SessionResult.longestHead + result.size)
        encodeBody(to: &writer)
        return writer.bytes
    }

    private func encodeBody(to writer: inout ByteWriter) {
        writer.write(fingerprint)
        writer.write(expiry)
        SessionResult.encode(CollectionOfOne(result), size: result.size, to: &writer)
    }

    fileprivate init(key: IdempotencyKey, body: [UInt8]) {
        let attempt = body.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return try? Self(key: key, from: &reader)
        }
        guard let attempt else { preconditionFailure("the body was encoded here") }
        self = attempt
    }

    init(from reader: inout ByteReader) throws(WireError) {
        let key = try IdempotencyKey(from: &reader)
        try self.init(key: key, from: &reader)
    }

    private init(key: IdempotencyKey, from reader: inout ByteReader) throws(WireError) {
        self.key = key
        fingerprint = try reader.read()
        expiry = try reader.read()
        result = try SessionResult(from: &reader)
    }
}

extension RaftError {
    /// Creates the error for a key whose first attempt was the entry at `index`.
    package static func keyReused(firstAt index: LogIndex) -> RaftError {
        RaftError(
            .idempotencyKeyReused,
            "this idempotency key belongs to another command, which was applied or refused at entry \(index); this "
                + "one is not applied: use a new key for it")
    }
}
