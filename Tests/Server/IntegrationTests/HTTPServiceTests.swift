import Glibc
import NIOHTTP1
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("The example HTTPService in three processes")
    struct HTTPServiceTests {
        @Test(
            "Each process answers every request, and each command is applied once while the leader is killed (W6, W7)",
            .slow, arguments: [false, true])
        func killedLeader(sharesPort: Bool) async throws {
            let directory = try TemporaryDirectory()
            let ports = try await [freePort(), freePort(), freePort()]
            let secrets = try directory.write(String(repeating: "s", count: 32), to: "secrets")
            let webSockets = ["--secrets", secrets, "--members"] + ports.map { "ws://127.0.0.1:\($0)/raft/counter" }
            func start(_ node: Int) throws -> ChildProcess {
                try ChildProcess(
                    [
                        "env", "-C", directory.path, programPath("HTTPService"), "\(node)", "--port",
                        "\(ports[node - 1])",
                    ] + (sharesPort ? webSockets : []),
                    errors: "\(directory.path)/\(node).log")
            }
            func answer(of node: Int, to path: String = "/counter") async throws -> String {
                try await poll("node \(node) answers") { () async throws -> String? in
                    let response = try? await sendHTTPRequest(.GET, path, to: ports[node - 1])
                    return response?.status == .ok ? response?.text : nil
                }
            }
            var nodes = try (1...3).map(start)
            defer { for node in nodes { node.kill() } }
            for node in 1...3 { #expect(try await answer(of: node) == "0") }
            #expect(try await sendHTTPRequest(.POST, "/counter", body: "five", to: ports[0]).status == .badRequest)

            let leader = try await poll("node 1 knows the leader") {
                let metrics = try await answer(of: 1, to: "/metrics")
                return (1...3).first { metrics.contains("\nraft_leader_id \($0)\n") }
            }
            let process = nodes[leader - 1]
            let survivors = (1...3).filter { $0 != leader }
            let commands = isProving ? 100 : 20
            let totals = try await withThrowingTaskGroup(of: [Int].self) { clients in
                for client in 0..<8 {
                    let port = ports[survivors[client % 2] - 1]
                    clients.addTask {
                        var totals: [Int] = []
                        for number in 1...commands {
                            // The other clients have sent about as many commands by now, and go on.
                            if client == 0, number == commands / 2 { process.signal(SIGKILL) }
                            let response = try await sendHTTPRequest(.POST, "/counter", body: "1", to: port)
                            #expect(response.status == .ok, "\(response.text)")
                            totals.append(Int(response.text) ?? 0)
                        }
                        return totals
                    }
                }
                return try await clients.reduce(into: [Int]()) { $0 += $1 }
            }
            // Each command has changed the total once, and its client has got the output of this one time.
            #expect(totals.sorted() == Array(1...8 * commands))
            for node in survivors { #expect(try await answer(of: node) == "\(8 * commands)") }

            try await process.waitForExit()
            nodes[leader - 1] = try start(leader)
            #expect(try await answer(of: leader) == "\(8 * commands)")
            for node in nodes {
                node.signal(SIGTERM)
                #expect(try await node.waitForExit() == 0)
            }
        }
    }
}
