import RaftMembership

/// A replicated command that the node executes itself, instead of passing it to the state machine.
///
/// It is the payload of an entry of the kind `session` (4), little-endian: the command (1 byte), then
///
/// 1 open: the session's number (8), timeout (8), sessions (4), results (4), bytes of results (4) ·
/// 2 close: the session's index (8) and number (8) · 3 digest: nothing · 4 library: a `LibraryChange` ·
/// 5 scrub: nothing · 6 reject: the reason (1: refused, 2: overloaded, 3: disk full), then a message in UTF-8 ·
/// 7 retest: nothing.
///
/// The entry carries the leader's time.
package enum ControlCommand: Hashable, Sendable {
    case open(nonce: UInt64, SessionLimits)
    case close(SessionID)
    /// Has every member compute a digest of its state (rule C16).
    case digest
    /// Does the same in the background, for a leader that scrubs the states (rule C19).
    case scrub
    /// Does the same after a mismatch, and has every member test whether its digest is reproducible (rule C16).
    case retest
    /// Changes the library with which entries are applied (rule C17).
    case library(LibraryChange)
    /// Fails the forwarded call in the entry's extensions, whose heavy command the leader does not append (rule C21).
    case reject(RaftError.Code, message: String)

    /// The codes that a rejection can have. Any other is encoded as `overloaded`, so that the caller retries.
    static let rejectionCodes: [RaftError.Code] = [.refused, .overloaded, .diskFull]

    /// Returns the position in ``rejectionCodes`` by which a code is encoded.
    static func position(ofRejection code: RaftError.Code) -> Int { rejectionCodes.firstIndex(of: code) ?? 1 }

    /// The comparison that the command begins; nil if it begins none.
    var comparison: ComparisonKind? {
        switch self {
        case .digest: .verify
        case .scrub: .scrub
        case .retest: .retest
        case .open, .close, .library, .reject: nil
        }
    }

    package func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 32)
        switch self {
        case .open(let nonce, let limits):
            writer.write(UInt8(1))
            writer.write(nonce)
            limits.encode(to: &writer)
        case .close(let session):
            writer.write(UInt8(2))
            writer.write(session.index.rawValue)
            writer.write(session.nonce)
        case .digest: writer.write(UInt8(3))
        case .scrub: writer.write(UInt8(5))
        case .retest: writer.write(UInt8(7))
        case .library(let change):
            writer.write(UInt8(4))
            change.encode(to: &writer)
        case .reject(let code, let message):
            writer.write(UInt8(6))
            writer.write(UInt8(1 + Self.position(ofRejection: code)))
            return writer.bytes + message.utf8.prefix(1000)
        }
        return writer.bytes
    }

    /// Decodes a command.
    /// - Throws: `StorageError` code `tooNew` for a command that this release does not know (rule L13).
    package init(_ bytes: UnsafeRawBufferPointer) throws(StorageError) {
        var reader = ByteReader(bytes)
        do {
            switch try reader.read(UInt8.self) {
            case 1: self = .open(nonce: try reader.read(), try SessionLimits(from: &reader))
            case 2: self = .close(SessionID(index: LogIndex(try reader.readBounded()), nonce: try reader.read()))
            case 3: self = .digest
            case 4: self = .library(try LibraryChange(from: &reader))
            case 5: self = .scrub
            case 6:
                let position = Int(try reader.read(UInt8.self)) - 1
                guard Self.rejectionCodes.indices.contains(position) else { throw WireError.outOfBounds(1) }
                let message = String(decoding: try reader.readRaw(reader.remaining), as: UTF8.self)
                self = .reject(Self.rejectionCodes[position], message: message)
            case 7: self = .retest
            default: throw WireError.outOfBounds(0)
            }
            try reader.finish()
        } catch {
            throw .unknownControlCommand
        }
    }
}

/// The purpose of an entry at which the members compute digests.
enum ComparisonKind: Hashable, Sendable {
    /// An operator has asked for it (rule C16).
    case verify
    /// The leader has begun it by itself, and it is throttled (rule C19).
    case scrub
    /// It follows a mismatch, and a `Codable` state also tests whether its digest is reproducible (rule C16).
    case retest
}

extension SessionLimits {
    /// Writes timeout (8), sessions (4), results (4), bytes of results (4).
    func encode(to writer: inout ByteWriter) {
        writer.write(timeout)
        writer.write(UInt32(clamping: sessions))
        writer.write(UInt32(clamping: results))
        writer.write(UInt32(clamping: resultBytes))
    }

    init(from reader: inout ByteReader) throws(WireError) {
        timeout = try reader.readBounded()
        sessions = Int(try reader.read(UInt32.self))
        results = Int(try reader.read(UInt32.self))
        resultBytes = Int(try reader.read(UInt32.self))
        guard isPossible else { throw .outOfBounds(reader.offset - 20) }
    }
}
