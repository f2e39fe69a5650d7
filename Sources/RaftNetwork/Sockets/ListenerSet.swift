package import NIOCore
package import RaftCore
import RaftTracing
import Synchronization

/// The listening sockets of one server, which are opened and closed together.
package final class ListenerSet: Sendable {
    private let served: String
    private let eventLoop: any EventLoop
    private let sockets = Mutex<[ListeningSocket]>([])

    /// - Parameter served: A plural noun for the log, such as “clients”.
    package init(for served: String, on eventLoop: any EventLoop) {
        self.served = served
        self.eventLoop = eventLoop
    }

    /// Listens on all addresses. Both closures are called on the event loop, with the address of the listener.
    /// - Parameters:
    ///   - inherited: Sockets that another process (systemd) has bound, by address.
    ///   - refused: Takes the reason, in one line, when a process may not connect or not go on.
    ///   - accepted: Prepares an accepted channel. If it throws, the channel is closed.
    /// - Returns: The addresses. A port 0 is replaced by the port that the kernel chose.
    /// - Throws: `TransportError` with one line that says what to do. The set then does not listen on any address.
    package func listen(
        on addresses: [RaftAddress], inherited: [RaftAddress: CInt] = [:], options: SocketListener.Options,
        refused: @escaping @Sendable (String, RaftAddress) -> Void,
        accepted: @escaping @Sendable (any Channel, RaftAddress) throws -> Void
    ) async throws -> [RaftAddress] {
        var options = options
        do {
            for address in addresses {
                options.inheritedDescriptor = inherited[address]
                let socket = try await SocketListener.listen(
                    on: address, eventLoop: eventLoop, options: options, refused: { refused($0, address) },
                    initializer: { channel in
                        channel.eventLoop.makeCompletedFuture { try accepted(channel, address) }
                    })
                sockets.withLock { $0.append(socket) }
                options.tracer.info(
                    .listenerStarted, "\(served) are served at \(socket.address)",
                    fields: [.address("\(socket.address)")])
            }
        } catch {
            await close()
            throw error
        }
        return sockets.withLock { $0.map(\.address) }
    }

    /// Begins to accept connections, if the sockets were opened with the option `isPaused`.
    package func resume() {
        // This fails only for a socket that is closed.
        for socket in sockets.withLock({ $0 }) { _ = socket.channel.setOption(.autoRead, value: true) }
    }

    /// Stops listening. Accepted connections stay open. Idempotent.
    package func close() async {
        let open = sockets.withLock { sockets in
            defer { sockets = [] }
            return sockets
        }
        for socket in open { await socket.close() }
    }
}
