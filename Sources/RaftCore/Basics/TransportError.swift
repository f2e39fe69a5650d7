/// The reason why a transport could not listen, connect or parse an address.
public struct TransportError: Error, Hashable, Sendable, CustomStringConvertible {
    /// One line that says what is wrong, where, and what to do.
    public var message: String
    public var description: String { message }
    /// Whether a process has accepted the connection, and then not answered in time.
    package var isUnresponsive = false
    /// Whether a file of a certificate is missing, unreadable or empty, so that a retry may succeed.
    package var isFileUnavailable = false

    public init(_ message: String) { self.message = message }
}
