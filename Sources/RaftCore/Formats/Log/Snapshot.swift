public import RaftMembership

/// The metadata of a snapshot (§7, rule S1). Its bytes, the *body*, are stored separately from the log.
///
/// Two snapshots of the same position with bodies of the same size and checksum are identical, whichever node created
/// them. A new leader can therefore resume a transfer that another one began.
///
/// Encoded little-endian: version (4 bytes, 1), CRC-32C of the rest (4), term and index of the last entry covered (8,
/// 8), size of the body (8), CRC-32C of the body (4), flags (4: bit 0 `isInState`, bit 1 `copiedAt` follows), term and
/// index of the configuration (8, 8), the configuration as in an entry (4-byte length and `MembershipCodec`), and
/// `copiedAt` (8) unless it is zero.
public struct Snapshot: Hashable, Sendable {
    /// The last entry that the snapshot covers: lastIncludedIndex and lastIncludedTerm.
    public var last: LogID
    /// The cluster of the snapshot.
    public var cluster: ClusterID
    /// The configuration in effect at `last`. Its own entry may have been compacted (rule S4).
    public var configuration: LoggedMembership
    /// The size of the body in bytes.
    public var size: UInt64
    /// The CRC-32C of the body.
    public var checksum: UInt32
    /// Whether the state machine's own files hold this position or a later one. The body is empty then (rule S11).
    package var isInState = false
    /// The position of the last snapshot that this node has received from a leader, which may be this one; zero if its
    /// state comes from the log alone (rule H4). It is not part of the identity.
    package var copiedAt = LogIndex.zero

    package init(
        last: LogID, cluster: ClusterID, configuration: LoggedMembership, size: UInt64 = 0, checksum: UInt32 = 0
    ) {
        self.last = last
        self.cluster = cluster
        self.configuration = configuration
        self.size = size
        self.checksum = checksum
    }

    /// The identity of the snapshot.
    public var id: SnapshotID { SnapshotID(last: last, size: size, checksum: checksum) }

    /// Returns the bytes that a storage keeps.
    public func encoded() -> [UInt8] {
        let payload = MembershipCodec.encode(
            ConfigurationPayload(cluster: cluster, membership: configuration.membership))
        var writer = ByteWriter(capacity: 64 + payload.count)
        writer.write(UInt32(1))
        writer.write(UInt32(0))
        writer.write(last.term.rawValue)
        writer.write(last.index.rawValue)
        writer.write(size)
        writer.write(checksum)
        writer.write(UInt32(isInState ? 1 : 0) | UInt32(copiedAt > .zero ? 2 : 0))
        writer.write(configuration.id.term.rawValue)
        writer.write(configuration.id.index.rawValue)
        writer.writeBlock(payload)
        if copiedAt > .zero {
            writer.write(copiedAt.rawValue)
        }
        writer.writeChecksum(at: 4)
        return writer.bytes
    }

    /// Decodes the metadata of a snapshot.
    /// - Throws: `StorageError` code `tooNew` for a newer version, `corrupt` for bytes that are not valid.
    public init(decoding bytes: UnsafeRawBufferPointer) throws(StorageError) {
        var reader = ByteReader(bytes)
        do {
            let version: UInt32 = try reader.read()
            guard try reader.readChecksum() else {
                throw StorageError(.corrupt, "the checksum of the snapshot does not match its bytes")
            }
            guard version == 1 else {
                throw StorageError.laterFormat(of: "the snapshot", version: Int(version), known: 1)
            }
            last = LogID(term: Term(try reader.readBounded()), index: LogIndex(try reader.readBounded()))
            size = try reader.readBounded()
            self.checksum = try reader.read()
            let flags: UInt32 = try reader.read()
            guard flags < 4, flags & 1 == 0 || size == 0 else { throw WireError.outOfBounds(reader.offset) }
            isInState = flags & 1 != 0
            let id = LogID(term: Term(try reader.readBounded()), index: LogIndex(try reader.readBounded()))
            let length = Int(try reader.read(UInt32.self))
            let payload = try MembershipCodec.decodeStored(try reader.readRaw(length))
            if flags & 2 != 0 {
                copiedAt = LogIndex(try reader.readBounded())
                guard copiedAt > .zero else { throw WireError.outOfBounds(reader.offset) }
            }
            try reader.finish()
            cluster = payload.cluster
            configuration = LoggedMembership(id: id, membership: payload.membership)
        } catch let error as StorageError {
            throw error
        } catch {
            throw StorageError(.corrupt, "the bytes are not a valid snapshot: \(error)")
        }
        guard last.index > .zero, configuration.id.index <= last.index, !configuration.membership.isEmpty else {
            throw StorageError(.corrupt, "the snapshot covers no entry")
        }
    }
}

/// The identity of a snapshot: its position and its content (rule S1).
public struct SnapshotID: Hashable, Sendable {
    /// The last entry that the snapshot covers.
    public var last: LogID
    /// The size of the body in bytes.
    public var size: UInt64
    /// The CRC-32C of the body.
    public var checksum: UInt32

    package init(last: LogID, size: UInt64, checksum: UInt32) {
        self.last = last
        self.size = size
        self.checksum = checksum
    }
}

extension SnapshotID: CustomStringConvertible {
    /// The position and size in messages: `12@3, 4096 bytes`.
    public var description: String { "\(last), \(size) bytes" }
}
