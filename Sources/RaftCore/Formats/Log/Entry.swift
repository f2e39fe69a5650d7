import CRaftChecksum
package import RaftMembership

/// The type of an entry. An unknown kind stops the node (rule L13): it is never skipped.
@usableFromInline
package struct EntryKind: RawRepresentable, Hashable, Sendable {
    @usableFromInline package let rawValue: UInt8
    @inlinable package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// The first entry of a leader's term (§8, rule C8). It has no payload.
    package static let noOp = EntryKind(rawValue: 1)
    /// A command for the state machine.
    package static let command = EntryKind(rawValue: 2)
    /// A membership configuration (§6).
    package static let configuration = EntryKind(rawValue: 3)
    /// Opens or closes a client session (D§6.3, rule W4), or asks for a digest of the state (rule C16).
    package static let session = EntryKind(rawValue: 4)
    /// The entry that an idle leader appends, so that each member has something to store and to apply (rule H5). It
    /// has neither a payload nor a timestamp.
    package static let pulse = EntryKind(rawValue: 5)

    package var isKnown: Bool { (1...5).contains(rawValue) }

    /// Whether a cluster cannot continue without the entry, so that a full disk must accept it (rule D4).
    var mayUseReserve: Bool { self == .noOp || self == .configuration }
}

/// The fixed-size header of an encoded entry.
///
/// An entry is encoded once, by the leader, and the same bytes go into frames, onto disk and into memory everywhere:
///
/// | offset | bytes | field |
/// |---|---|---|
/// | 0 | 1 | format version, 1 |
/// | 1 | 1 | kind |
/// | 2 | 2 | flags, reserved: 0 |
/// | 4 | 4 | CRC-32C over bytes 0–3, then 8 to the end |
/// | 8 | 8 | term |
/// | 16 | 8 | index |
/// | 24 | 4 | length of the extensions |
/// | 28 | 4 | length of the payload |
/// | 32 | … | extensions, then payload |
///
/// All numbers are little-endian. The checksum covers every other field of the header and both bodies (rule D3).
package struct EntryHeader: Hashable, Sendable {
    package static let version: UInt8 = 1
    /// The size of the header in bytes; the extensions follow it.
    package static let size = 32

    package var kind: EntryKind
    package var flags: UInt16
    package var checksum: UInt32
    package var term: Term
    package var index: LogIndex
    package var extensionsLength: UInt32
    package var payloadLength: UInt32

    @inlinable package var id: LogID { LogID(term: term, index: index) }
    /// The size of the whole entry in bytes.
    @inlinable package var totalLength: Int { Self.size + Int(extensionsLength) + Int(payloadLength) }

    /// Reads the header at the start of `bytes` and checks that they contain the whole entry.
    package init(_ bytes: UnsafeRawBufferPointer) throws(StorageError) {
        guard bytes.count >= Self.size else { throw .truncated }
        func load<Value: FixedWidthInteger>(_ offset: Int) -> Value {
            Value(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: Value.self))
        }
        let version: UInt8 = load(0)
        guard version == Self.version else { throw .unknownVersion(version) }
        kind = EntryKind(rawValue: load(1))
        flags = load(2)
        checksum = load(4)
        term = Term(load(8))
        index = LogIndex(load(16))
        extensionsLength = load(24)
        payloadLength = load(28)
        guard term.rawValue < maximumWireValue, index.rawValue < maximumWireValue else { throw .outOfBounds }
        guard Int(extensionsLength) + Int(payloadLength) <= bytes.count - Self.size else { throw .truncated }
    }

    /// Returns the correct checksum for `entry`, which consists of header, extensions and payload.
    static func expectedChecksum(of entry: UnsafeRawBufferPointer) -> UInt32 {
        guard let base = entry.baseAddress else { return 0 }
        let head = raft_crc32c(0, base, 4)
        return raft_crc32c(head, base + 8, entry.count - 8)
    }

    /// Returns whether the checksum of an entry is correct, whatever its format version. `entry` must contain exactly
    /// one entry.
    package static func isIntact(_ entry: UnsafeRawBufferPointer) -> Bool {
        entry.count >= size
            && UInt32(littleEndian: entry.loadUnaligned(fromByteOffset: 4, as: UInt32.self))
                == expectedChecksum(of: entry)
    }

    /// Verifies an encoded entry and returns its header.
    package static func verify(_ entry: UnsafeRawBufferPointer) throws(StorageError) -> EntryHeader {
        let header = try EntryHeader(entry)
        let whole = UnsafeRawBufferPointer(rebasing: entry[0..<header.totalLength])
        guard expectedChecksum(of: whole) == header.checksum else { throw .checksumMismatch(header.id) }
        return header
    }
}

/// The reasons why bytes are not a valid entry. Each message follows the name of the entry.
///
/// Code `tooNew` means that a newer release wrote the entry: the node must stop and not skip it (rule L13).
extension StorageError {
    package static let truncated = StorageError(.corrupt, "it is shorter than its header says")
    package static let outOfBounds = StorageError(.corrupt, "its term or index is impossible")
    package static let notContiguous = StorageError(.corrupt, "its index does not follow the one before")
    package static let termDecreases = StorageError(.corrupt, "its term is below the one before")

    package static func checksumMismatch(_ id: LogID) -> StorageError {
        StorageError(.corrupt, "the checksum of entry \(id) does not match its bytes")
    }

    package static func unknownVersion(_ version: UInt8) -> StorageError {
        .laterFormat(of: "it", version: Int(version), known: Int(EntryHeader.version))
    }
    package static func unknownKind(_ kind: EntryKind) -> StorageError {
        StorageError(.tooNew, "its kind \(kind.rawValue) is newer than this release knows: upgrade this program")
    }
    static func unknownFlags(_ flags: UInt16) -> StorageError {
        StorageError(.tooNew, "its flags \(flags) are newer than this release knows: upgrade this program")
    }
    static let unknownExtension = StorageError(
        .tooNew, "it has an extension that only a newer release knows: upgrade this program")
    static let unknownControlCommand = StorageError(
        .tooNew, "it has a control command that only a newer release knows: upgrade this program")
}
