import RaftPlatform

/// A measurement of the round trip between two threads over a stream socket.
struct SocketProbe: Sendable {
    /// Whether to use TCP over the loopback interface instead of a Unix domain socket.
    let isTCP: Bool
    /// The size of the request. The response has 64 bytes.
    let bytes: Int

    /// The way in which threads wait for data.
    enum Mode: Sendable {
        /// Wait in `read`.
        case blocking
        /// Wait in `poll` and then read, as an event loop does.
        case polling
    }

    private static let responseBytes = 64

    /// Returns the seconds for one round trip.
    func run(_ mode: Mode, seconds: Double) throws(BenchError) -> Double {
        let (client, server) = isTCP ? try Self.tcpPair() : try Self.unixPair()
        defer {
            close(client)
            close(server)
        }
        let requestBytes = bytes
        let clientEnd = End(socket: client, mode: mode)
        let serverEnd = End(socket: server, mode: mode)
        let seconds = ProbeThreads.pingPong(
            seconds: seconds,
            request: { clientEnd.send(requestBytes) && clientEnd.receive(Self.responseBytes) },
            respond: { while serverEnd.receive(requestBytes), serverEnd.send(Self.responseBytes) {} },
            finish: { shutdown(client, Int32(SHUT_RDWR)) })
        guard let seconds else { throw BenchError("the round trip over a socket could not be measured") }
        return seconds
    }

    /// One end of the connection, which one thread uses.
    private struct End: Sendable {
        let socket: Int32
        let mode: Mode

        func send(_ count: Int) -> Bool {
            withUnsafeTemporaryAllocation(byteCount: min(count, 1 << 16), alignment: 8) { buffer in
                buffer.initializeMemory(as: UInt8.self, repeating: 1)
                var left = count
                while left > 0 {
                    let written = write(socket, buffer.baseAddress, min(left, buffer.count))
                    guard written > 0 else { return false }
                    left -= written
                }
                return true
            }
        }

        func receive(_ count: Int) -> Bool {
            withUnsafeTemporaryAllocation(byteCount: min(count, 1 << 16), alignment: 8) { buffer in
                var left = count
                while left > 0 {
                    if mode == .polling {
                        var awaited = pollfd(fd: socket, events: Int16(POLLIN), revents: 0)
                        guard poll(&awaited, 1, -1) > 0 || errno == EINTR else { return false }
                    }
                    let received = read(socket, buffer.baseAddress, min(left, buffer.count))
                    guard received > 0 else { return false }
                    left -= received
                }
                return true
            }
        }
    }

    private static func unixPair() throws(BenchError) -> (Int32, Int32) {
        var pair: [Int32] = [-1, -1]
        guard socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0, &pair) == 0 else {
            throw BenchError("cannot create a pair of sockets: \(String(cString: strerror(errno)))")
        }
        return (pair[0], pair[1])
    }

    private static func tcpPair() throws(BenchError) -> (Int32, Int32) {
        let listener = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        let client = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        defer { close(listener) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let isConnected = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(listener, $0, length) == 0 && listen(listener, 1) == 0
                    && getsockname(listener, $0, &length) == 0 && connect(client, $0, length) == 0
            }
        }
        let server = isConnected ? accept(listener, nil, nil) : -1
        guard server >= 0 else {
            close(client)
            throw BenchError("cannot connect over the loopback interface: \(String(cString: strerror(errno)))")
        }
        for end in [client, server] {
            var one: Int32 = 1
            setsockopt(end, Int32(IPPROTO_TCP), TCP_NODELAY, &one, socklen_t(MemoryLayout<Int32>.size))
        }
        return (client, server)
    }
}
