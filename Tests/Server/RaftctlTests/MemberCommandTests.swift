import ArgumentParser
import NIOPosix
import RaftClient
import RaftCore
import RaftMembership
import RaftDaemon
import RaftTracing
import Testing

@testable import ClientTestHelpers
@testable import raftctl

/// Tests the commands with a fake node, which reports in `Samples.status` that it is the leader.
@Suite("Membership commands check the expected configuration", .timeLimit(.minutes(1)))
struct MemberCommandTests {
    private static let present = LogID(term: 2, index: 9)

    private func run(_ arguments: [String], on address: RaftAddress) async throws {
        let command = try Raftctl.parseAsRoot(
            ["member"] + arguments + ["--endpoint", "\(address)", "--output", "json"])
        var member = try #require(command as? any AsyncParsableCommand)
        try await member.run()
    }

    private func withServer(_ body: (FakeService, RaftAddress) async throws -> Void) async throws {
        let service = FakeService()
        let server = ClientServer(
            service: service, eventLoop: MultiThreadedEventLoopGroup.singleton.next(), tracer: .silent,
            limits: ClientLimits())
        let bound = try await server.start(listening: [try FakeNode.freeAddress()])
        try await body(service, bound[0])
        await server.shutdown()
    }

    @Test("A change is sent with the expected configuration, and is refused with exit code 4 if that has changed")
    func expectation() async throws {
        try await withServer { service, address in
            try await run(["remove", "2", "--expect", "9@2"], on: address)
            try await run(["remove", "2"], on: address)
            let failure = await #expect(throws: Failure.self) {
                try await run(["promote", "2", "--expect", "8@2"], on: address)
            }
            #expect(failure?.status == .refused && failure?.message.contains("has changed") == true)
            #expect(service.changes.map(\.expected) == [Self.present, nil, LogID(term: 2, index: 8)])
            #expect(service.changes.map(\.changes) == [[.remove(2)], [.remove(2)], [.promote(2)]])
        }
    }

    @Test("A change of all voters expects the configuration at its beginning")
    func change() async throws {
        try await withServer { service, address in
            try await run(["change", "1", "2", "3=unix:3"], on: address)
            try await run(["change", "1", "--no-follow"], on: address)
            let failure = await #expect(throws: Failure.self) {
                try await run(["change", "1", "--expect", "7@1"], on: address)
            }
            #expect(failure?.status == .refused)
            #expect(service.changes.map(\.expected) == [Self.present, Self.present, LogID(term: 1, index: 7)])
            #expect(service.changes[0].changes == [.add(3, addresses: ["unix:3"]), .setVoters([1, 2, 3])])
        }
    }

    @Test("Without a leader no change is requested")
    func noLeader() async throws {
        let address = try FakeNode.freeAddress()
        let failure = await #expect(throws: Failure.self) {
            try await run(["change", "1", "--timeout", "1ms"], on: address)
        }
        #expect(failure?.status == .unreachable && failure?.message.contains("no leader was found") == true)
    }

    @Test("A change ends when its command ends", arguments: ["1s", "1m"])
    func givenUp(timeout: String) async throws {
        try await withServer { service, address in
            service.holdChanges()
            let command = Task { try await run(["add", "4=unix:/4", "--timeout", timeout], on: address) }
            while service.changes.isEmpty { await Task.yield() }
            // The command ends by its timeout or by cancellation.
            if timeout == "1m" { command.cancel() }
            let failure = await #expect(throws: Failure.self) { try await command.value }
            #expect(failure?.status == .unknown)
            while service.changesGivenUp == 0 { await Task.yield() }
            #expect(service.changesGivenUp == 1)
        }
    }
}
