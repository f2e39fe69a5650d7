import Foundation
import RaftClient
import RaftProcesses
import Testing

extension RealProcesses {
    @Suite("Real processes at a terminal")
    struct TerminalTests {
        /// Returns the output of `raftctl` on a terminal, up to the end of its last line.
        private func atTerminal(_ arguments: [String]) async throws -> String {
            var terminal: Int32 = -1
            var program: Int32 = -1
            try #require(openpty(&terminal, &program, nil, nil, nil) == 0)
            defer { close(terminal) }
            defer { close(program) }
            let process = try ChildProcess(
                [programPath("raftctl")] + arguments, output: String(cString: ttyname(program)))
            try #require(try await process.waitForExit() == 0)
            var text = ""
            var bytes = [UInt8](repeating: 0, count: 4096)
            while !text.hasSuffix("\r\n") {
                let count = read(terminal, &bytes, bytes.count)
                try #require(count > 0)
                text += String(decoding: bytes[..<count], as: UTF8.self)
            }
            return text
        }

        @Test("Control characters in keys and values are escaped on a terminal, and unchanged elsewhere")
        func controls() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            let client = try cluster.client()
            _ = try await client.put("a\u{7}", "\u{1B}[2J")
            #expect(try await atTerminal(cluster.endpoints() + ["get", "a\u{7}"]) == "\\x1b[2J\r\n")
            #expect(try await atTerminal(cluster.endpoints() + ["list"]) == "a\\x07\t\\x1b[2J\r\n")
            #expect(try await cluster.raftctl(["get", "a\u{7}"]).output == "\u{1B}[2J")
            #expect(try await cluster.raftctl(["list"]).output == "a\u{7}\t\u{1B}[2J\n")
        }
    }
}
