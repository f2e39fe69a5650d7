import RaftCore
import RaftMembership

/// Encodes a status for clients. `ClientProtocol.md` describes the format.
extension RaftStatus {
    func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 512)
        writer.writeString(clusterName)
        writer.write(cluster?.high ?? 0)
        writer.write(cluster?.low ?? 0)
        writer.write(member.id.rawValue)
        writer.write(member.incarnation.rawValue)
        writer.writeString(role.rawValue)
        writer.write(term.rawValue)
        writer.write(leader)
        for index in [commitIndex, appliedIndex, flushedIndex, lastIndex, snapshotIndex, purgedIndex] {
            writer.write(index.rawValue)
        }
        if membership.isEmpty {
            writer.write(UInt32(0))
        } else {
            writer.writeBlock(
                MembershipCodec.encode(
                    ConfigurationPayload(cluster: cluster ?? ClusterID(high: 0, low: 0), membership: membership)))
        }
        writer.write(membershipID.term.rawValue)
        writer.write(membershipID.index.rawValue)
        writer.write(UInt8(isMembershipCommitted ? 1 : 0))
        let peers = peers.prefix(Int(UInt16.max))
        writer.write(UInt16(peers.count))
        for peer in peers { writer.write(peer) }
        for count in [pendingProposals, uncommittedBytes, openSessions] { writer.write(UInt64(clamping: count)) }
        // Zero means "no lease". Round a lease of less than 1 ms up to 1 ms.
        writer.write(lease.map { max(1, $0.milliseconds) } ?? 0)
        for depth in [queues.inbox, queues.reads, queues.writes, queues.machine] {
            writer.write(UInt64(clamping: depth))
        }
        for latency in [latencies.write, latencies.commit, latencies.apply, latencies.read] { writer.write(latency) }
        for nodes in [unreachableMembers, outdatedMembers] {
            let nodes = nodes.prefix(Int(UInt16.max))
            writer.write(UInt16(nodes.count))
            for id in nodes { writer.write(id.rawValue) }
        }
        writer.write(UInt32(clamping: availableVersion ?? 0))
        let flags = [failure != nil, isDiskFull, halt != nil, library != nil, halt?.isTemporary == true, isShortOfRoom]
        writer.write(flags.reversed().reduce(UInt8(0)) { $0 << 1 | ($1 ? 1 : 0) })
        if let failure { writer.writeString(failure) }
        if let halt {
            writer.write(halt.index.rawValue)
            writer.writeString(halt.reason)
            writer.write(halt.cause.rawValue)
        }
        if let library { for name in [library, libraryInUse, nextLibrary] { writer.writeString(name ?? "") } }
        return writer.bytes
    }

    init(from reader: inout ByteReader) throws(WireError) {
        let name = try reader.readString()
        let cluster = ClusterID(high: try reader.read(), low: try reader.read())
        let member = Member(id: NodeID(try reader.read()), incarnation: Incarnation(try reader.read()))
        guard let role = RaftRole(rawValue: try reader.readString()) else { throw .outOfBounds(reader.offset) }
        self.init(member: member, clusterName: name, role: role, term: Term(try reader.readBounded()))
        self.cluster = cluster.high == 0 && cluster.low == 0 ? nil : cluster
        leader = try reader.readLeader()
        commitIndex = LogIndex(try reader.readBounded())
        appliedIndex = LogIndex(try reader.readBounded())
        flushedIndex = LogIndex(try reader.readBounded())
        lastIndex = LogIndex(try reader.readBounded())
        snapshotIndex = LogIndex(try reader.readBounded())
        purgedIndex = LogIndex(try reader.readBounded())
        let length = Int(try reader.read(UInt32.self))
        if length > 0 { membership = try MembershipCodec.decode(try reader.readRaw(length)).membership }
        membershipID = LogID(term: Term(try reader.readBounded()), index: LogIndex(try reader.readBounded()))
        isMembershipCommitted = try reader.readBool()
        for _ in 0..<(try reader.read(UInt16.self)) { peers.append(try reader.readPeer()) }
        pendingProposals = Int(try reader.readBounded())
        uncommittedBytes = Int(try reader.readBounded())
        openSessions = Int(try reader.readBounded())
        let lease: UInt64 = try reader.read()
        self.lease = lease == 0 ? nil : .milliseconds(lease)
        queues = Queues(
            inbox: Int(try reader.readBounded()), reads: Int(try reader.readBounded()),
            writes: Int(try reader.readBounded()), machine: Int(try reader.readBounded()))
        latencies = Latencies(
            write: try reader.readLatency(), commit: try reader.readLatency(), apply: try reader.readLatency(),
            read: try reader.readLatency())
        for _ in 0..<(try reader.read(UInt16.self)) { unreachableMembers.append(NodeID(try reader.read())) }
        for _ in 0..<(try reader.read(UInt16.self)) { outdatedMembers.append(NodeID(try reader.read())) }
        let version: UInt32 = try reader.read()
        availableVersion = version == 0 ? nil : Int(version)
        let flags: UInt8 = try reader.read()
        guard flags < 64, flags & 20 != 16 else { throw .outOfBounds(reader.offset - 1) }
        isDiskFull = flags & 2 != 0
        isShortOfRoom = flags & 32 != 0
        if flags & 1 != 0 { failure = try reader.readString() }
        if flags & 4 != 0 {
            halt = Halt(index: LogIndex(try reader.readBounded()), reason: try reader.readString())
            guard let cause = Halt.Cause(rawValue: try reader.read()) else { throw .outOfBounds(reader.offset - 1) }
            halt?.cause = cause
        }
        halt?.isTemporary = flags & 16 != 0
        guard flags & 8 != 0 else { return }
        library = try reader.readString()
        let used = try reader.readString()
        let next = try reader.readString()
        libraryInUse = used.isEmpty ? nil : used
        nextLibrary = next.isEmpty ? nil : next
    }
}

extension ByteWriter {
    mutating func writeAddresses(_ addresses: [String]) {
        let addresses = addresses.prefix(Int(UInt8.max))
        write(UInt8(addresses.count))
        for address in addresses { writeString(address) }
    }

    mutating func write(_ leader: LeaderHint?) {
        write(UInt8(leader == nil ? 0 : 1))
        guard let leader else { return }
        write(leader.id.rawValue)
        writeAddresses(leader.clientAddresses)
    }

    fileprivate mutating func write(_ peer: RaftStatus.Peer) {
        write(peer.id.rawValue)
        write(peer.matchIndex.rawValue)
        writeString(peer.state)
        write(peer.lastContact?.nanoseconds ?? .max)
        write(peer.roundTrip?.nanoseconds ?? .max)
        write(UInt64(clamping: peer.inflightEntries))
        write(UInt8(peer.snapshot == nil ? 0 : 1))
        guard let snapshot = peer.snapshot else { return }
        write(snapshot.index.rawValue)
        write(snapshot.bytes)
        write(snapshot.acknowledgedBytes)
    }

    fileprivate mutating func write(_ latency: RaftStatus.Latency) {
        write(latency.count)
        for duration in [latency.total, latency.last, latency.longest] { write(duration.nanoseconds) }
        write(latency.recent?.nanoseconds ?? .max)
    }
}

extension ByteReader {
    mutating func readAddresses() throws(WireError) -> [String] {
        var addresses: [String] = []
        for _ in 0..<(try read(UInt8.self)) { addresses.append(try readString()) }
        return addresses
    }

    mutating func readLeader() throws(WireError) -> LeaderHint? {
        guard try readBool() else { return nil }
        return LeaderHint(id: NodeID(try read()), clientAddresses: try readAddresses())
    }

    fileprivate mutating func readPeer() throws(WireError) -> RaftStatus.Peer {
        var peer = RaftStatus.Peer(
            id: NodeID(try read()), matchIndex: LogIndex(try readBounded()), state: try readString())
        peer.lastContact = try readDuration()
        peer.roundTrip = try readDuration()
        peer.inflightEntries = Int(try readBounded())
        guard try readBool() else { return peer }
        peer.snapshot = RaftStatus.Transfer(
            index: LogIndex(try readBounded()), bytes: try read(), acknowledgedBytes: try read())
        return peer
    }

    /// Reads a duration in nanoseconds. Returns nil if all bits are set.
    private mutating func readDuration() throws(WireError) -> Duration? {
        let nanoseconds: UInt64 = try read()
        return nanoseconds == .max ? nil : .nanoseconds(nanoseconds)
    }

    fileprivate mutating func readLatency() throws(WireError) -> RaftStatus.Latency {
        RaftStatus.Latency(
            count: try read(), total: .nanoseconds(try read(UInt64.self)), last: .nanoseconds(try read(UInt64.self)),
            longest: .nanoseconds(try read(UInt64.self)), recent: try readDuration())
    }
}
