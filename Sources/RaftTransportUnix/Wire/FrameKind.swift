/// The kind of a frame.
struct FrameKind: RawRepresentable, Hashable, Sendable {
    let rawValue: UInt8

    /// `Hello`: the first frame in either direction.
    static let hello = FrameKind(rawValue: 1)
    /// `HandshakeRejection`: sent in place of a hello. No frame follows.
    static let rejection = FrameKind(rawValue: 2)
    /// An envelope, as `MessageCodec` writes it.
    static let envelope = FrameKind(rawValue: 3)
    /// A piece of an envelope that is too large for one frame. More follow.
    static let piece = FrameKind(rawValue: 4)
    /// The last piece of such an envelope.
    static let lastPiece = FrameKind(rawValue: 5)
    /// Asks the node that has made the connection to make another one and to close this one. Has no body.
    static let reconnect = FrameKind(rawValue: 6)
    /// Asks for a receipt when everything before this frame has arrived. The body is a number (`SendWindow`).
    static let checkpoint = FrameKind(rawValue: 7)
    /// The answer to a checkpoint, with its number.
    static let receipt = FrameKind(rawValue: 8)
    /// `Hello`, as the first frame of a connection over which a member relays the requests of its clients.
    static let relay = FrameKind(rawValue: 16)
}
