public import RaftMembership

/// The state that a node must never lose (figure 2, "persistent state on all servers"), and its identity.
///
/// A storage keeps the bytes of ``encoded()``, because not all of the state is public.
///
/// Encoded in 96 bytes, little-endian: version (4 bytes, 1), CRC-32C of the rest (4), cluster (16, zero for none), node
/// id (8), incarnation (8), start counter (8), term (8), voted-for id (8, zero for none), voted-for incarnation (8),
/// commit hint (8), largest promise in nanoseconds (8), proven through (8, zero for all).
public struct HardState: Hashable, Sendable {
    /// The cluster of this node; nil until the node formed or joined one (rule M9).
    public package(set) var cluster: ClusterID?
    /// The id and incarnation of this node.
    public package(set) var member: Member
    /// The number of times the node was started on this data. Peers use it to notice a directory that was rolled back
    /// (rule M10).
    package var startCounter: UInt64
    /// `currentTerm` (§5.1).
    public package(set) var term: Term
    /// `votedFor` in `term`, with the incarnation.
    public package(set) var votedFor: Member?
    /// An index up to which entries were committed when a batch was written. A restart replays them (rule C6).
    package var commitHint: LogIndex
    /// The longest time, in nanoseconds, for which this voter may have promised to deny votes (rule R6).
    package var largestPromise: UInt64
    /// The index up to which the entries are known to follow one another. Later entries are readable, but come after a
    /// corrupt entry that was replaced by a leader's, and may have followed a different one. They do not count until a
    /// leader has resent them (rule D3). Zero if the whole log is proven.
    package var provenThrough: LogIndex

    package init(
        cluster: ClusterID? = nil, member: Member, startCounter: UInt64 = 0, term: Term = .zero,
        votedFor: Member? = nil, commitHint: LogIndex = .zero, largestPromise: UInt64 = 0,
        provenThrough: LogIndex = .zero
    ) {
        self.cluster = cluster
        self.member = member
        self.startCounter = startCounter
        self.term = term
        self.votedFor = votedFor
        self.commitHint = commitHint
        self.largestPromise = largestPromise
        self.provenThrough = provenThrough
    }

    package static let encodedSize = 96

    /// Returns the bytes that a storage keeps.
    public func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: Self.encodedSize)
        writer.write(UInt32(1))
        writer.write(UInt32(0))
        writer.write(cluster?.high ?? 0)
        writer.write(cluster?.low ?? 0)
        writer.write(member.id.rawValue)
        writer.write(member.incarnation.rawValue)
        writer.write(startCounter)
        writer.write(term.rawValue)
        writer.write(votedFor?.id.rawValue ?? 0)
        writer.write(votedFor?.incarnation.rawValue ?? 0)
        writer.write(commitHint.rawValue)
        writer.write(largestPromise)
        writer.write(provenThrough.rawValue)
        writer.writeChecksum(at: 4)
        return writer.bytes
    }

    /// Decodes a hard state.
    /// - Throws: `StorageError` code `tooNew` for a newer version, `corrupt` for bytes that are not valid.
    public init(decoding bytes: UnsafeRawBufferPointer) throws(StorageError) {
        guard bytes.count >= 8 else { throw .truncated }
        var reader = ByteReader(bytes)
        do {
            let version: UInt32 = try reader.read()
            guard version > 1 || bytes.count == Self.encodedSize else { throw StorageError.truncated }
            // The checksum is at the same place in all versions, so a wrong one means corruption, not a newer version.
            guard version > 0, try reader.readChecksum() else {
                throw StorageError(.corrupt, "the checksum of the hard state does not match its bytes")
            }
            guard version == 1 else { throw StorageError.laterFormat(of: "it", version: Int(version), known: 1) }
            let cluster = ClusterID(high: try reader.read(), low: try reader.read())
            self.cluster = cluster.high == 0 && cluster.low == 0 ? nil : cluster
            member = Member(id: NodeID(try reader.read()), incarnation: Incarnation(try reader.read()))
            startCounter = try reader.read()
            term = Term(try reader.readBounded())
            let voted = Member(id: NodeID(try reader.read()), incarnation: Incarnation(try reader.read()))
            votedFor = voted.id.rawValue == 0 ? nil : voted
            commitHint = LogIndex(try reader.readBounded())
            largestPromise = try reader.read()
            provenThrough = LogIndex(try reader.readBounded())
        } catch let error as StorageError {
            throw error
        } catch {
            throw .truncated
        }
    }
}
