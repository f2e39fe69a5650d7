import RaftNetwork
import RaftPlatform

/// A connection to a Unix socket that never blocks.
final class RawSocket {
    private let descriptor: CInt

    /// Connects to the socket. Returns nil if no process listens, or its queue of connections is full.
    init?(_ path: String) {
        guard let connected = try? UnixSocketAddress(path, isAbstract: false).connect() else { return nil }
        descriptor = connected
    }

    deinit { close(descriptor) }

    /// Sends bytes, and returns false if not all of them could be sent. The connection is then unusable.
    func send(_ bytes: [UInt8]) -> Bool {
        bytes.isEmpty || RaftPlatform.send(descriptor, bytes, bytes.count, CInt(MSG_NOSIGNAL)) == bytes.count
    }

    /// Reads and discards the received bytes. Returns false if the other side has closed the connection.
    func discardInput() -> Bool {
        withUnsafeTemporaryAllocation(byteCount: 1 << 16, alignment: 8) { buffer in
            while true {
                let count = recv(descriptor, buffer.baseAddress, buffer.count, 0)
                if count <= 0 { return count < 0 && (errno == EAGAIN || errno == EINTR) }
            }
        }
    }
}
