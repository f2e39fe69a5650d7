package import RaftMembership

/// A small record of a node's state that is stored separately from its data, so that the node detects when the data is
/// missing or outdated (rule M10). It is never ahead of the data: it is raised after a commit and lowered before a
/// truncation.
///
/// Encoded in 96 bytes, little-endian: magic `SRMK` (4 bytes), version (4, 1), CRC-32C of everything else (4), reserved
/// (4, zero), cluster (16, zero for none), node id (8), incarnation (8), start counter (8), term (8), voted-for id (8,
/// zero for none), voted-for incarnation (8), term (8) and index (8) of the last durable entry.
package struct NodeMark: Hashable, Sendable {
    /// The cluster of the node; nil without one.
    package var cluster: ClusterID?
    /// The id and incarnation of the node.
    package var member: Member
    /// The number of times the node was started on its data.
    package var startCounter: UInt64
    /// `currentTerm` (§5.1).
    package var term: Term
    /// `votedFor` in `term`.
    package var votedFor: Member?
    /// A durable entry of its log: the last one, or one that was the last at most a second earlier.
    package var last: LogID

    package init(
        cluster: ClusterID? = nil, member: Member, startCounter: UInt64 = 0, term: Term = .zero,
        votedFor: Member? = nil, last: LogID = .zero
    ) {
        self.cluster = cluster
        self.member = member
        self.startCounter = startCounter
        self.term = term
        self.votedFor = votedFor
        self.last = last
    }

    /// Creates the mark of a node with this hard state and last entry, which must both be durable.
    init(_ hardState: HardState, last: LogID) {
        self.init(
            cluster: hardState.cluster, member: hardState.member, startCounter: hardState.startCounter,
            term: hardState.term, votedFor: hardState.votedFor, last: last)
    }

    package static let encodedSize = 96
    private static let magic = [UInt8]("SRMK".utf8)

    package func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: Self.encodedSize)
        writer.write(Self.magic)
        writer.write(UInt32(1))
        writer.write(UInt32(0))
        writer.write(UInt32(0))
        writer.write(cluster?.high ?? 0)
        writer.write(cluster?.low ?? 0)
        writer.write(member.id.rawValue)
        writer.write(member.incarnation.rawValue)
        writer.write(startCounter)
        writer.write(term.rawValue)
        writer.write(votedFor?.id.rawValue ?? 0)
        writer.write(votedFor?.incarnation.rawValue ?? 0)
        writer.write(last.term.rawValue)
        writer.write(last.index.rawValue)
        writer.writeChecksum(at: 8)
        return writer.bytes
    }

    /// Decodes a mark. The first twelve bytes have the same meaning in all versions.
    /// - Throws: `StorageError` code `tooNew` for a newer version, `corrupt` for bytes that are not a valid mark.
    package init(decoding bytes: UnsafeRawBufferPointer) throws(StorageError) {
        var reader = ByteReader(bytes)
        do {
            guard try reader.readRaw(4).elementsEqual(Self.magic) else { throw Self.noMark }
            let version: UInt32 = try reader.read()
            // The checksum is at the same place in all versions, so a wrong one means corruption, not a newer version.
            guard try reader.readChecksum() else {
                throw StorageError(.corrupt, "the checksum of the mark does not match its bytes")
            }
            guard version <= 1 else { throw StorageError.laterFormat(of: "the mark", version: Int(version), known: 1) }
            guard version == 1, bytes.count == Self.encodedSize else { throw Self.noMark }
            _ = try reader.read(UInt32.self)
            let cluster = ClusterID(high: try reader.read(), low: try reader.read())
            self.cluster = cluster.high == 0 && cluster.low == 0 ? nil : cluster
            member = Member(id: NodeID(try reader.read()), incarnation: Incarnation(try reader.read()))
            startCounter = try reader.read()
            term = Term(try reader.readBounded())
            let voted = Member(id: NodeID(try reader.read()), incarnation: Incarnation(try reader.read()))
            votedFor = voted.id.rawValue == 0 ? nil : voted
            last = LogID(term: Term(try reader.readBounded()), index: LogIndex(try reader.readBounded()))
        } catch let error as StorageError {
            throw error
        } catch {
            throw Self.noMark
        }
    }

    private static var noMark: StorageError { StorageError(.corrupt, "the bytes are not a valid mark") }
}

extension NodeMark: CustomStringConvertible {
    /// The mark in messages: `start 5, term 3, entry 12@3`.
    package var description: String { "start \(startCounter), term \(term), entry \(last)" }
}

// Compares the data that a node finds with the mark that it left (rule M10).
extension NodeMark {
    /// Returns what is missing in `recovered`, the data of node `node`, compared with this mark; nil if nothing is. The
    /// mark is never ahead of the data, even after a crash, so missing data was taken away.
    /// - Parameters:
    ///   - location: The location of the mark, for the message.
    ///   - data: The data directory, for the message.
    package func rejection(
        of recovered: RecoveredLog, of node: NodeID, location: String, data: String? = nil
    ) -> StorageError? {
        guard member.id == node else {
            return StorageError(
                .foreign,
                "the mark \(location) belongs to node \(member.id), this is node \(node): "
                    + "give each node a mark of its own")
        }
        // No peer learns that a node has joined before its mark says so. Until then it has nothing to lose.
        guard cluster != nil || recovered.hardState?.cluster != nil else { return nil }
        guard let found = recovered.hardState else {
            // A log without a hard state is corrupt, and is reported as such.
            return recovered.terms.last == .zero && recovered.corruption == nil ? whenEmpty(location, data) : nil
        }
        // The caller reports data of another node, because it knows the location.
        guard found.member.id == node else { return nil }
        guard let difference = difference(to: found, recovered) else { return nil }
        return StorageError(
            .amnesiac,
            "\(difference) (mark \(location): \(self)): \(Self.consequence); "
                + Self.rejoinAdvice(data: data, mark: location))
    }

    private func whenEmpty(_ location: String, _ data: String?) -> StorageError {
        let what =
            "the data directory is empty, but this node has run before as incarnation \(member.incarnation) "
            + "(mark \(location): \(self))"
        let way = Self.rejoinAdvice(data: data, mark: location)
        return StorageError(.amnesiac, "\(what): \(Self.consequence); \(way)")
    }

    private func difference(to found: HardState, _ recovered: RecoveredLog) -> String? {
        // A later incarnation gets its own mark once it is in a configuration.
        if found.member.incarnation > member.incarnation { return nil }
        guard found.member.incarnation == member.incarnation else {
            return "the data is of incarnation \(found.member.incarnation), but this node last ran as incarnation "
                + "\(member.incarnation): this is other data, or a copy"
        }
        if let cluster, found.cluster != cluster {
            guard let other = found.cluster else {
                return "the data is older than it was: it belongs to no cluster, but this node had joined \(cluster)"
            }
            return "the data belongs to cluster \(other), but this node last ran in cluster \(cluster)"
        }
        guard found.startCounter >= startCounter else {
            return
                "the data is older than it was: it counts \(found.startCounter) starts, this node had \(startCounter)"
        }
        guard found.term >= term else {
            return "the data is older than it was: it ends in term \(found.term), but this node had entered \(term)"
        }
        if found.term == term, let votedFor, found.votedFor != votedFor {
            return "the data is older than it was: it lacks the vote for node \(votedFor.id) in term \(term)"
        }
        // Entries that a snapshot covers are not missing.
        if !recovered.mayHold(last) {
            return
                "the data is older than it was: its log ends at \(recovered.terms.last), but entry \(last) was durable"
        }
        return nil
    }

    /// Returns the instructions for giving up the old data and starting over. The data may only be out of sight, and
    /// the mark is then all that prevents a bootstrap beside it.
    static func rejoinAdvice(data: String?, mark: String) -> String {
        "check that its disk is mounted; only if that cluster is abandoned, move away both \(data ?? "its data") and "
            + "\(mark) to start as a new node"
    }

    /// The consequences of missing data, and what to do.
    static let consequence =
        "this node may have given votes or confirmed entries that it no longer has, so it cannot rejoin the cluster as "
        + "the same member; put back its latest data if that still exists"
}

/// A report of data loss: the node may have voted for or acknowledged something that it no longer has (rule M10).
package struct Amnesia: Hashable, Sendable {
    /// The mark of the node whose data is missing.
    package var mark: NodeMark
    /// The missing data and its consequences, as an error.
    package var error: StorageError
}
