import Foundation
import Glibc
import RaftClient
import RaftCore
import RaftNetwork
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("Many clients")
    struct ManyClientsTests {
        /// The client's hello, as in `client-hello.hex`.
        private static let hello: [UInt8] = [
            15, 0, 0, 0, 180, 196, 164, 231, 1, 83, 82, 70, 67, 1, 0, 0, 0, 64, 0,
        ]

        /// Connects, sends the hello, and waits for an answer.
        /// - Returns: The open descriptor.
        private func connect(to path: String) throws -> Int32 {
            let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
            try #require(descriptor >= 0)
            let address = UnixSocketAddress(path, isAbstract: false)
            try #require(address.withSockAddr { Glibc.connect(descriptor, $0, $1) } == 0)
            // A node that has no free descriptor does not answer.
            var timeout = timeval(tv_sec: 0, tv_usec: 200_000)
            setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
            // The node may have closed the connection already.
            _ = send(descriptor, Self.hello, Self.hello.count, Int32(MSG_NOSIGNAL))
            var answer: UInt8 = 0
            _ = read(descriptor, &answer, 1)
            return descriptor
        }

        @Test("Idle clients use no descriptors that the node needs, and operators can still connect (M10)", .slow)
        func idleClients() async throws {
            let cluster = try ProcessCluster.make(size: 1)
            try cluster.start(1, through: ["prlimit", "--nofile=256"])
            let client = try cluster.client()
            _ = try await client.put("before", "1")
            var idle: [Int32] = []
            defer { for descriptor in idle { close(descriptor) } }
            for _ in 0..<300 { idle.append(try connect(to: cluster.path("1.client.sock"))) }

            // When the log grows, the node refreshes its mark. This must not need a free descriptor.
            let mark = FileManager.default.contents(atPath: cluster.path("1.mark"))
            _ = try await client.put("meanwhile", "2")
            try await poll("the mark is refreshed") {
                let isFresh = FileManager.default.contents(atPath: cluster.path("1.mark")) != mark
                return isFresh || !cluster.isRunning(1) ? true : nil
            }
            #expect(cluster.isRunning(1), "\(cluster.log(of: 1))")
            let status = try await cluster.raftctl(["status"])
            #expect(status.code == 0 && status.output.contains("leader"), "\(status)")
            #expect(cluster.log(of: 1).contains("clients.maximumConnections: is 4096, but only"))
        }
    }
}
