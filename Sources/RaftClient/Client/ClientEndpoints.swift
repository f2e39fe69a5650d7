import NIOCore
import RaftCore
import RaftNetwork
import Synchronization

/// The addresses at which a client asks while it knows no leader, and the one that it asks first. Use it only on its
/// event loop.
///
/// A host name with several addresses may stand for several nodes, so each of its addresses is an endpoint. Until the
/// name was looked up, and if it has one address, the name itself is the endpoint.
final class ClientEndpoints {
    /// A lock that keeps a late look-up away from an event loop that may have shut down.
    private final class Gate: Sendable {
        let isOpen = Mutex(true)
    }

    private static let maximumAddressesOfName = 64

    /// The endpoints that the user has named.
    let given: [RaftAddress]
    /// The endpoints, with their addresses in the place of host names.
    private(set) var all: [RaftAddress]
    /// The addresses of the host names that have several.
    private var found: [RaftAddress: [RaftAddress]] = [:]
    private var cursor = 0
    private let eventLoop: any EventLoop
    private let resolver: HostResolver
    private let gate = Gate()
    private var pendingLookUps = 0
    private var nextLookUp = NIODeadline.distantPast

    init(_ given: [RaftAddress], resolver: HostResolver, eventLoop: any EventLoop) {
        self.given = given
        all = given
        self.resolver = resolver
        self.eventLoop = eventLoop
    }

    /// The endpoint to ask first.
    var current: RaftAddress { all[cursor] }

    /// All endpoints, from the current one on.
    var inOrder: [RaftAddress] { Array(all[cursor...]) + all[..<cursor] }

    func contains(_ address: RaftAddress) -> Bool { all.contains(address) || given.contains(address) }

    /// Moves on to the next endpoint. Of many calls that fail at one endpoint, only the first does so.
    func skipEndpoint(_ address: RaftAddress) {
        if current == address { cursor = (cursor + 1) % all.count }
    }

    /// Looks up the host names in the background, at most once in a second.
    func lookUpNames() {
        let now = eventLoop.now
        guard pendingLookUps == 0, now >= nextLookUp else { return }
        nextLookUp = now + .seconds(1)
        for name in given {
            guard case .tcp(let host, let port) = name.kind,
                (try? SocketAddress(ipAddress: host, port: Int(port))) == nil
            else { continue }
            pendingLookUps += 1
            let bound = NIOLoopBound(self, eventLoop: eventLoop)
            resolver.resolve(host, port: port) { [gate, eventLoop] result in
                let hosts = (try? result.get())?.compactMap(\.ipAddress)
                gate.isOpen.withLock { isOpen in
                    if isOpen { eventLoop.execute { bound.value.lookedUp(name, hosts) } }
                }
            }
        }
    }

    /// Drops the results of pending look-ups.
    func close() { gate.isOpen.withLock { $0 = false } }

    /// - Parameter hosts: Nil if the look-up has failed. The former addresses then stay.
    private func lookedUp(_ name: RaftAddress, _ hosts: [String]?) {
        pendingLookUps -= 1
        guard let hosts else { return }
        let addresses = hosts.prefix(Self.maximumAddressesOfName).map { name.with(host: $0) }
        // Name servers rotate their answers. With a new order each time, the same node could be next again and again.
        guard Set(addresses) != Set(found[name] ?? []) else { return }
        found[name] = addresses.count > 1 ? addresses : nil
        let former = current
        all = []
        for address in given.flatMap({ found[$0] ?? [$0] }) where !all.contains(address) { all.append(address) }
        cursor = all.firstIndex(of: found[former]?.first ?? former) ?? 0
    }
}
