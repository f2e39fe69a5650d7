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
            case .call(let call): (ClientProtocol.Kind.call, encode(call))
            case .backupChunk: (ClientProtocol.Kind.backupChunk, [])
            case .entries: (ClientProtocol.Kind.entries, [])
            case .gateway(let request): (ClientProtocol.Kind.gateway, request.encode())
            case .cancel: (ClientProtocol.Kind.cancel, [])
            case .openSession: (ClientProtocol.Kind.openSession, [])
            case .proposeInSession(let command, _): (ClientProtocol.Kind.proposeInSession, command)
            case .proposeWithKey(let command, let key):
                (ClientProtocol.Kind.proposeWithKey, [UInt8(key.bytes.count)] + key.bytes + command)
            case .closeSession(let session): (ClientProtocol.Kind.closeSession, SessionCodec.encode(session))
            case .translate(let bytes, _): (ClientProtocol.Kind.translate, bytes)
            case .logTime: (ClientProtocol.Kind.logTime, [])
            case .openStream(let query, _): (ClientProtocol.Kind.openStream, query)
            case .nextStreamPart: (ClientProtocol.Kind.nextStreamPart, [])
            case .streamProgress: (ClientProtocol.Kind.streamProgress, [])
            case .closeStream: (ClientProtocol.Kind.closeStream, [])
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
            case .backupChunk(let backup, let offset, let count):
                writer.write(backup.node.rawValue)
                writer.write(backup.number)
                writer.write(offset)
                writer.write(count)
            case .entries(let index): writer.write(index.rawValue)
            case .cancel(let target): writer.write(target)
            case .proposeInSession(_, let call): writer.write(SessionCodec.encode(call))
            case .translate(_, let translation): writer.write(translation.rawValue)
            case .propose, .proposeWithKey, .call, .gateway, .openSession, .closeSession, .unsupported: break
            }
        }
    }

    package static func append(_ response: ClientResponse, id: UInt64, to buffer: inout ByteBuffer) {
        switch response.kind {
        case .bytes(let bytes): appendAnswer(ClientProtocol.Kind.bytes, id: id, bytes: bytes, to: &buffer)
        case .output(let bytes, let index):
            appendAnswer(ClientProtocol.Kind.output, id: id, bytes: bytes, to: &buffer) { $0.write(index.rawValue) }
        case .error(let error): appendAnswer(ClientProtocol.Kind.error, id: id, bytes: encode(error), to: &buffer)
        case .reply(let body): appendAnswer(ClientProtocol.Kind.reply, id: id, bytes: body, to: &buffer)
        case .time(let nanoseconds):
            appendAnswer(ClientProtocol.Kind.time, id: id, bytes: [], to: &buffer) { $0.write(nanoseconds) }
        case .streamPart(let part):
            appendAnswer(ClientProtocol.Kind.streamPart, id: id, bytes: part.encode(), to: &buffer)
        case .session(let session):
            appendAnswer(ClientProtocol.Kind.sessionOpened, id: id, bytes: SessionCodec.encode(session), to: &buffer)
        }
    }

    // MARK: Fields

    private static func encode(_ call: EncodedCall) -> [UInt8] {
        var writer = ByteWriter(capacity: 32 + call.body.count)
        writer.writeString(call.name)
        writer.write(call.body)
        return writer.bytes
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
        writer.write(UInt8(error.leader == nil ? 0 : 1))
        if let leader = error.leader {
            writer.write(leader.id.rawValue)
            let addresses = leader.clientAddresses.prefix(Int(UInt8.max))
            writer.write(UInt8(addresses.count))
            for address in addresses { writer.writeString(address) }
        }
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

    /// The space for a frame's kind, its number, a trace context (25 bytes), and the fields that a closure writes, at
    /// most 32 bytes.
    private static let maximumFieldsSize = 72
}
