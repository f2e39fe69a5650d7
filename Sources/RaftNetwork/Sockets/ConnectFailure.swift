package import NIOCore
import NIOPosix
import RaftPlatform

/// The reason why no address of a host name has accepted a connection.
package struct ConnectFailure: Error, CustomStringConvertible {
    /// The number of addresses that the description names.
    private static let maximumNamed = 3

    private var attempts: [(host: String, error: any Error)] = []

    package init() {}

    /// Records a failed attempt.
    package mutating func add(_ error: any Error, at address: SocketAddress) {
        attempts.append((address.ipAddress ?? "\(address)", error))
    }

    /// The addresses with their errors, in one line. Unroutable ones are left out, unless there are no others.
    ///
    /// The order of the attempts does not matter, so that a log can recognize a repeated failure.
    package var description: String {
        let routable = attempts.filter { !Self.isUnroutable($0.error) }
        let reasons = (routable.isEmpty ? attempts : routable).map { "\(Self.reason($0.error)) at \($0.host)" }.sorted()
        let rest = reasons.count > Self.maximumNamed ? ["and \(reasons.count - Self.maximumNamed) more"] : []
        return (reasons.prefix(Self.maximumNamed) + rest).joined(separator: ", ")
    }

    /// Returns whether this host could not even send to the address, as where IPv6 is disabled or has no route.
    ///
    /// Such an error says nothing about the node, so it must not hide that of another address.
    package static func isUnroutable(_ error: any Error) -> Bool {
        guard let error = error as? IOError else { return false }
        return [EAFNOSUPPORT, EPROTONOSUPPORT, EADDRNOTAVAIL, ENETUNREACH].contains(error.errnoCode)
    }

    /// Returns a description of a NIO error in one line.
    package static func reason(_ error: any Error) -> String {
        switch error {
        case let error as IOError: "\(SystemError(code: error.errnoCode))"
        case ChannelError.connectTimeout: "it did not answer in time"
        case let error as NIOConnectionError where !error.connectionErrors.isEmpty:
            error.connectionErrors.reduce(into: ConnectFailure()) { $0.add($1.error, at: $1.target) }.description
        default: "\(error)"
        }
    }
}
