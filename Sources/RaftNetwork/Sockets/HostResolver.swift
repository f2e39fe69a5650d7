package import NIOCore
package import RaftCore
import RaftPlatform
import Synchronization

/// Resolves host names concurrently, each on a thread of its own, because the C library may block for many seconds.
///
/// Callers that ask for a name while it is being resolved share that lookup, so a name whose DNS server does not answer
/// holds one thread and delays no other name. NIO's own resolver is not used, because it may answer on an event loop
/// that has been shut down.
package final class HostResolver: Sendable {
    /// Returns at least one address of a host, with this port. May block.
    package typealias LookUp = @Sendable (_ host: String, _ port: UInt16) throws(TransportError) -> [SocketAddress]
    package typealias Completion = @Sendable (Result<[SocketAddress], TransportError>) -> Void

    /// The limit for the lookups in progress, and for the callers that wait for one of them.
    private static let limit = 64

    private struct Name: Hashable {
        let host: String
        let port: UInt16
    }

    /// The callers of each lookup in progress.
    private let callers = Mutex<[Name: [Completion]]>([:])
    private let lookUp: LookUp

    package init(_ lookUp: @escaping LookUp = HostResolver.systemLookUp) { self.lookUp = lookUp }

    /// Calls `done` with at least one address, or with the error: on the lookup's thread, or at once if a limit is
    /// reached.
    package func resolve(_ host: String, port: UInt16, done: @escaping Completion) {
        let name = Name(host: host, port: port)
        let position = callers.withLock { callers -> Int? in
            guard (callers[name]?.count ?? callers.count) < Self.limit else { return nil }
            callers[name, default: []].append(done)
            return callers[name]?.count
        }
        guard let position else {
            return done(.failure(TransportError("too many lookups of host names are in progress")))
        }
        guard position == 1 else { return }
        do {
            try Threads.startNow(name: "raft-resolve") { [self] in
                complete(name, with: Result { () throws(TransportError) in try lookUp(host, port) })
            }
        } catch {
            complete(name, with: .failure(TransportError("the name \(host) was not looked up: \(error)")))
        }
    }

    private func complete(_ name: Name, with result: Result<[SocketAddress], TransportError>) {
        for done in callers.withLock({ $0.removeValue(forKey: name) }) ?? [] { done(result) }
    }

    package static func systemLookUp(_ host: String, port: UInt16) throws(TransportError) -> [SocketAddress] {
        var hints = addrinfo()
        hints.ai_socktype = Platform.streamSocket
        var list: UnsafeMutablePointer<addrinfo>?
        errno = 0
        let code = getaddrinfo(host, nil, &hints, &list)
        guard code == 0 else {
            // The C library may call a name unknown that it could not ask for.
            let error = SystemError.last()
            if error.isOutOfDescriptors { throw TransportError("the name \(host) was not looked up: \(error)") }
            throw TransportError("the name \(host) is unknown: \(String(cString: gai_strerror(code)))")
        }
        defer { freeaddrinfo(list) }
        var addresses: [SocketAddress] = []
        var next = list
        while let entry = next {
            next = entry.pointee.ai_next
            var text: [CChar] = Array(repeating: 0, count: Int(NI_MAXHOST))
            let length = socklen_t(text.count)
            guard
                getnameinfo(entry.pointee.ai_addr, entry.pointee.ai_addrlen, &text, length, nil, 0, NI_NUMERICHOST) == 0
            else { continue }
            let number = String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
            if let address = try? SocketAddress(ipAddress: number, port: Int(port)) { addresses.append(address) }
        }
        guard !addresses.isEmpty else { throw TransportError("the name \(host) has no address") }
        return addresses
    }
}
