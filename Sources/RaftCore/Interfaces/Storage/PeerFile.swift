package import RaftMembership

/// The file in which a node keeps its ``PeerRecords`` (rule M10). One thread at a time uses it, and may block.
package protocol PeerFile: Sendable {
    /// Returns the content; nothing if there is no file.
    func read() throws -> [UInt8]
    /// Overwrites the start of the file, which is created if necessary.
    func write(_ bytes: [UInt8]) throws
    /// Makes the last write durable.
    func synchronize() throws
}

/// A node's knowledge of one peer, by which it notices that the peer's data was rolled back (rule M10).
package struct PeerRecord: Hashable, Sendable {
    /// The last run that has answered at the peer's address. The file has neither its versions nor its log's end.
    package var run: ProcessRun
    /// The last entry that the peer has reported as applied. It was committed, and durable on the peer (rule C6).
    package var applied = LogIndex.zero
    /// Whether the peer was rolled back, and has not proven since that it stores entries.
    package var isDoubted = false
    /// The lowest end of the log with which it has started since that rollback; nil if it is not doubted, or has not
    /// shown one.
    package var rolledBackTo: LogIndex?
}

/// The content of a ``PeerFile``: a header, and a record for each peer.
///
/// The file is overwritten in place. So each part has a slot of its own, which never crosses a sector, and a checksum
/// of its own. The checksum also covers the cluster's identity, so that nothing is valid after a recovery (rule Q1).
/// `DiskFormat.md` describes the bytes.
package struct PeerRecords: Sendable {
    /// The action of this node after voters that were rolled back had elected a leader.
    enum Outcome: UInt8 {
        case none
        /// It has dropped entries that its state on disk has applied, so a snapshot must replace that.
        case abandonedState
        /// It has stopped with entries that may exist nowhere else, and must not take part again.
        case keptEntries
    }

    private static let magic: UInt32 = 0x5245_5052
    private static let format: UInt32 = 1
    private static let slotBytes = 128

    package var peers: [Member: PeerRecord] = [:]
    /// The incarnation and the start counter of the process that has written the file.
    var writer = (incarnation: Incarnation.unknown, startCounter: UInt64(0))
    var outcome = Outcome.none

    init() {}

    /// Reads the valid slots. One that is corrupt proves nothing, so it counts as missing.
    package init(decoding bytes: [UInt8], of cluster: ClusterID) {
        func readSlot(_ number: Int, _ body: (inout ByteReader) throws -> Void) {
            let slot = Array(bytes.dropFirst(number * Self.slotBytes).prefix(Self.slotBytes))
            guard slot.count == Self.slotBytes, Self.seal(slot.dropLast(4), for: cluster) == slot else { return }
            try? slot.withUnsafeBytes { raw in
                var reader = ByteReader(raw)
                try body(&reader)
            }
        }
        var count = 0
        readSlot(0) { header in
            guard try header.read() == Self.magic, try header.read() == Self.format else { return }
            count = min(Int(try header.read(UInt32.self)), bytes.count / Self.slotBytes)
            writer = (Incarnation(try header.readBounded()), try header.read())
            outcome = Outcome(rawValue: try header.read()) ?? .none
        }
        for position in 0..<count {
            readSlot(position + 1) { slot in
                let member = Member(id: NodeID(try slot.read()), incarnation: Incarnation(try slot.readBounded()))
                var record = PeerRecord(
                    run: ProcessRun(
                        startCounter: try slot.read(), nonce: try slot.read(), term: Term(try slot.readBounded()),
                        directory: try slot.read()))
                record.applied = LogIndex(try slot.readBounded())
                record.isDoubted = try slot.readBool()
                record.rolledBackTo = try slot.readBool() ? LogIndex(try slot.readBounded()) : nil
                peers[member] = record
            }
        }
    }

    /// Whether the records have a conclusion that a later event can outdate.
    var hasFindings: Bool { outcome != .none || peers.values.contains(where: \.isDoubted) }

    mutating func forgetFindings() {
        outcome = .none
        peers = peers.filter { !$0.value.isDoubted }
    }

    /// Returns the bytes of the file, with the records of `members` in that order.
    func encoded(for members: [Member], of cluster: ClusterID) -> [UInt8] {
        var header = ByteWriter(capacity: Self.slotBytes)
        header.write(Self.magic)
        header.write(Self.format)
        header.write(UInt32(members.count { peers[$0] != nil }))
        header.write(writer.incarnation.rawValue)
        header.write(writer.startCounter)
        header.write(outcome.rawValue)
        var bytes = Self.seal(header.bytes, for: cluster)
        for member in members {
            guard let record = peers[member] else { continue }
            var slot = ByteWriter(capacity: Self.slotBytes)
            slot.write(member.id.rawValue)
            slot.write(member.incarnation.rawValue)
            slot.write(record.run.startCounter)
            slot.write(record.run.nonce)
            slot.write(record.run.term.rawValue)
            slot.write(record.run.directory)
            slot.write(record.applied.rawValue)
            slot.writeBool(record.isDoubted)
            slot.writeBool(record.rolledBackTo != nil)
            slot.write(record.rolledBackTo?.rawValue ?? 0)
            bytes += Self.seal(slot.bytes, for: cluster)
        }
        return bytes
    }

    /// Returns the slot with this content: padded with zeros, and with the checksum at its end.
    private static func seal(_ content: [UInt8], for cluster: ClusterID) -> [UInt8] {
        var identity = ByteWriter(capacity: 16)
        identity.write(cluster.high)
        identity.write(cluster.low)
        var slot = ByteWriter(appendingTo: content)
        slot.writeZeros(slotBytes - 4 - content.count)
        slot.write(CRC32C.checksum(slot.bytes, after: CRC32C.checksum(identity.bytes)))
        return slot.bytes
    }
}
