import Glibc
import NIOCore
import RaftCore

/// A client socket that uses system calls, so that this package's code is only on the server side. Each call blocks for
/// some seconds at most.
final class PlainSocket {
    private let descriptor: CInt

    init(_ address: RaftAddress) throws {
        switch address.kind {
        case .path(let path):
            descriptor = socket(AF_UNIX, CInt(SOCK_STREAM.rawValue) | CInt(SOCK_CLOEXEC.rawValue), 0)
            try connect(to: SocketAddress(unixDomainSocketPath: path))
        case .tcp(_, let port):
            descriptor = socket(AF_INET, CInt(SOCK_STREAM.rawValue) | CInt(SOCK_CLOEXEC.rawValue), 0)
            try connect(to: SocketAddress(ipAddress: "127.0.0.1", port: Int(port)))
        case .abstract: throw TransportError("no test needs this")
        }
        var idleTimeout = timeval(tv_sec: 20, tv_usec: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &idleTimeout, socklen_t(MemoryLayout<timeval>.size))
    }

    deinit { close(descriptor) }

    private func connect(to address: SocketAddress) throws {
        let status = address.withSockAddr { Glibc.connect(descriptor, $0, socklen_t($1)) }
        guard status == 0 else { throw TransportError("connect: \(String(cString: strerror(errno)))") }
    }

    func send(_ text: String) {
        let bytes = Array(text.utf8)
        _ = bytes.withUnsafeBytes { Glibc.send(descriptor, $0.baseAddress, $0.count, CInt(MSG_NOSIGNAL)) }
    }

    /// Closes the sending side.
    func finish() { shutdown(descriptor, CInt(SHUT_WR)) }

    /// Returns all bytes until the end of the connection; nil if it does not end in time.
    func readAll() -> String? {
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        while true {
            let count = read(descriptor, &buffer, buffer.count)
            if count == 0 { return String(decoding: bytes, as: UTF8.self) }
            if count < 0 {
                if errno == EINTR { continue }
                return errno == ECONNRESET && !bytes.isEmpty ? String(decoding: bytes, as: UTF8.self) : nil
            }
            bytes += buffer[..<count]
        }
    }

    /// Sends one request. Returns the head and the body of the response.
    static func ask(
        _ request: String, at address: RaftAddress, finishing: Bool = false
    ) throws -> (head: String, body: String)? {
        let connection = try PlainSocket(address)
        connection.send(request)
        if finishing { connection.finish() }
        guard let answer = connection.readAll(), let end = answer.firstRange(of: "\r\n\r\n") else { return nil }
        return (String(answer[..<end.lowerBound]), String(answer[end.upperBound...]))
    }
}
