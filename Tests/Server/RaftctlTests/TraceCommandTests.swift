import ArgumentParser
import Glibc
import NIOPosix
import RaftCore
import RaftDaemon
import RaftTracing
import TestHelpers
import Testing

@testable import ClientTestHelpers
@testable import RaftClient
@testable import raftctl

@Suite("Trace levels and flight recordings through the client protocol", .timeLimit(.minutes(1)))
struct TraceCommandTests {
    private func withServer(
        _ tracer: RaftTracer, _ body: (RaftClient, RaftAddress) async throws -> Void
    ) async throws {
        let server = ClientServer(
            service: FakeService(echo: true), eventLoop: MultiThreadedEventLoopGroup.singleton.next(), tracer: tracer,
            limits: ClientLimits())
        let bound = try await server.start(listening: [try FakeNode.freeAddress()])
        let client = RaftClient(endpoints: bound, timeout: .seconds(10))
        try await body(client, bound[0])
        await client.close()
        await server.shutdown()
    }

    @Test("Levels are shown and set for one module or all, and an unknown module is named")
    func levels() async throws {
        let sink = MemorySink()
        let tracer = RaftTracer(sink: sink, level: .info)
        let transport = tracer.scoped(to: "transport")
        try await withServer(tracer.scoped(to: "clients")) { client, address in
            #expect(
                try await client.traceLevels()
                    == TraceLevels(
                        compiledIn: .trace,
                        modules: ["", "clients", "transport"].map { .init(name: $0, level: .info) }))
            let one = try await client.setTraceLevel(.debug, of: "transport")
            #expect(one.modules.map(\.level) == [.info, .info, .debug] && transport.level == .debug)
            let all = try await client.setTraceLevel(.warning)
            #expect(all.modules.map(\.level) == [.warning, .warning, .warning])
            let error = await #expect(throws: RaftError.self) {
                try await client.setTraceLevel(.debug, of: "nothing")
            }
            #expect(error?.code == .refused && error?.message.contains("clients, transport") == true)
            let command = try #require(
                try Raftctl.parseAsRoot(
                    ["trace", "--level", "notice", "--module", "clients", "--endpoint", "\(address)"])
                    as? TraceCommand)
            try await command.run()
            #expect(tracer.levels.map(\.level) == [.warning, .notice, .warning])
        }
        // The change itself is recorded, if its level allows that.
        #expect(!sink.events(of: .levelChanged).isEmpty)
    }

    @Test("A module is found in any case, and with whitespace around it", arguments: ["Transport", "transport\r"])
    func spelling(module: String) async throws {
        let tracer = RaftTracer(sink: MemorySink(), level: .info)
        let transport = tracer.scoped(to: "transport")
        try await withServer(tracer) { client, _ in
            _ = try await client.setTraceLevel(.debug, of: module)
            #expect(transport.level == .debug)
        }
    }

    @Test("An endpoint that does not answer does not hold up the others")
    func deadEndpoints() async throws {
        let recorder = try FlightRecorder(events: 64, cluster: "demo", node: 3)
        let tracer = RaftTracer(sink: FanOutSink([]), level: .critical, recorder: recorder)
        tracer.notice(.nodeStarted, "1")
        let directory = try TemporaryDirectory()
        let dead = try FakeNode.freeAddress()
        try await withServer(tracer) { _, address in
            func failure(_ arguments: String...) async throws -> Failure? {
                let endpoints = [dead, address, dead].flatMap { ["--endpoint", "\($0)"] }
                let command = try #require(
                    try Raftctl.parseAsRoot(["trace", "--timeout", "200ms"] + arguments + endpoints) as? TraceCommand)
                return await #expect(throws: Failure.self) { try await command.run() }
            }
            var status = try await failure("--level", "debug")?.status
            #expect(status == .unreachable && tracer.level == .debug)
            status = try await failure("--save", directory.path)?.status
            #expect(status == .unreachable)
            #expect(access("\(directory.path)/3.trace", F_OK) == 0)
        }
    }

    @Test("A recording is not saved through a link or a pipe", arguments: [false, true])
    func trap(isPipe: Bool) throws {
        let directory = try TemporaryDirectory()
        let trap = directory.path + "/3.trace"
        let victim = directory.path + "/victim"
        #expect((isPipe ? mkfifo(trap, 0o600) : symlink(victim, trap)) == 0)
        let failure = #expect(throws: Failure.self) { try RecordingFile.write([1], to: trap) }
        #expect(failure?.message.hasPrefix("\(trap) is not a regular file and was not changed") == true)
        #expect(access(victim, F_OK) != 0)
        unlink(trap)
        // An existing file is replaced.
        for _ in 0..<2 { try RecordingFile.write([1], to: trap) }
    }

    @Test("A recording is complete when read in parts; without a recorder the error says how to enable one")
    func recording() async throws {
        let recorder = try FlightRecorder(events: 2000, cluster: "demo", node: 3)
        let tracer = RaftTracer(sink: FanOutSink([]), level: .critical, recorder: recorder)
        for number in 0..<3000 { tracer.notice(.nodeStarted, "\(number)") }
        try await withServer(tracer) { client, _ in
            let recording = try FlightRecording(try await client.recording())
            #expect(recording.cluster == "demo" && recording.node == 3 && recording.unreadable == 0)
            let numbers = recording.events.map(\.number)
            // Answering requests also causes records.
            #expect(numbers.count >= 1900 && numbers == Array(numbers[0]...numbers[numbers.count - 1]))
            #expect(recording.events.contains { $0.kind == "raft.request.completed" && $0.module.isEmpty })
        }
        try await withServer(.silent) { client, _ in
            let error = await #expect(throws: RaftError.self) { try await client.recording() }
            #expect(error?.code == .notSupported && error?.message.contains("tracing.recorderEvents") == true)
        }
    }

    @Test(
        "Options that exclude each other are refused with a one-line error",
        arguments: [
            ["--module", "core"], ["--level", "info", "--dump"], ["--dump", "--merge", "a"], ["--level", "loud"],
        ])
    func options(_ arguments: [String]) {
        #expect(throws: (any Error).self) { _ = try Raftctl.parseAsRoot(["trace"] + arguments) }
    }
}
