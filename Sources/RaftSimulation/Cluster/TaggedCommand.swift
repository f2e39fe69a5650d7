/// A wrapper around an encoded command of any state machine, which makes it unique and as large as needed.
///
/// A task learns no log index from `propose`, so the simulator finds its command in the log by the tag. The user's
/// state machine sees only the command. The format is a marker (8 bytes), the tag (4), the size of the padding (4), the
/// padding, and the command.
enum TaggedCommand {
    private static let marker = Array("\u{7F}tagged\u{7F}".utf8)
    private static let headerSize = 16

    static func encode(_ command: [UInt8], tag: Int, padding: Int) -> [UInt8] {
        let numbers = [UInt32(tag), UInt32(padding)].withUnsafeBytes { [UInt8]($0) }
        return marker + numbers + [UInt8](repeating: 0, count: padding) + command
    }

    /// Returns the tag of a payload; nil if it is a plain command.
    static func tag(of payload: UnsafeRawBufferPointer) -> Int? {
        guard payload.count >= headerSize, payload.starts(with: marker) else { return nil }
        return Int(payload.loadUnaligned(fromByteOffset: 8, as: UInt32.self))
    }

    /// Returns the command in a payload, whether or not that is tagged.
    static func command(in payload: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        guard tag(of: payload) != nil else { return payload }
        let padding = Int(payload.loadUnaligned(fromByteOffset: 12, as: UInt32.self))
        return UnsafeRawBufferPointer(rebasing: payload.dropFirst(headerSize + padding))
    }
}
