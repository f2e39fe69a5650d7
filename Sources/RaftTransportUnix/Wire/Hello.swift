import RaftCore
import RaftMembership

/// The handshake message, in which each side identifies itself before any other message is accepted (rule N1).
/// `WireFormat.md` describes the bytes.
struct Hello: Hashable, Sendable {
    static let magic: [UInt8] = [UInt8]("SRFT".utf8)
    static let version: UInt16 = 1
    /// The highest bit of six bytes. If it is set, the others are the end of the log. Release 0.1.0 ignores the bytes.
    private static let hasLogEnd: UInt64 = 1 << 47
    /// The value of these bytes without the end of the log, as 0.1.0 sends it.
    private static let noLogEnd: UInt64 = 0x1_0001

    var identity: NodeIdentity
    /// The node to which the sender wants to talk. 0 asks which node answers.
    var expected: NodeID
    /// The present run of the sender, with its term and the versions that it knows (rules M10, C10).
    var processRun = ProcessRun.unknown

    func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 128)
        writer.write(Self.magic)
        writer.write(Self.version)
        writer.write(identity)
        writer.write(expected.rawValue)
        writer.write(processRun.startCounter)
        writer.write(processRun.nonce)
        writer.write(processRun.term.rawValue)
        writer.write(processRun.versions)
        writer.write(processRun.directory)
        let logEnd = processRun.logEnd.flatMap { $0.rawValue < Self.hasLogEnd ? $0.rawValue | Self.hasLogEnd : nil }
        writer.write(UInt16(truncatingIfNeeded: logEnd ?? Self.noLogEnd))
        writer.write(UInt32((logEnd ?? Self.noLogEnd) >> 16))
        let addresses = identity.clientAddresses.prefix(Int(UInt8.max))
        writer.write(UInt8(addresses.count))
        for address in addresses { writer.writeString(address) }
        if processRun.isSoleVoter {
            writer.write(UInt8(1))
        }
        return writer.bytes
    }

    /// - Throws: `HandshakeRejection` without a node if the magic or the version is another one; `WireError` for any
    ///   other error.
    static func decode(_ bytes: UnsafeRawBufferPointer) throws -> Hello {
        var reader = ByteReader(bytes)
        guard try reader.readRaw(magic.count).elementsEqual(magic) else {
            throw HandshakeRejection(
                .format, "its handshake does not begin with SRFT: it is not a member of a Raft cluster")
        }
        let version: UInt16 = try reader.read()
        guard version == Self.version else {
            throw HandshakeRejection(
                .version,
                "it speaks version \(version) of the protocol, this node speaks \(Self.version): upgrade the older one")
        }
        var identity = try reader.readIdentity()
        let expected = NodeID(try reader.read())
        var processRun = ProcessRun(
            startCounter: try reader.read(), nonce: try reader.read(), term: Term(try reader.readBounded()),
            versions: try reader.readVersions(), directory: try reader.read())
        let logEnd = try UInt64(reader.read(UInt16.self)) | UInt64(reader.read(UInt32.self)) << 16
        processRun.logEnd = logEnd >= hasLogEnd ? LogIndex(logEnd - hasLogEnd) : nil
        for _ in 0..<(try reader.read(UInt8.self)) { identity.clientAddresses.append(try reader.readString()) }
        if bytes.dropFirst(reader.offset).first == 1 {
            processRun.isSoleVoter = try reader.readBool()
        }
        try reader.finish()
        return Hello(identity: identity, expected: expected, processRun: processRun)
    }
}

extension ByteWriter {
    /// Writes an identity without its client addresses.
    mutating func write(_ identity: NodeIdentity) {
        writeString(identity.clusterName)
        write(identity.cluster?.high ?? 0)
        write(identity.cluster?.low ?? 0)
        write(identity.member.id.rawValue)
        write(identity.member.incarnation.rawValue)
        writeString(identity.restoredFiles ?? "")
    }
}

extension ByteReader {
    mutating func readIdentity() throws(WireError) -> NodeIdentity {
        let name = try readString()
        let cluster = ClusterID(high: try read(), low: try read())
        var identity = NodeIdentity(
            clusterName: name, cluster: cluster.high == 0 && cluster.low == 0 ? nil : cluster,
            member: Member(id: NodeID(try read()), incarnation: Incarnation(try readBounded())))
        let files = try readString()
        identity.restoredFiles = files.isEmpty ? nil : files
        return identity
    }
}

extension ProcessRun {
    /// Returns whether this is another run than `known`. False if the run `known` is not known.
    func isOtherRun(than known: ProcessRun) -> Bool {
        known.startCounter > 0 && (startCounter != known.startCounter || nonce != known.nonce)
    }
}
