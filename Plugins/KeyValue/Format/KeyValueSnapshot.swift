import RaftCore

/// A snapshot of the key-value state machine: its keys, history, leases and limits.
///
/// It is a head, and then the live rows of all changes. Checkpoint boundaries play no part, so equal states
/// have equal bytes on every node.
///
/// ## Format, version 6
///
/// Numbers are little-endian, and have 8 bytes unless the table says otherwise. Times are in nanoseconds.
///
/// | part | |
/// |---|---|
/// | version | 1 byte: `06` |
/// | flags | 1 byte: 1 renew leases, 2 sweep due, 4 restarted, 8 gateways, 16 access |
/// | limits | size, age of the history, size of the history, size of a request, operations |
/// | sweep | its time, if one is due |
/// | restart | the wall clock of the last restore or recovery as a revision, if there was one |
/// | periods | their number; for each its first revision and its end |
/// | revisions | the present one, and the compacted one |
/// | positions | the first change, the first one that counts for the size, and the next one |
/// | leases | the number of chosen numbers, and of leases; for each its number, time to live and deadline |
/// | gateways | their size (4 bytes), and a list of them as in the command `publish` |
/// | access | its size (4 bytes), and users, roles and tokens: see ``KeyValueAccess/encoded()`` |
/// | rows | in the order of positions: the position, a ``Row`` with a ``History/Change``, and the new value |
/// | end | the position 0 |
///
/// The head is all that comes before the rows. The root of a ``KeyValueDatabase`` has it too.
struct KeyValueSnapshot: SnapshotView {
    private struct Flags: OptionSet {
        let rawValue: UInt8

        static var renewsLeases: Flags { Flags(rawValue: 1) }
        static var sweep: Flags { Flags(rawValue: 2) }
        static var restarted: Flags { Flags(rawValue: 4) }
        static var gateways: Flags { Flags(rawValue: 8) }
        static var access: Flags { Flags(rawValue: 16) }
    }

    /// The state; its tree is not used.
    let machine: KeyValueMachine
    /// Returns the segments that the database has now; nil for a state in memory.
    var currentSegments: (@Sendable () -> [Segment])?

    var hasReproducibleDigest: Bool { true }
    var digestFormat: Int { Int(Self.version) }

    /// The size of the segments that garbage collection has deleted, and that this view keeps open.
    var retainedBytes: Int {
        guard let current = currentSegments?() else { return 0 }
        let existing = Set(current.map { ObjectIdentifier($0.file) })
        let deleted = machine.state.keys.values.checkpointed.segments.filter {
            !existing.contains(ObjectIdentifier($0.file))
        }
        return deleted.reduce(0) { $0 + $1.file.layout.size }
    }

    static var version: UInt8 { 6 }

    /// Returns about the size of the head of a state.
    static func headBytes(of machine: KeyValueMachine) -> Int {
        24 * machine.state.leases.count + machine.access.encodedBytes
    }

    /// Returns about the size of the snapshot of a state. The header of a row is larger than the limit counts it.
    ///
    /// The limit counts a key twice while its creation is in the history, so the result is then too high.
    static func estimatedBytes(of machine: KeyValueMachine) -> Int {
        machine.state.bytes + 32 * machine.state.keys.tree.count
    }

    // MARK: Writing

    func write(to sink: SnapshotSink) throws { try write(to: sink, rows: machine.state.keys.forEachLiveRow) }

    /// Writes the head, and the rows that a function visits.
    func write(to sink: SnapshotSink, rows: (RowVisitor) throws -> Void) throws {
        try writeHead(to: sink)
        try rows { position, change, value in
            try sink.write(Int64(position))
            try sink.write(change.row.bytes)
            try sink.write(value)
        }
        try sink.write(Int64(0))
    }

    func writeHead(to sink: SnapshotSink) throws {
        let retention = machine.retention
        var flags: Flags = machine.renewsLeases ? .renewsLeases : []
        if retention.sweepAt != nil { flags.insert(.sweep) }
        if machine.restartedAt > 0 { flags.insert(.restarted) }
        if !machine.gateways.isEmpty { flags.insert(.gateways) }
        if !machine.access.isNew { flags.insert(.access) }
        var head = ByteWriter(capacity: 512)
        head.write(Self.version)
        head.write(flags.rawValue)
        head.write(retention.limits)
        if let time = retention.sweepAt { head.write(time) }
        if machine.restartedAt > 0 { head.write(machine.restartedAt) }
        head.write(Int64(retention.periods.count))
        for number in retention.periods.flatMap({ [$0.first, $0.end] }) { head.write(number) }
        try sink.write(head.bytes)

        try Self.write(machine.state, to: sink)
        if flags.contains(.gateways) {
            var list = ByteWriter(capacity: 256)
            list.writeCount(machine.gateways.count)
            for gateway in machine.gateways { list.write(gateway) }
            try sink.write(UInt32(list.bytes.count))
            try sink.write(list.bytes)
        }
        if flags.contains(.access) {
            let bytes = try machine.access.encoded()
            try sink.write(UInt32(bytes.count))
            try sink.write(bytes)
        }
    }

    private static func write(_ state: StoreState, to sink: SnapshotSink) throws {
        let keys = state.keys
        let leases = state.leases
        for revision in [keys.revision, keys.compactedRevision] { try sink.write(revision) }
        // An install writes its root before it has loaded the history.
        let end = max(keys.history.end, keys.values.checkpointed.extent.end)
        for position in [keys.history.first, keys.firstCounted, end] { try sink.write(Int64(position)) }
        for count in [leases.chosen, Int64(leases.count)] { try sink.write(count) }
        try leases.scan { lease in
            for number in [lease.id.rawValue, lease.timeToLive, lease.deadline] { try sink.write(number) }
            return true
        }
    }

    // MARK: Reading

    /// Cuts a body into segments. The result has no keys until ``StoreState/load()``, which accepts all that this does.
    /// - Parameter folder: The place of the segments; nil for memory.
    /// - Throws: `StorageError`: `tooNew` for a later version, `corrupt` for invalid bytes; or the error of the source
    ///   or the disk.
    static func read(from source: SnapshotSource, segmentBytes: Int, into folder: StoreFolder?) throws
        -> KeyValueMachine
    {
        var machine = try readHead(
            from: source, values: ValueStore(segmentBytes: segmentBytes, isInMemory: folder == nil))
        var order = RowOrder(of: machine.state.keys)
        var writer = SegmentWriter(segmentBytes: segmentBytes, folder: folder)
        // Space for the longest row that a header can describe.
        let buffer = UnsafeMutableRawPointer.allocate(byteCount: Row.headerBytes + 2 << 16, alignment: 1)
        defer { buffer.deallocate() }
        while case let position = try source.read(Int.self), position != 0 {
            try source.read(into: UnsafeMutableRawBufferPointer(start: buffer, count: Row.headerBytes))
            let row = Row(start: buffer).bytes
            try source.read(
                into: UnsafeMutableRawBufferPointer(start: buffer + Row.headerBytes, count: row.count - Row.headerBytes)
            )
            guard let change = History.Change.parse(row), order.accepts(change, at: position) else {
                throw corrupt("an invalid row at position \(position)")
            }
            try source.read(change.length).withUnsafeBytes { try writer.append(change, at: position, value: $0) }
        }
        try require(order.isComplete, "only a part of its history")
        try require(source.remaining == 0, "\(source.remaining) bytes after its end")
        let extent = machine.state.keys.values.checkpointed.extent
        machine.state.keys.adopt(SegmentList(segments: try writer.finish(), extent: extent))
        return machine
    }

    /// Reads a head, and returns a state without keys and segments.
    /// - Parameters:
    ///   - subject: The name of the data in errors.
    ///   - values: An empty store for the values.
    static func readHead(of subject: String = "the key-value store", from source: SnapshotSource, values: ValueStore)
        throws -> KeyValueMachine
    {
        let version: UInt8 = try source.read()
        guard version <= Self.version else {
            throw StorageError.laterFormat(of: subject, version: Int(version), known: Int(Self.version))
        }
        try require(version == Self.version, "format version \(version), which is older than the first release")
        let flags = Flags(rawValue: try source.read())
        try require(flags.rawValue < 32, "unknown flags")
        var machine = KeyValueMachine()
        machine.renewsLeases = flags.contains(.renewsLeases)
        let limits = KeyValueLimits(
            sizeBytes: try source.read(), historyAge: .nanoseconds(try source.read(Int64.self)),
            historyBytes: try source.read(), requestBytes: try source.read(), operations: try source.read())
        try require((try? limits.validate()) != nil, "impossible limits")
        let sweepAt: Int64? = flags.contains(.sweep) ? try source.read() : nil
        if flags.contains(.restarted) {
            machine.restartedAt = try source.read()
            try require(machine.restartedAt > 0, "a restore before 2026")
        }
        let count: Int = try source.read()
        try require(
            (0...(limits.historyAge > .zero ? Retention.maximumPeriods : 0)).contains(count), "too many periods")
        let periods = try (0..<count).map { _ in Retention.Period(first: try source.read(), end: try source.read()) }
        try require(periods.allSatisfy { $0.first >= 0 }, "a negative revision")
        machine.retention = Retention(limits: limits, periods: periods, sweepAt: sweepAt)

        machine.state = try readState(from: source, values: values)
        if flags.contains(.gateways) { machine.gateways = try readGateways(from: source) }
        if flags.contains(.access) {
            let bytes = try source.read(Int(try source.read(UInt32.self)))
            guard let access = try? bytes.withUnsafeBytes(KeyValueAccess.init(decoding:)) else {
                throw corrupt("invalid users, roles or tokens")
            }
            machine.access = access
        }
        return machine
    }

    private static func readGateways(from source: SnapshotSource) throws -> [GatewayAddresses] {
        try source.read(Int(try source.read(UInt32.self))).withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            var gateways = [GatewayAddresses]()
            do {
                for _ in 0..<(try reader.read(UInt32.self)) { try gateways.publish(try reader.readGateway()) }
                try reader.finish()
            } catch {
                throw corrupt("invalid addresses of gateways")
            }
            return gateways
        }
    }

    private static func readState(from source: SnapshotSource, values: ValueStore) throws -> StoreState {
        let revision: Revision = try source.read()
        let compacted: Revision = try source.read()
        let first: Int = try source.read()
        let counted: Int = try source.read()
        let end: Int = try source.read()
        let highest = KeySpace.highestRevision
        try require((1...highest).contains(revision) && (0...revision).contains(compacted), "impossible revisions")
        try require(first >= 1 && first <= counted && counted <= end && end < 1 << 61, "impossible positions")
        var values = values
        values.adopt(SegmentList(extent: SegmentList.Extent(first: first, firstCounted: counted, end: end)), end: end)
        var state = StoreState(keys: KeySpace(revision: revision, compactedRevision: compacted, values: values))

        state.leases.chosen = try source.read()
        for _ in 0..<(try source.read(UInt64.self)) {
            let lease = LeaseTable.Lease(
                id: LeaseID(rawValue: try source.read()), timeToLive: try source.read(), deadline: try source.read())
            try require(lease.id != 0 && lease.timeToLive > 0 && state.leases[lease.id] == nil, "an invalid lease")
            state.leases.set(lease)
        }
        return state
    }

    private static func require(_ condition: Bool, _ fault: @autoclosure () -> String) throws {
        guard condition else { throw corrupt(fault()) }
    }

    private static func corrupt(_ fault: String) -> StorageError {
        StorageError(.corrupt, "the snapshot of the key-value store has \(fault)")
    }
}

/// Checks that the live rows of a snapshot or of segments fit their head: they ascend, and the history has no gap.
struct RowOrder {
    private let extent: SegmentList.Extent
    private let revision: Revision
    private var lastPosition = 0
    private var lastRevision: Revision = 0

    init(of keys: KeySpace) {
        extent = keys.values.checkpointed.extent
        revision = keys.revision
    }

    private var nextChange: Int { max(extent.first, lastPosition + 1) }

    /// Whether all changes of the history have come.
    var isComplete: Bool { nextChange == extent.end }

    /// Returns whether a row may come next.
    mutating func accepts(_ change: History.Change, at position: Int) -> Bool {
        guard position > lastPosition, position <= nextChange, position < extent.end, change.revision >= lastRevision,
            change.revision <= revision, change.replaced.header.position < position
        else { return false }
        lastPosition = position
        guard position >= extent.first else { return !change.isDeletion }
        lastRevision = change.revision
        return true
    }
}
