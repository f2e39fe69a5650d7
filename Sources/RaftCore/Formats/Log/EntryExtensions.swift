import RaftMembership

/// Optional fields of an entry. Each extension consists of a tag (1 byte), a length (2 bytes) and its bytes. Extensions
/// come in any order, each at most once:
///
/// | tag | bytes | extension |
/// |---|---|---|
/// | `81` | 32 | session call: session index (8) and number (8), serial (8), lowest serial without result (8) |
/// | `82` | 8 | the log's time in nanoseconds |
/// | `83` | 40 | forwarded call: member (8, 8), start (8), serial (8), lowest serial without result (8) |
/// | `84` | 18 to 272 | idempotency key: timeout in nanoseconds (8), capacity in bytes (8), length (1), key |
/// | `85` | 32 | the key for random values, from feature level 2 on |
///
/// An extension whose tag has the highest bit set changes the effect of the entry. A node that does not know it must
/// not apply the entry, and stops as for an unknown kind (rule L13). Other unknown extensions are ignored.
package struct EntryExtensions: Hashable, Sendable {
    package var call: SessionCall?
    /// The log's time in nanoseconds, for this entry and those after it that have none (rule K3).
    package var leaderTime: UInt64?
    /// The member that forwarded the command, and the number of the command there (rule W6).
    package var forwarded: ForwardedCall?
    /// The idempotency key of a command that is not in a client session (rule W12).
    package var keyed: KeyedCall?
    /// The key for the random values of this entry, and of those after it that have none (rule C23).
    package var randomKey: RandomKey?

    package init(
        call: SessionCall? = nil, leaderTime: UInt64? = nil, forwarded: ForwardedCall? = nil, keyed: KeyedCall? = nil
    ) {
        self.keyed = keyed
        self.call = call
        self.leaderTime = leaderTime
        self.forwarded = forwarded
    }

    /// The size of the extension with the time.
    static let timeBytes = 11
    private static let callTag: UInt8 = 0x81
    private static let timeTag: UInt8 = 0x82
    private static let forwardedTag: UInt8 = 0x83
    private static let keyTag: UInt8 = 0x84
    private static let randomKeyTag: UInt8 = 0x85
    private static let mandatory: UInt8 = 0x80

    /// Writes the extension with the time to the start of `bytes`, without an allocation.
    static func store(time: UInt64, in bytes: UnsafeMutableRawBufferPointer) {
        bytes.storeBytes(of: timeTag, toByteOffset: 0, as: UInt8.self)
        bytes.storeBytes(of: UInt16(8).littleEndian, toByteOffset: 1, as: UInt16.self)
        bytes.storeBytes(of: time.littleEndian, toByteOffset: 3, as: UInt64.self)
    }

    /// Returns the timestamp of an encoded entry that has no other extension; nil for any other entry.
    static func loneTimestamp(of entry: UnsafeRawBufferPointer) -> UInt64? {
        let start = EntryHeader.size
        guard UInt32(littleEndian: entry.loadUnaligned(fromByteOffset: 24, as: UInt32.self)) == timeBytes,
            entry[start] == timeTag, entry[start + 1] == 8, entry[start + 2] == 0
        else { return nil }
        let time = UInt64(littleEndian: entry.loadUnaligned(fromByteOffset: start + 3, as: UInt64.self))
        return time < maximumWireValue ? time : nil
    }

    package func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 54)
        if let call {
            writer.write(Self.callTag)
            writer.write(UInt16(32))
            writer.write(call.session.index.rawValue)
            writer.write(call.session.nonce)
            writer.write(call.serial)
            writer.write(call.lowestUnanswered)
        }
        if let leaderTime {
            writer.write(Self.timeTag)
            writer.write(UInt16(8))
            writer.write(leaderTime)
        }
        if let forwarded {
            writer.write(Self.forwardedTag)
            writer.write(UInt16(40))
            writer.write(forwarded.run.member.id.rawValue)
            writer.write(forwarded.run.member.incarnation.rawValue)
            writer.write(forwarded.run.start)
            writer.write(forwarded.serial)
            writer.write(forwarded.lowestUnanswered)
        }
        if let keyed {
            writer.write(Self.keyTag)
            writer.write(UInt16(keyed.byteCount))
            keyed.encode(to: &writer)
        }
        if let randomKey {
            writer.write(Self.randomKeyTag)
            writer.write(UInt16(RandomKey.byteCount))
            randomKey.encode(to: &writer)
        }
        return writer.bytes
    }

    /// Decodes extensions.
    /// - Throws: `StorageError` code `tooNew` for a mandatory extension that this release does not know, or not in this
    ///   format.
    package init(_ bytes: UnsafeRawBufferPointer) throws(StorageError) {
        var reader = ByteReader(bytes)
        do {
            while reader.remaining > 0 {
                let tag: UInt8 = try reader.read()
                let length = Int(try reader.read(UInt16.self))
                switch (tag, length) {
                case (Self.callTag, 32) where call == nil:
                    let session = SessionID(index: LogIndex(try reader.readBounded()), nonce: try reader.read())
                    let found = SessionCall(
                        session: session, serial: try reader.readBounded(), lowestUnanswered: try reader.readBounded())
                    guard found.isPossible else { throw WireError.outOfBounds(reader.offset - 32) }
                    call = found
                case (Self.timeTag, 8) where leaderTime == nil: leaderTime = try reader.readBounded()
                case (Self.forwardedTag, 40) where forwarded == nil:
                    let member = Member(id: NodeID(try reader.read()), incarnation: Incarnation(try reader.read()))
                    let found = ForwardedCall(
                        run: MemberRun(member: member, start: try reader.read()), serial: try reader.read(),
                        lowestUnanswered: try reader.read())
                    guard found.isPossible else { throw WireError.outOfBounds(reader.offset - 40) }
                    forwarded = found
                case (Self.keyTag, _) where keyed == nil:
                    keyed = try KeyedCall(from: &reader)
                    guard keyed?.byteCount == length else { throw WireError.outOfBounds(reader.offset) }
                case (Self.randomKeyTag, RandomKey.byteCount) where randomKey == nil:
                    randomKey = try RandomKey(from: &reader)
                default:
                    guard tag & Self.mandatory == 0 else { throw WireError.unknownKind(tag) }
                    _ = try reader.readRaw(length)
                }
            }
        } catch {
            throw .unknownExtension
        }
    }
}

extension EntryBatch {
    func hasExtensions(at position: Int) -> Bool {
        withUnsafeBytes(ofEntryAt: position) { $0.loadUnaligned(fromByteOffset: 24, as: UInt32.self) != 0 }
    }

    /// Returns the timestamp of the entry at `position` of a plain batch; nil if it has none.
    func timestamp(ofPlainEntryAt position: Int) -> UInt64? {
        withUnsafeBytes(ofEntryAt: position) { EntryExtensions.loneTimestamp(of: $0) }
    }

    /// Returns the extensions of the entry at `position`; nil if they cannot be read.
    package func extensions(at position: Int) -> EntryExtensions? {
        withUnsafeBytes(ofEntryAt: position) { raw in try? Self.extensions(of: raw) }
    }

    /// Checks that this release knows the entry's extensions, and the command of a session entry.
    static func checkMeaning(_ kind: EntryKind, of raw: UnsafeRawBufferPointer) throws(StorageError) {
        let flags = UInt16(littleEndian: raw.loadUnaligned(fromByteOffset: 2, as: UInt16.self))
        guard flags == 0 else { throw .unknownFlags(flags) }
        let extensions = try extensions(of: raw)
        guard kind == .session else { return }
        guard extensions.leaderTime != nil else { throw .unknownControlCommand }
        let length = Int(UInt32(littleEndian: raw.loadUnaligned(fromByteOffset: 24, as: UInt32.self)))
        _ = try ControlCommand(UnsafeRawBufferPointer(rebasing: raw[(EntryHeader.size + length)...]))
    }

    private static func extensions(of raw: UnsafeRawBufferPointer) throws(StorageError) -> EntryExtensions {
        // The length was checked when the batch was created.
        let length = Int(UInt32(littleEndian: raw.loadUnaligned(fromByteOffset: 24, as: UInt32.self)))
        if length == 0 { return EntryExtensions() }
        return try EntryExtensions(
            UnsafeRawBufferPointer(rebasing: raw[EntryHeader.size..<EntryHeader.size + length]))
    }

    /// Returns the command of the session entry at `position`; nil if it cannot be read.
    package func controlCommand(at position: Int) -> ControlCommand? {
        withPayload(at: position) { try? ControlCommand($0) }
    }
}
