public import RaftCore

extension KeyValueMachine: StateMachine {
    /// The name that a cluster records: `keyvalue`.
    public static var name: String { "keyvalue" }

    /// Returns the traits of a command. The estimates are for the default limits.
    ///
    /// Commands on keys, leases and the history need the role `write`, and the others `operate`. One that may visit
    /// many keys counts for 20 ms, and each value that it may return or keep for 2 ms.
    public static func traits(of command: KeyValueCommand) -> CommandTraits {
        let growth = command.maximumGrowth(within: KeyValueLimits())
        let bytes = command.maximumResultBytes(within: KeyValueLimits()) + growth
        let nanoseconds = max(200 * command.maximumWork, bytes * 5 / 4)
        return CommandTraits(
            role: role(of: command), maximumDuration: nanoseconds <= 100_000 ? .zero : .nanoseconds(nanoseconds),
            freesSpace: !command.addsData, maximumGrowth: command.addsData ? growth : 0)
    }

    private static func role(of command: KeyValueCommand) -> ClientRole {
        switch command {
        // Applications such as Kubernetes compact the history themselves.
        case .put, .delete, .transaction, .compact, .grant, .revoke, .keepAlive: .write
        case .compactThrough, .setLimits, .publish, .tick, .access: .operate
        // A caller only narrows what a command may do.
        case .checked(let command, _): role(of: command)
        }
    }

    /// The next ``KeyValueCommand/tick``: when a lease or a token expires, history is too old, or memory is to be
    /// freed.
    public var nextTimer: CommandTimer<KeyValueCommand>? {
        let lease = state.leases.earliest?.deadline
        let history = retention.deadline
        let token = access.tokens.deadline
        guard lease != nil || history != nil || token != nil else { return nil }
        return CommandTimer(at: .nanoseconds(min(min(lease ?? .max, history ?? .max), token ?? .max)), .tick)
    }

    /// Takes the log's time from an entry. Applying a command begins with this too.
    public mutating func advance(to entry: EntryPosition) {
        now = entry.time.clampedNanoseconds
        if renewsLeases { renewLeases() }
    }

    /// Applies a command.
    /// - Throws: `CommandRefused` with a ``KeyValueError``. Nothing has changed then.
    public mutating func apply(_ command: KeyValueCommand, at entry: EntryPosition) throws -> KeyValueOutput {
        advance(to: entry)
        do { return try execute(command) } catch { throw error.asRefusal }
    }

    /// Applies an encoded command. A plain put is not copied first.
    public mutating func _apply(
        encoded command: UnsafeRawBufferPointer, at entry: EntryPosition, receive: (KeyValueOutput) -> Void
    ) throws {
        receive(try apply(encoded: command, at: entry))
    }

    @inline(__always)
    mutating func apply(encoded command: UnsafeRawBufferPointer, at entry: EntryPosition) throws -> KeyValueOutput {
        if let put = PlainPut(command) {
            advance(to: entry)
            do { return try execute(put) } catch { throw error.asRefusal }
        }
        let decoded: KeyValueCommand
        do { decoded = try KeyValueCommand(decoding: command) } catch { throw UndecodableCommand(error) }
        return try apply(decoded, at: entry)
    }

    /// Loads the rows that plain puts will replace, and the history that they may push out.
    public func _prefetch(encoded commands: UnsafeBufferPointer<UnsafeRawBufferPointer>) {
        state.keys.history.prefetch(from: state.keys.firstCounted, count: commands.count)
        state.keys.tree.prefetch(count: commands.count, key: { PlainPut(commands[$0])?.key })
    }

    /// Returns the traits of an encoded command. A plain put is checked without a copy.
    public static func _traits(ofEncoded command: UnsafeRawBufferPointer) throws -> CommandTraits {
        guard PlainPut(command) != nil else { return traits(of: try decodeCommand(command)) }
        return CommandTraits(maximumGrowth: KeyValueCommand.growthOfKey)
    }

    /// Returns the answer to a query from the current state.
    /// - Throws: `CommandRefused` with a ``KeyValueError``, or `StorageError` code `corrupt`.
    public func answer(_ query: KeyValueQuery) throws -> KeyValueAnswer {
        do { return try result(of: query) } catch { throw error.asRefusal }
    }

    /// Begins a new history after a restore or a recovery.
    ///
    /// The revision rises by 1,000,000,000, and at least to a clock that counts 100,000 in a second from 2026 on, so
    /// that two restores of one backup differ. It stays below 10^14. The history is compacted there. So clients drop
    /// their caches, and tokens of locks do not repeat. Leases get their whole time to live at the next entry.
    /// The tokens of users end.
    public mutating func beginNewCluster(timeSince1970 wallClock: Duration) {
        gateways = []
        restart(at: wallClock)
    }

    /// Returns a view of the keys, the history and the leases. It costs a few references.
    public func snapshot() -> (any SnapshotView)? { KeyValueSnapshot(machine: withoutTree) }

    /// Replaces the state. Frees the old one first, so that memory is never needed for both. After an error the state
    /// machine is empty.
    /// - Throws: `StorageError` for a body that is not in the format, or the error that the source throws.
    public mutating func restore(from source: SnapshotSource) throws {
        let segmentBytes = state.keys.values.segmentBytes
        self = KeyValueMachine(segmentBytes: segmentBytes)
        var machine = try KeyValueSnapshot.read(from: source, segmentBytes: segmentBytes, into: nil)
        try machine.state.load()
        self = machine
    }

    /// Appends the encoded command to `bytes`.
    ///
    /// - Throws: ``KeyValueError`` if a key, a value or a list is over the limits.
    public static func encodeCommand(_ command: KeyValueCommand, into bytes: inout [UInt8]) throws {
        bytes.append(whole: try command.encoded())
    }

    /// Decodes a command.
    ///
    /// - Throws: ``KeyValueError``, which depends on the bytes alone.
    public static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> KeyValueCommand {
        try KeyValueCommand(decoding: bytes)
    }

    public static func encodeOutput(_ output: KeyValueOutput, into bytes: inout [UInt8]) {
        bytes.append(whole: output.encoded())
    }

    /// Decodes an output.
    ///
    /// - Throws: ``KeyValueError`` if the bytes are not a valid output.
    public static func decodeOutput(_ bytes: UnsafeRawBufferPointer) throws -> KeyValueOutput {
        try KeyValueOutput(decoding: bytes)
    }

    /// Appends the encoded query to `bytes`.
    ///
    /// - Throws: ``KeyValueError`` if a key, a value or a list is over the limits.
    public static func encodeQuery(_ query: KeyValueQuery, into bytes: inout [UInt8]) throws {
        bytes.append(whole: try query.encoded())
    }

    /// Decodes a query.
    ///
    /// - Throws: ``KeyValueError`` if the bytes are not a valid query.
    public static func decodeQuery(_ bytes: UnsafeRawBufferPointer) throws -> KeyValueQuery {
        try KeyValueQuery(decoding: bytes)
    }

    public static func encodeAnswer(_ answer: KeyValueAnswer, into bytes: inout [UInt8]) {
        bytes.append(whole: answer.encoded())
    }

    /// Decodes an answer.
    ///
    /// - Throws: ``KeyValueError`` if the bytes are not a valid answer.
    public static func decodeAnswer(_ bytes: UnsafeRawBufferPointer) throws -> KeyValueAnswer {
        try KeyValueAnswer(decoding: bytes)
    }
}

extension Error {
    /// Returns the rejection for a ``KeyValueError``, and otherwise the error itself: corruption on one member must not
    /// reject a command.
    var asRefusal: any Error { (self as? KeyValueError).map { CommandRefused($0) } ?? self }
}

extension [UInt8] {
    /// Appends `bytes`. If the buffer has no capacity yet, it becomes `bytes` without copying.
    fileprivate mutating func append(whole bytes: [UInt8]) {
        if capacity == 0 { self = bytes } else { append(contentsOf: bytes) }
    }
}
