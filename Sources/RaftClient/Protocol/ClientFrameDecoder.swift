import CRaftChecksum
package import NIOCore
import RaftCore
import RaftMembership
package import RaftNetwork
import RaftTracing

/// A message from a client.
package enum ClientMessage: Hashable, Sendable {
    case hello(ClientHello)
    case request(UInt64, ClientRequest)
}

/// A message from a node.
package enum ServerMessage: Hashable, Sendable {
    case hello(ServerHello)
    case goodbye(Goodbye)
    case response(UInt64, ClientResponse)
}

/// Splits a stream of bytes into frames, and checks and decodes them. Buffers at most one incomplete frame.
package struct ClientFrameDecoder {
    /// The largest permitted length field. A larger frame is rejected before any of its bytes is stored.
    package var maximumLength = ClientProtocol.maximumHandshakeLength
    private var buffer = ByteBuffer()

    package init() {}

    /// Adds received bytes.
    package mutating func append(_ bytes: consuming ByteBuffer) {
        guard buffer.readableBytes > 0 else {
            buffer = bytes
            return
        }
        buffer.discardReadBytes()
        if let length = buffer.getInteger(at: buffer.readerIndex, endianness: .little, as: UInt32.self),
            Int(length) <= maximumLength
        {
            // Grows in a few steps for a large frame, and never far beyond the received bytes (rule N5).
            let size = min(Int(length) + 4, 4 * (buffer.readableBytes + bytes.readableBytes))
            buffer.reserveCapacity(minimumWritableBytes: max(0, size - buffer.readableBytes))
        }
        buffer.writeBuffer(&bytes)
    }

    /// The number of received bytes that are not yet decoded.
    package var heldBytes: Int { buffer.readableBytes }

    /// Lets go of a large buffer that has few bytes left, so that an idle connection does not keep its largest frame.
    package mutating func freeDecodedBytes() {
        guard buffer.storageCapacity > 16 * buffer.readableBytes + 4096 else { return }
        buffer = buffer.readableBytes == 0 ? ByteBuffer() : buffer.withUnsafeReadableBytes { ByteBuffer(bytes: $0) }
    }

    /// The protocol of the received bytes, after they were rejected as a frame; nil if it is unknown.
    package var foreignProtocol: ForeignProtocol? { ForeignProtocol(beginning: buffer) }

    /// Returns the next message from a client, or nil if there is no complete frame.
    /// - Throws: `Goodbye` if the stream cannot be decoded any further.
    package mutating func nextFromClient() throws(Goodbye) -> ClientMessage? {
        try next(Self.clientMessage)
    }

    /// Returns the next message from a node, or nil if there is no complete frame.
    /// - Throws: `Goodbye` if the stream cannot be decoded any further.
    package mutating func nextFromServer() throws(Goodbye) -> ServerMessage? {
        try next(Self.serverMessage)
    }

    private mutating func next<Message>(
        _ decode: (UInt8, inout ByteReader) throws -> Message
    ) throws(Goodbye) -> Message? {
        guard let length = buffer.getInteger(at: buffer.readerIndex, endianness: .little, as: UInt32.self) else {
            return nil
        }
        guard length <= maximumLength else {
            throw Goodbye(.tooLong, "a frame has \(length) bytes, but at most \(maximumLength) are allowed")
        }
        guard length >= ClientProtocol.minimumLength else {
            throw Goodbye(.format, "a frame has \(length) bytes, which is less than its header")
        }
        let total = Int(length) + 4
        guard buffer.readableBytes >= total else { return nil }
        defer { buffer.moveReaderIndex(forwardBy: total) }
        do {
            return try buffer.withUnsafeReadableBytes { bytes in
                let expected = UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 4, as: UInt32.self))
                let body = UnsafeRawBufferPointer(rebasing: bytes[ClientProtocol.headSize..<total])
                guard raft_crc32c(0, body.baseAddress, body.count) == expected else {
                    throw Goodbye(.format, "the checksum of a frame does not match its bytes")
                }
                var reader = ByteReader(body)
                return try decode(try reader.read(), &reader)
            }
        } catch let goodbye as Goodbye {
            throw goodbye
        } catch {
            throw Goodbye(.format, "a frame \(error)")
        }
    }

    private static func clientMessage(_ kind: UInt8, _ reader: inout ByteReader) throws -> ClientMessage {
        if kind == ClientProtocol.Kind.clientHello { return .hello(try ClientHello.decode(&reader)) }
        let isTraced = kind & ClientProtocol.traced != 0
        let kind = kind & ~ClientProtocol.traced
        guard ClientProtocol.Kind.requests.contains(kind) else { throw WireError.unknownKind(kind) }
        let id: UInt64 = try reader.read()
        let trace = isTraced ? try reader.readTrace() : nil
        let request: ClientRequest.Kind
        switch kind {
        case ClientProtocol.Kind.propose:
            request = .propose([UInt8](try reader.readRaw(reader.remaining)))
        case ClientProtocol.Kind.query:
            let consistency = try consistency(&reader)
            request = .query([UInt8](try reader.readRaw(reader.remaining)), consistency)
        case ClientProtocol.Kind.logTime: request = .logTime(try consistency(&reader))
        case ClientProtocol.Kind.openStream:
            let consistency = try consistency(&reader)
            request = .openStream([UInt8](try reader.readRaw(reader.remaining)), consistency)
        case ClientProtocol.Kind.nextStreamPart: request = .nextStreamPart(try reader.read())
        case ClientProtocol.Kind.streamProgress:
            let stream: UInt64 = try reader.read()
            request = .streamProgress(stream == 0 ? nil : stream)
        case ClientProtocol.Kind.closeStream: request = .closeStream(try reader.read())
        case ClientProtocol.Kind.call:
            let name = try reader.readString()
            request = .call(EncodedCall(name: name, body: [UInt8](try reader.readRaw(reader.remaining))))
        case ClientProtocol.Kind.backupChunk:
            let backup = BackupID(node: NodeID(try reader.read()), number: try reader.read())
            request = .backupChunk(backup, offset: try reader.read(), count: try reader.read())
        case ClientProtocol.Kind.entries: request = .entries(from: LogIndex(try reader.readBounded()))
        case ClientProtocol.Kind.gateway: request = .gateway(try GatewayRequest(from: &reader))
        case ClientProtocol.Kind.cancel: request = .cancel(try reader.read())
        case ClientProtocol.Kind.openSession: request = .openSession
        case ClientProtocol.Kind.proposeInSession:
            let call = try SessionCodec.call(&reader)
            request = .proposeInSession([UInt8](try reader.readRaw(reader.remaining)), call)
        case ClientProtocol.Kind.proposeWithKey:
            let key = try IdempotencyKey(from: &reader)
            request = .proposeWithKey([UInt8](try reader.readRaw(reader.remaining)), key)
        case ClientProtocol.Kind.closeSession: request = .closeSession(try SessionCodec.session(&reader))
        case ClientProtocol.Kind.translate:
            guard let translation = ClientRequest.Translation(rawValue: try reader.read()) else {
                throw WireError.outOfBounds(reader.offset - 1)
            }
            request = .translate([UInt8](try reader.readRaw(reader.remaining)), translation)
        default:
            // The kind belongs to a later release, so the rest of the frame is skipped.
            return .request(id, ClientRequest(.unsupported(kind), trace: trace))
        }
        try reader.finish()
        return .request(id, ClientRequest(request, trace: trace))
    }

    private static func consistency(_ reader: inout ByteReader) throws(WireError) -> ReadConsistency {
        let kind: UInt8 = try reader.read()
        return ReadConsistency(rawValue: kind, atMost: kind == ReadConsistency.bounded ? try reader.read() : 0)
    }

    private static func serverMessage(_ kind: UInt8, _ reader: inout ByteReader) throws -> ServerMessage {
        switch kind {
        case ClientProtocol.Kind.serverHello: return .hello(try ServerHello.decode(&reader))
        case ClientProtocol.Kind.goodbye: return .goodbye(try Goodbye.decode(&reader))
        default: break
        }
        let id: UInt64 = try reader.read()
        let response: ClientResponse.Kind
        switch kind {
        case ClientProtocol.Kind.bytes:
            response = .bytes([UInt8](try reader.readRaw(reader.remaining)))
        case ClientProtocol.Kind.output:
            let index = LogIndex(try reader.readBounded())
            response = .output([UInt8](try reader.readRaw(reader.remaining)), index)
        case ClientProtocol.Kind.error:
            response = .error(try error(&reader))
        case ClientProtocol.Kind.reply: response = .reply([UInt8](try reader.readRaw(reader.remaining)))
        case ClientProtocol.Kind.sessionOpened:
            response = .session(try SessionCodec.opened(&reader))
        case ClientProtocol.Kind.time: response = .time(try reader.read())
        case ClientProtocol.Kind.streamPart: response = .streamPart(try RemoteStreamPart.decode(&reader))
        default:
            throw WireError.unknownKind(kind)
        }
        try reader.finish()
        return .response(id, ClientResponse(response))
    }

    private static func leader(_ reader: inout ByteReader) throws(WireError) -> LeaderHint? {
        guard try reader.readBool() else { return nil }
        var leader = LeaderHint(id: NodeID(try reader.read()))
        for _ in 0..<(try reader.read(UInt8.self)) { leader.clientAddresses.append(try reader.readString()) }
        return leader
    }

    private static func error(_ reader: inout ByteReader) throws(WireError) -> RaftError {
        let code = RaftError.Code(rawValue: try reader.read())
        let outcome: RaftError.Outcome
        switch try reader.read(UInt8.self) {
        case 0: outcome = .rejected
        case 1: outcome = .unknown
        case 2: outcome = .committed
        default: throw .outOfBounds(reader.offset - 1)
        }
        var error = RaftError(code, try reader.readString(), outcome: outcome, leader: try leader(&reader))
        if code == .refused, reader.remaining > 0 {
            guard reader.remaining <= CommandRefused.maximumValueBytes else { throw .tooLong(reader.offset) }
            error.refusalValue = [UInt8](try reader.readRaw(reader.remaining))
        }
        return error
    }
}
