/// The reason why a ``ByteReader`` rejected bytes.
public struct WireError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The problem and its offset, without a subject, such as "ends early at byte 6". The caller knows what it has
    /// read, and puts that in front: "the command ends early at byte 6".
    public let description: String

    /// Creates an error for a problem of your own format.
    public init(description: String) { self.description = description }

    @usableFromInline package static func truncated(_ offset: Int) -> WireError {
        WireError(description: "ends early at byte \(offset)")
    }
    @usableFromInline package static func trailing(_ offset: Int) -> WireError {
        WireError(description: "has more bytes after byte \(offset)")
    }
    @usableFromInline static func invalidByte(_ byte: UInt8, at offset: Int) -> WireError {
        WireError(description: "has the invalid value \(byte) at byte \(offset)")
    }
    package static func outOfBounds(_ offset: Int) -> WireError {
        WireError(description: "has an invalid number at byte \(offset)")
    }
    @usableFromInline package static func tooLong(_ offset: Int) -> WireError {
        WireError(description: "has a length over the limit at byte \(offset)")
    }
    @usableFromInline package static func notUTF8(_ offset: Int) -> WireError {
        WireError(description: "has text that is not UTF-8 before byte \(offset)")
    }
}
