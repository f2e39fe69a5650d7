package import RaftMembership

/// The content of a configuration entry: the cluster and its membership.
package struct ConfigurationPayload: Hashable, Sendable {
    package var cluster: ClusterID
    package var membership: Membership

    package init(cluster: ClusterID, membership: Membership) {
        self.cluster = cluster
        self.membership = membership
    }
}

// The versions that a node knows take 8 bytes: feature level (4), version of the state machine (4).

extension ByteWriter {
    package mutating func write(_ versions: Versions) {
        write(UInt32(clamping: versions.features))
        write(UInt32(clamping: versions.machine))
    }
}

extension ByteReader {
    package mutating func readVersions() throws(WireError) -> Versions {
        let features: UInt32 = try read()
        let machine: UInt32 = try read()
        return Versions(machine: Int(machine), features: Int(features))
    }

    /// Reads the name of a state machine, which ends a message. It is left out if it is empty.
    mutating func readMachineName() throws(WireError) -> String {
        guard remaining > 0 else { return "" }
        let start = offset
        let name = try readString()
        guard (1...MembershipCodec.maximumNameBytes).contains(name.utf8.count) else { throw .outOfBounds(start) }
        return name
    }
}

/// The payload of a configuration entry, little-endian:
///
/// version (2 bytes, 1) · feature level (4) · cluster (16) · number of members (2), then for each member: id (8),
/// incarnation (8), flags (1: bit 1 promote when caught up, bit 2 stays as a learner when the joint configuration is
/// left, bit 3 read replica; others zero), number of addresses (1), each address (2-byte length and UTF-8) · number of
/// voters (2), their ids (8 each) · flags (1: bit 0 joint, bit 1 pending restore, bit 2 voters are awaited, bit 3
/// audit, bit 4 skips) · when joint, the number of outgoing voters (2) and their ids · for a pending restore, the other
/// members of the backup, in the same form as the members · the number of awaited voters, if any (2) · the audit,
/// unless it is empty · number of highest incarnations (2), each id (8) and incarnation (8) · version of the state
/// machine (4) · name of the state machine, unless it is empty (2-byte length and UTF-8).
///
/// Skips, if any, follow the audit: requested entry (8, or zero) · made at (8) · number of entries (2), each index (8).
///
/// The audit: split (1: 0 none, 1 undecided, 2 undecided among references) · decided at (8) · unanimous at (8) ·
/// established release · number of verdicts (2), then for each: node (8), found at (8), phase (1), repair from (8),
/// time of the repair (8), blamed release, number of sources (2), their ids (8 each). A release is 0 for none (1), or 1
/// and a checksum (4).
package enum MembershipCodec {
    package static let maximumMembers = Membership.maximumMembers
    /// The size of the longest name of a state machine.
    static let maximumNameBytes = 48

    package static func encode(_ payload: ConfigurationPayload) -> [UInt8] {
        let membership = payload.membership
        var writer = ByteWriter(capacity: 64 + 64 * membership.members.count)
        writer.write(UInt16(1))
        writer.write(UInt32(clamping: membership.versions.features))
        writer.write(payload.cluster.high)
        writer.write(payload.cluster.low)
        func writeRecords(_ records: [Membership.Record]) {
            writer.write(UInt16(records.count))
            for record in records {
                writer.write(record.member.id.rawValue)
                writer.write(record.member.incarnation.rawValue)
                writer.write(flags(of: record))
                let addresses = record.addresses.prefix(255)
                writer.write(UInt8(addresses.count))
                for address in addresses { writer.writeString(address) }
            }
        }
        func writeIDs(_ ids: [NodeID]) {
            writer.write(UInt16(ids.count))
            for id in ids { writer.write(id.rawValue) }
        }
        func writeRelease(_ executable: UInt32?) {
            writer.write(UInt8(executable == nil ? 0 : 1))
            if let executable { writer.write(executable) }
        }
        writeRecords(membership.members)
        writeIDs(membership.voters)
        var audit = membership.audit
        let skips = exchange(&audit.skips, with: EntrySkips())
        let hasSkips = skips != EntrySkips()
        let hasAudit = audit != StateAudit()
        let auditFlags: UInt8 = (hasAudit ? 8 : 0) | (hasSkips ? 16 : 0)
        let moreFlags: UInt8 = (membership.awaitedVoters == nil ? 0 : 4) | auditFlags
        writer.write(UInt8((membership.isJoint ? 1 : 0) | (membership.pendingRestore == nil ? 0 : 2)) | moreFlags)
        if let outgoing = membership.outgoingVoters { writeIDs(outgoing) }
        if let roles = membership.pendingRestore { writeRecords(roles) }
        if let awaited = membership.awaitedVoters { writer.write(UInt16(clamping: awaited)) }
        if hasAudit {
            writer.write(UInt8(audit.hasSplitReferences == true ? 2 : audit.isUndecided ? 1 : 0))
            writer.write(audit.decidedAt.rawValue)
            writer.write(audit.unanimousAt.rawValue)
            writeRelease(audit.establishedRelease)
            writer.write(UInt16(audit.verdicts.count))
            for verdict in audit.verdicts {
                writer.write(verdict.node.rawValue)
                writer.write(verdict.foundAt.rawValue)
                writer.write(verdict.phase.rawValue)
                writer.write(verdict.repairFrom.rawValue)
                writer.write(verdict.repairTime)
                writeRelease(verdict.blamedRelease)
                writeIDs(verdict.sources)
            }
        }
        if hasSkips {
            writer.write(skips.request?.index.rawValue ?? 0)
            writer.write(skips.request?.madeAt.rawValue ?? 0)
            writer.write(UInt16(skips.decided.count))
            for index in skips.decided { writer.write(index.rawValue) }
        }
        writer.write(UInt16(membership.highestIncarnations.count))
        for member in membership.highestIncarnations {
            writer.write(member.id.rawValue)
            writer.write(member.incarnation.rawValue)
        }
        writer.write(UInt32(clamping: membership.versions.machine))
        if !membership.versions.name.isEmpty { writer.writeString(membership.versions.name) }
        return writer.bytes
    }

    private static func flags(of record: Membership.Record) -> UInt8 {
        (record.promoteWhenCaughtUp ? 2 : 0) | (record.staysAsLearner ? 4 : 0) | (record.isReadReplica ? 8 : 0)
    }

    /// Decodes a configuration whose checksum was checked, so that a later version is not mistaken for corruption.
    /// - Throws: `StorageError` code `tooNew`, or `WireError`.
    package static func decodeStored(_ bytes: UnsafeRawBufferPointer) throws -> ConfigurationPayload {
        var reader = ByteReader(bytes)
        let version: UInt16 = try reader.read()
        guard version <= 1 else {
            throw StorageError.laterFormat(of: "its configuration", version: Int(version), known: 1)
        }
        return try decode(bytes)
    }

    package static func decode(_ bytes: UnsafeRawBufferPointer) throws(WireError) -> ConfigurationPayload {
        var reader = ByteReader(bytes)
        let version: UInt16 = try reader.read()
        guard version == 1 else {
            throw WireError(description: "has the unknown version \(version): upgrade this program")
        }
        let features: UInt32 = try reader.read()
        let cluster = ClusterID(high: try reader.read(), low: try reader.read())
        func readCount(_ reader: inout ByteReader) throws(WireError) -> Int {
            let count = Int(try reader.read(UInt16.self))
            guard count <= maximumMembers else { throw .tooLong(reader.offset - 2) }
            return count
        }
        func readMember(_ reader: inout ByteReader) throws(WireError) -> Member {
            Member(id: NodeID(try reader.read()), incarnation: Incarnation(try reader.read()))
        }
        func readIDs(_ reader: inout ByteReader) throws(WireError) -> [NodeID] {
            var ids: [NodeID] = []
            for _ in 0..<(try readCount(&reader)) { ids.append(NodeID(try reader.read())) }
            return ids
        }
        func readRecords(_ reader: inout ByteReader) throws(WireError) -> [Membership.Record] {
            var records: [Membership.Record] = []
            for _ in 0..<(try readCount(&reader)) {
                let member = try readMember(&reader)
                let flags: UInt8 = try reader.read()
                guard flags & ~14 == 0 else {
                    throw WireError(description: "has unknown flags \(flags) of node \(member.id)")
                }
                var addresses: [String] = []
                for _ in 0..<(try reader.read(UInt8.self)) { addresses.append(try reader.readString()) }
                records.append(
                    Membership.Record(
                        member: member, addresses: addresses, promoteWhenCaughtUp: flags & 2 != 0,
                        staysAsLearner: flags & 4 != 0, isReadReplica: flags & 8 != 0))
            }
            return records
        }
        func readRelease(_ reader: inout ByteReader) throws(WireError) -> UInt32? {
            guard try reader.readBool() else { return nil }
            return try reader.read(UInt32.self)
        }
        func readAudit(_ reader: inout ByteReader) throws(WireError) -> StateAudit {
            var audit = StateAudit()
            let split: UInt8 = try reader.read()
            guard split <= 2 else { throw .outOfBounds(reader.offset - 1) }
            audit.isUndecided = split > 0
            audit.hasSplitReferences = split == 2 ? true : nil
            audit.decidedAt = LogIndex(try reader.readBounded())
            audit.unanimousAt = LogIndex(try reader.readBounded())
            audit.establishedRelease = try readRelease(&reader)
            for _ in 0..<(try readCount(&reader)) {
                let node = NodeID(try reader.read())
                var verdict = StateAudit.Verdict(on: node, foundAt: LogIndex(try reader.readBounded()))
                guard let phase = StateAudit.Verdict.Phase(rawValue: try reader.read()) else {
                    throw .outOfBounds(reader.offset - 1)
                }
                verdict.phase = phase
                verdict.repairFrom = LogIndex(try reader.readBounded())
                verdict.repairTime = try reader.readBounded()
                verdict.blamedRelease = try readRelease(&reader)
                verdict.sources = try readIDs(&reader)
                audit.record(verdict)
            }
            return audit
        }
        func readSkips(_ reader: inout ByteReader) throws(WireError) -> EntrySkips {
            var skips = EntrySkips()
            let index = LogIndex(try reader.readBounded())
            let madeAt = LogIndex(try reader.readBounded())
            skips.request = index == .zero ? nil : EntrySkips.Request(for: index, madeAt: madeAt)
            for _ in 0..<(try readCount(&reader)) { skips.decided.append(LogIndex(try reader.readBounded())) }
            return skips
        }
        let members = try readRecords(&reader)
        let voters = try readIDs(&reader)
        let flags: UInt8 = try reader.read()
        guard flags & ~31 == 0 else { throw WireError(description: "has unknown flags \(flags)") }
        let outgoing = flags & 1 != 0 ? try readIDs(&reader) : nil
        let pendingRestore = flags & 2 != 0 ? try readRecords(&reader) : nil
        let awaitedVoters = flags & 4 != 0 ? try readCount(&reader) : nil
        var audit = flags & 8 != 0 ? try readAudit(&reader) : StateAudit()
        audit.skips = flags & 16 != 0 ? try readSkips(&reader) : EntrySkips()
        var highest: [Member] = []
        for _ in 0..<(try readCount(&reader)) { highest.append(try readMember(&reader)) }
        let machine: UInt32 = try reader.read()
        let name = try reader.readMachineName()
        try reader.finish()
        do {
            var membership = try Membership(
                members: members, voters: voters, outgoingVoters: outgoing, highestIncarnations: highest,
                versions: Versions(machine: Int(machine), features: Int(features), name: name))
            membership.pendingRestore = pendingRestore
            membership.awaitedVoters = awaitedVoters
            membership.audit = audit
            return ConfigurationPayload(cluster: cluster, membership: membership)
        } catch {
            throw WireError(description: "is not a valid configuration: \(error)")
        }
    }
}
