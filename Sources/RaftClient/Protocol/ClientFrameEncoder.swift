import CRaftChecksum
package import NIOCore
import RaftCore
import RaftMembership
import RaftTracing

/// Appends frames of the client protocol to a buffer. A command or an answer is copied only once, into the buffer that
/// the socket reads.
package enum ClientFrameEncoder {
    package static func append(_ hello: ClientHello, to buffer: inout ByteBuffer) {
        appendFrame(ClientProtocol.Kind.clientHello, bytes: hello.encode(), to: &buffer)
    }

    package static func append(_ hello: ServerHello, to buffer: inout ByteBuffer) {
        appendFrame(ClientProtocol.Kind.serverHello, bytes: hello.encode(), to: &buffer)
    }

    package static func append(_ goodbye: Goodbye, to buffer: inout ByteBuffer) {
        appendFrame(ClientProtocol.Kind.goodbye, bytes: goodbye.encode(), to: &buffer)
    }

    package static func append(_ request: ClientRequest, id: UInt64, to buffer: inout ByteBuffer) {
        let (kind, bytes): (UInt8, [UInt8]) =
            switch request.kind {
            case .propose(let command): (ClientProtocol.Kind.propose, command)
            case .query(let query, _): (ClientProtocol.Kind.query, query)
            case .status: (ClientProtocol.Kind.status, [])
            case .members: (ClientProtocol.Kind.members, [])
            case .cluster: (ClientProtocol.Kind.cluster, [])
            case .bootstrap(let founders): (ClientProtocol.Kind.bootstrap, encode(founders))
            case .change(let changes, let expected):
                (ClientProtocol.Kind.change, MembershipChangeCodec.encode(changes, expected))
            case .transfer: (ClientProtocol.Kind.transfer, [])
            case .snapshot: (ClientProtocol.Kind.snapshot, [])
            case .backup: (ClientProtocol.Kind.backup, [])
            case .backupChunk(let snapshot, let offset, let count):
                (ClientProtocol.Kind.backupChunk, encode(snapshot, offset: offset, count: count))
            case .metrics: (ClientProtocol.Kind.metrics, [])
            case .openSession: (ClientProtocol.Kind.openSession, [])
            case .proposeInSession(let command, _): (ClientProtocol.Kind.proposeInSession, command)
            case .closeSession(let session): (ClientProtocol.Kind.closeSession, SessionCodec.encode(session))
            case .traceLevel(let level, let module): (ClientProtocol.Kind.traceLevel, encode(level, module))
            case .recording: (ClientProtocol.Kind.recording, [])
            case .translate(let bytes, _): (ClientProtocol.Kind.translate, bytes)
            case .logTime: (ClientProtocol.Kind.logTime, [])
            case .openStream(let query, _): (ClientProtocol.Kind.openStream, query)
            case .nextStreamPart: (ClientProtocol.Kind.nextStreamPart, [])
            case .streamProgress: (ClientProtocol.Kind.streamProgress, [])
            case .closeStream: (ClientProtocol.Kind.closeStream, [])
            case .verify: (ClientProtocol.Kind.verify, [])
            case .switchLibrary(let library):
                (ClientProtocol.Kind.switchLibrary, library.map { [UInt8(1)] + Array($0.utf8) } ?? [0])
            case .digest(let request): (ClientProtocol.Kind.digest, request.encode())
            case .unsupported(let kind): (kind, [])
            }
        appendFrame(request.trace == nil ? kind : kind | ClientProtocol.traced, bytes: bytes, to: &buffer) { writer in
            writer.write(id)
            if let trace = request.trace { writer.write(trace) }
            switch request.kind {
            case .query(_, let consistency), .openStream(_, let consistency), .logTime(let consistency):
                writer.write(consistency.rawValue)
                if consistency.rawValue == ReadConsistency.bounded { writer.write(consistency.atMost) }
            case .nextStreamPart(let stream), .closeStream(let stream): writer.write(stream)
            case .streamProgress(let stream): writer.write(stream ?? 0)
            case .transfer(let target): writer.write(target?.rawValue ?? 0)
            case .snapshot(let compacts): writer.write(UInt8(compacts ? 1 : 0))
            case .backup(let consistency): writer.write(consistency.rawValue)
            case .metrics(let format): writer.write(format.rawValue)
            case .proposeInSession(_, let call): writer.write(SessionCodec.encode(call))
            case .recording(let first): writer.write(first)
            case .translate(_, let translation): writer.write(translation.rawValue)
            case .propose, .status, .members, .bootstrap, .change, .backupChunk, .openSession, .closeSession,
                .traceLevel, .verify, .digest, .cluster, .switchLibrary, .unsupported:
                break
            }
        }
    }

    package static func append(_ response: ClientResponse, id: UInt64, to buffer: inout ByteBuffer) {
        switch response.kind {
        case .bytes(let bytes): appendAnswer(ClientProtocol.Kind.bytes, id: id, bytes: bytes, to: &buffer)
        case .output(let bytes, let index):
            appendAnswer(ClientProtocol.Kind.output, id: id, bytes: bytes, to: &buffer) { $0.write(index.rawValue) }
        case .error(let error): appendAnswer(ClientProtocol.Kind.error, id: id, bytes: encode(error), to: &buffer)
        case .status(let status):
            appendAnswer(ClientProtocol.Kind.nodeStatus, id: id, bytes: status.encode(), to: &buffer)
        case .members(let members):
            appendAnswer(ClientProtocol.Kind.membership, id: id, bytes: encode(members), to: &buffer)
        case .leads(let leader):
            appendAnswer(ClientProtocol.Kind.leads, id: id, bytes: [], to: &buffer) { $0.write(leader.rawValue) }
        case .snapshotTaken(let snapshot, let purged):
            var writer = ByteWriter(capacity: 40)
            writer.write(snapshot)
            writer.write(purged.rawValue)
            appendAnswer(ClientProtocol.Kind.snapshotTaken, id: id, bytes: writer.bytes, to: &buffer)
        case .backup(let offer):
            appendAnswer(ClientProtocol.Kind.backupOffer, id: id, bytes: offer.encode(), to: &buffer)
        case .traceLevels(let levels):
            appendAnswer(ClientProtocol.Kind.traceLevels, id: id, bytes: levels.encode(), to: &buffer)
        case .recording(let part):
            appendAnswer(ClientProtocol.Kind.recordingPart, id: id, bytes: part.bytes, to: &buffer) {
                $0.write(part.next ?? 0)
            }
        case .time(let nanoseconds):
            appendAnswer(ClientProtocol.Kind.time, id: id, bytes: [], to: &buffer) { $0.write(nanoseconds) }
        case .streamPart(let part):
            appendAnswer(ClientProtocol.Kind.streamPart, id: id, bytes: part.encode(), to: &buffer)
        case .session(let session):
            appendAnswer(ClientProtocol.Kind.sessionOpened, id: id, bytes: SessionCodec.encode(session), to: &buffer)
        case .verifying(let index, let members):
            appendAnswer(ClientProtocol.Kind.verifying, id: id, bytes: encode(members), to: &buffer) {
                $0.write(index.rawValue)
            }
        case .digest(let digest):
            appendAnswer(ClientProtocol.Kind.stateDigest, id: id, bytes: digest.encode(), to: &buffer)
        case .formed(let cluster):
            appendAnswer(ClientProtocol.Kind.formed, id: id, bytes: [], to: &buffer) { writer in
                writer.write(cluster.high)
                writer.write(cluster.low)
            }
        }
    }

    // MARK: Fields

    private static func encode(_ founders: [ClientRequest.Founder]) -> [UInt8] {
        var writer = ByteWriter(capacity: 64 * founders.count)
        let founders = founders.prefix(ClientProtocol.maximumMembers)
        writer.write(UInt16(founders.count))
        for founder in founders {
            writer.write(founder.id.rawValue)
            writer.writeAddresses(founder.addresses)
        }
        return writer.bytes
    }

    private static func encode(_ snapshot: SnapshotID, offset: UInt64, count: UInt32) -> [UInt8] {
        var writer = ByteWriter(capacity: 40)
        writer.write(snapshot)
        writer.write(offset)
        writer.write(count)
        return writer.bytes
    }

    private static func encode(_ level: TraceLevel?, _ module: String) -> [UInt8] {
        var writer = ByteWriter(capacity: 16)
        writer.write(level?.rawValue ?? 255)
        writer.writeString(module)
        return writer.bytes
    }

    private static func encode(_ members: Membership) -> [UInt8] {
        // The codec rejects an empty configuration. In this frame it is encoded as no bytes.
        guard !members.isEmpty else { return [] }
        return MembershipCodec.encode(
            ConfigurationPayload(cluster: ClusterID(high: 0, low: 0), membership: members))
    }

    private static func encode(_ error: RaftError) -> [UInt8] {
        let outcome: UInt8 =
            switch error.outcome {
            case .rejected: 0
            case .unknown: 1
            case .committed: 2
            }
        var writer = ByteWriter(capacity: 128)
        writer.write(error.code.rawValue)
        writer.write(outcome)
        writer.writeString(String(error.message.prefix(1000)))
        writer.write(error.leader)
        if let value = error.refusalValue { writer.write(value) }
        return writer.bytes
    }

    // MARK: Frames

    private static func appendAnswer(
        _ kind: UInt8, id: UInt64, bytes: [UInt8], to buffer: inout ByteBuffer,
        fields: (inout RawByteWriter) -> Void = { _ in }
    ) {
        appendFrame(kind, bytes: bytes, to: &buffer) { writer in
            writer.write(id)
            fields(&writer)
        }
    }

    /// Appends a frame. Writes it in one step, because each call on a buffer checks its memory again.
    /// - Parameter fields: Writes the fields before `bytes`.
    private static func appendFrame(
        _ kind: UInt8, bytes: [UInt8], to buffer: inout ByteBuffer, fields: (inout RawByteWriter) -> Void = { _ in }
    ) {
        let head = ClientProtocol.headSize
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: head + maximumFieldsSize + bytes.count) { frame in
            var writer = RawByteWriter(UnsafeMutableRawBufferPointer(rebasing: frame[head...]))
            writer.write(kind)
            fields(&writer)
            writer.write(bytes)
            let size = head + writer.count
            let checksum = raft_crc32c(0, UnsafeRawBufferPointer(rebasing: frame[head..<size]).baseAddress, size - head)
            // The size was checked against the limits before, which are far below 4 GiB.
            frame.storeBytes(of: UInt32(truncatingIfNeeded: size - 4).littleEndian, as: UInt32.self)
            frame.storeBytes(of: checksum.littleEndian, toByteOffset: 4, as: UInt32.self)
            return size
        }
    }

    /// The room for a frame's kind, its number, a trace context (25 bytes), and the fields that a closure writes, at
    /// most 32 bytes.
    private static let maximumFieldsSize = 72
}
