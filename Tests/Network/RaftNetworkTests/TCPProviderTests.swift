import RaftCore
import RaftMembership
import RaftMemory
import RaftTracing
import RaftTransportUnix
import Testing

@Suite("The transport .tcp", .timeLimit(.minutes(1)))
struct TCPProviderTests {
    @Test("A node does not start without its certificate, and does not fall back to clear text (N3)")
    func missingFiles() async throws {
        let files = TLSFiles(certificate: "/missing/1.pem", key: "/missing/1.key", authorities: "/missing/ca.pem")
        let error = await #expect(throws: (any Error).self) {
            try await Raft.start(
                Idle(), as: 1, storage: .memory, transport: .tcp(listeningOn: "tcp:127.0.0.1:0", tls: files),
                tracer: .silent)
        }
        #expect("\(try #require(error))".contains("/missing/"))
    }

    private struct Idle: StateMachine {
        func apply(_ command: Int, at entry: EntryPosition) -> Int { command }
    }
}
