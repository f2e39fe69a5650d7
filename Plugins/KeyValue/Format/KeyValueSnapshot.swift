import RaftCore

/// A snapshot of the key-value state machine: its keys, history, leases and limits.
///
/// Rows are written as they lie in memory, mostly a page at a time. Writing and restoring need no memory beyond the
/// state itself. Equal states have equal bytes on every node.
///
/// ## Format, version 5
///
/// Numbers are little-endian, and have 8 bytes unless the table says otherwise. Times are in nanoseconds.
///
/// | part | |
/// |---|---|
/// | version | 1 byte: `05` |
/// | flags | 1 byte: 1 renew leases, 2 sweep due, 4 restarted, 8 gateways, 16 access |
/// | limits | size, age of the history, size of the history, size of a request, operations |
/// | sweep | its time, if one is due |
/// | restart | the wall clock of the last restore or recovery as a revision, if there was one |
/// | periods | their number; for each its first revision and its end |
/// | revisions | the present one, and the compacted one |
/// | positions | the first change, the first one that counts for the size, and the next one |
/// | leases | the number of chosen numbers, and of leases; for each its number, time to live and deadline |
/// | keys | a ``Row`` with a ``KeyVersion`` for each key and tombstone, in order; then 5 bytes `00` |
/// | history | a ``Row`` with a ``History/Change`` for each position |
/// | gateways | their size (4 bytes), and a list of them as in the command `publish` |
/// | access | its size (4 bytes), and users, roles and tokens: see ``KeyValueAccess/encoded()`` |
///
/// A large value follows its row: its length in 4 bytes, then its bytes.
struct KeyValueSnapshot: SnapshotView {
    private struct Flags: OptionSet {
        let rawValue: UInt8

        static var renewsLeases: Flags { Flags(rawValue: 1) }
        static var sweep: Flags { Flags(rawValue: 2) }
        static var restarted: Flags { Flags(rawValue: 4) }
        static var gateways: Flags { Flags(rawValue: 8) }
        static var access: Flags { Flags(rawValue: 16) }
    }

    let machine: KeyValueMachine

    static var version: UInt8 { 5 }

    // MARK: Writing

    func write(to sink: SnapshotSink) throws {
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
        for position in [keys.history.first, keys.firstCounted, keys.history.end] { try sink.write(Int64(position)) }
        for count in [leases.chosen, Int64(leases.count)] { try sink.write(count) }
        var failure: (any Error)?
        leases.scan { lease in
            do {
                for number in [lease.id.rawValue, lease.timeToLive, lease.deadline] { try sink.write(number) }
            } catch {
                failure = error
            }
            return failure == nil
        }
        if let failure { throw failure }
        try write(keys.tree.root, to: sink)
        try sink.write([UInt8](repeating: 0, count: Row.headerBytes))
        try keys.history.forEachPage { try write($1, of: $0, to: sink) }
    }

    private static func write(_ node: TreeNode, to sink: SnapshotSink) throws {
        if node.isLeaf { try write(0..<node.rows.count, of: node.rows, to: sink) }
        for child in node.children { try write(child, to: sink) }
    }

    private static func write(_ range: Range<Int>, of rows: borrowing PackedRows, to sink: SnapshotSink) throws {
        guard rows.mayHaveLargeValues else { return try sink.write(rows.bytes(of: range)) }
        for index in range {
            try sink.write(rows.bytes(of: index..<index + 1))
            guard let value = rows[index].large else { continue }
            try sink.write(UInt32(value.count))
            try sink.write(value)
        }
    }

    // MARK: Reading

    /// Reads a body. Builds the state meanwhile, so that nothing is in memory twice.
    /// - Throws: `StorageError`: `tooNew` for a later version, `damaged` for invalid bytes; or the error that the
    ///   source throws.
    static func read(from source: SnapshotSource) throws -> KeyValueMachine {
        let version: UInt8 = try source.read()
        guard version == Self.version else {
            throw StorageError(
                version > Self.version ? .tooNew : .damaged,
                "the snapshot has format version \(version), but this release reads only \(Self.version)")
        }
        let flags = Flags(rawValue: try source.read())
        try require(flags.rawValue < 32, "unknown flags")
        var machine = KeyValueMachine()
        machine.renewsLeases = flags.contains(.renewsLeases)
        let limits = KeyValueLimits(
            sizeBytes: try source.read(), historyAge: .nanoseconds(try source.read(Int64.self)),
            historyBytes: try source.read(), requestBytes: try source.read(), operations: try source.read())
        try require((try? limits.checkForm()) != nil, "impossible limits")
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

        machine.state = try readState(from: source)
        if flags.contains(.gateways) { machine.gateways = try readGateways(from: source) }
        if flags.contains(.access) {
            let bytes = try source.read(Int(try source.read(UInt32.self)))
            guard let access = try? bytes.withUnsafeBytes(KeyValueAccess.init(decoding:)) else {
                throw damaged("invalid users, roles or tokens")
            }
            machine.access = access
        }
        try require(source.remaining == 0, "\(source.remaining) bytes after its end")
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
                throw damaged("invalid addresses of gateways")
            }
            return gateways
        }
    }

    private static func readState(from source: SnapshotSource) throws -> StoreState {
        let revision: Revision = try source.read()
        let compacted: Revision = try source.read()
        let first: Int = try source.read()
        let counted: Int = try source.read()
        let end: Int = try source.read()
        let highest = KeySpace.highestRevision
        try require((1...highest).contains(revision) && (0...revision).contains(compacted), "impossible revisions")
        try require(first >= 1 && first <= counted && counted <= end && end < 1 << 61, "impossible positions")
        var state = StoreState(
            keys: KeySpace(revision: revision, compactedRevision: compacted, firstChange: first, firstCounted: counted))

        state.leases.chosen = try source.read()
        for _ in 0..<(try source.read(UInt64.self)) {
            let lease = LeaseTable.Lease(
                id: LeaseID(rawValue: try source.read()), timeToLive: try source.read(), deadline: try source.read())
            try require(lease.id != 0 && lease.timeToLive > 0 && state.leases[lease.id] == nil, "an invalid lease")
            state.leases.set(lease)
        }

        let reader = RowReader(source)
        while let row = try reader.next(headerBytes: KeyVersion.Header.bytes) {
            let version = KeyVersion(row)
            try require(
                version.header.modRevision <= revision
                    && state.load(version.header, key: row.key, value: row.isTombstone ? nil : version.value),
                "an invalid key after \(state.keys.tree.count) valid ones")
        }
        var last: Revision = 0
        for position in first..<end {
            let row = try reader.next(headerBytes: History.Change.headerBytes + KeyVersion.Header.bytes)
            guard let change = row.map(History.Change.init), (last...revision).contains(change.revision) else {
                throw damaged("an invalid change at position \(position)")
            }
            last = change.revision
            state.keys.load(change)
        }
        withExtendedLifetime(reader) {}
        return state
    }

    fileprivate static func require(_ condition: Bool, _ fault: @autoclosure () -> String) throws {
        guard condition else { throw damaged(fault()) }
    }

    private static func damaged(_ fault: String) -> StorageError {
        StorageError(.damaged, "the snapshot of the key-value store has \(fault)")
    }
}

/// Reads the rows of a snapshot into one buffer.
private final class RowReader {
    private let source: SnapshotSource
    /// Room for the longest row that a header can describe.
    private let buffer = UnsafeMutableRawPointer.allocate(byteCount: Row.headerBytes + 2 << 16, alignment: 1)
    private let large = UnsafeMutablePointer<[UInt8]?>.allocate(capacity: 1)

    init(_ source: SnapshotSource) {
        self.source = source
        large.initialize(to: nil)
    }

    deinit {
        buffer.deallocate()
        large.deinitialize(count: 1).deallocate()
    }

    /// Returns the next row, which is valid until the next call. Nil for the row without a key that ends a list.
    /// - Parameter headerBytes: The size of the payload before the value.
    func next(headerBytes: Int) throws -> Row? {
        try source.read(into: UnsafeMutableRawBufferPointer(start: buffer, count: Row.headerBytes))
        let row = Row(start: buffer, largeSlot: large)
        if row.key.isEmpty, row.payloadBytes == 0, row.flags.isEmpty { return nil }
        let inline = row.flags.isDisjoint(with: [.large, .tombstone]) ? KeyVersion.inlineBytes : 0
        try KeyValueSnapshot.require(
            (1...KeyValueLimits.keyBytes).contains(row.key.count) && row.flags.rawValue < 8
                && (0...inline).contains(row.payloadBytes - headerBytes), "a row with invalid lengths or flags")
        try source.read(
            into: UnsafeMutableRawBufferPointer(
                start: buffer + Row.headerBytes, count: row.key.count + row.payloadBytes))
        large.pointee = nil
        guard row.flags.contains(.large) else { return row }
        let count = Int(try source.read(UInt32.self))
        try KeyValueSnapshot.require(count <= KeyValueLimits.valueBytes, "a value of \(count) bytes")
        large.pointee = try source.read(count)
        return row
    }
}
