package import NIOCore
package import RaftCore
import RaftPlatform
import Synchronization

/// Looks up host names on a thread of its own, one at a time: the C library may take many seconds. A bounded number of
/// names can wait.
///
/// NIO's own look-up gives a late answer to an event loop that may have ended by then.
package final class HostResolver: Sendable {
    /// Returns at least one address of a host, with this port. May block.
    package typealias LookUp = @Sendable (_ host: String, _ port: UInt16) throws(TransportError) -> [SocketAddress]

    private static let maximumWaiting = 64

    private struct State {
        /// Started for the first name. IP addresses and paths need no thread.
        var worker: WorkerThread?
        var waiting = 0
    }

    private let state = Mutex(State())
    private let lookUp: LookUp

    package init(_ lookUp: @escaping LookUp = HostResolver.systemLookUp) { self.lookUp = lookUp }

    /// Calls `done` with at least one address, or with the error: on the resolver's thread, or at once if too many
    /// names wait.
    package func resolve(
        _ host: String, port: UInt16, done: @escaping @Sendable (Result<[SocketAddress], TransportError>) -> Void
    ) {
        let worker = state.withLock { state -> WorkerThread? in
            guard state.waiting < Self.maximumWaiting else { return nil }
            state.waiting += 1
            let running = state.worker ?? WorkerThread(name: "raft-resolve")
            state.worker = running
            return running
        }
        guard let worker else {
            return done(.failure(TransportError("too many host names are being looked up")))
        }
        worker.schedule { [self] in
            let result = Result { () throws(TransportError) in try lookUp(host, port) }
            state.withLock { $0.waiting -= 1 }
            done(result)
        }
    }

    package static func systemLookUp(_ host: String, port: UInt16) throws(TransportError) -> [SocketAddress] {
        var hints = addrinfo()
        hints.ai_socktype = Platform.streamSocket
        var list: UnsafeMutablePointer<addrinfo>?
        let code = getaddrinfo(host, nil, &hints, &list)
        guard code == 0 else {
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
