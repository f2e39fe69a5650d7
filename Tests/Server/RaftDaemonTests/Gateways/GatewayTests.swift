import Logging
import RaftCore
import RaftMembership
import RaftKeyValue
import RaftMembership
import RaftTracing
import ServiceLifecycle
import Synchronization
import TestHelpers
import Testing

@testable import RaftDaemon

@Suite("Gateways of a daemon", .timeLimit(.minutes(1)))
struct GatewayTests {
    /// The behaviour of a gateway, in place of serving clients.
    enum Behavior: Sendable {
        case serves, fails, ends, ignoresStop
    }

    private struct Failure: Error, CustomStringConvertible { let description = "the socket is gone" }

    /// Proposes a command at its start, and another one when it is asked to stop.
    private struct Gateway: Service {
        let machine: any Replicated<Register>
        let first: Int
        let behavior: Behavior
        let outputs: Outputs

        func run() async throws {
            // Commands are rejected until the cluster is formed.
            while outputs.all.isEmpty, !Task.isCancelled {
                if let output = try? await machine.propose(first) { outputs.add(output) } else { await Task.yield() }
            }
            switch behavior {
            case .serves:
                try await gracefulShutdown()
                outputs.add(try await machine.propose(first + 1))
            case .fails: throw Failure()
            case .ends: return
            case .ignoresStop: try await Task.sleep(for: .seconds(3600))
            }
        }
    }

    private final class Outputs: Sendable {
        private let values = Mutex<[Int]>([])
        var all: [Int] { values.withLock { $0 } }
        func add(_ value: Int) { values.withLock { $0.append(value) } }
    }

    private let outputs = Outputs()

    private func registry(_ behavior: Behavior = .serves) throws -> ModuleRegistry {
        let first = SettingKey("first", .integer(in: 1...9), default: 1, summary: "The first command")
        return try ModuleRegistry(modules: [
            .machine("register") { _ in Register() }, .keyValue,
            .gatewayService("numbers", settings: [first], machine: Register.self) { [outputs] context, machine in
                Gateway(machine: machine, first: try context.integer("first"), behavior: behavior, outputs: outputs)
            },
        ])
    }

    private func configuration(
        _ registry: ModuleRegistry, _ directory: String = "/d", settings: [String] = []
    ) throws -> NodeSettings {
        try load(
            "node: { id: 1 }\nstorage: { module: memory }\nmembers: ['1=unix:\(directory)/s']\nbootstrap: true",
            settings: settings, registry: registry)
    }

    /// Runs a daemon with the gateway, and stops it once the gateway has got `count` outputs.
    /// - Returns: The error with which the daemon ended.
    private func run(_ behavior: Behavior, stopAfter count: Int?) async throws -> (any Error)? {
        try await withTemporaryDirectory { directory in
            let registry = try registry(behavior)
            // After this time the gateway is cancelled, and its calls throw (W13).
            let drain = behavior == .ignoresStop ? "1ms" : "30s"
            let configuration = try configuration(
                registry, directory, settings: ["gateways.numbers.first=5", "clients.drain=\(drain)"])
            let node = try await DaemonNode.start(configuration: configuration, registry: registry, tracer: .silent)
            let group = ServiceGroup(configuration: .init(services: node.services, logger: .init(label: "test")))
            async let ending = error(of: group)
            if let count {
                try await until { outputs.all.count >= count }
                await group.triggerGracefulShutdown()
            }
            let error = await ending
            #expect(try await node.raft.waitUntilStopped() == nil, "the node was stopped as usual")
            return error
        }
    }

    private func error(of group: ServiceGroup) async -> (any Error)? {
        do {
            try await group.run()
            return nil
        } catch {
            return error
        }
    }

    @Test("A gateway can use the state machine from its start until its end", .slow)
    func lifecycle() async throws {
        #expect(try await run(.serves, stopAfter: 1) == nil)
        #expect(outputs.all == [5, 6])
    }

    @Test(
        "If a gateway fails or ends, the daemon stops, and one line says why", .slow,
        arguments: [Behavior.fails, .ends])
    func failure(_ behavior: Behavior) async throws {
        let reason = behavior == .fails ? "the socket is gone" : "it returned unexpectedly"
        let error = try await run(behavior, stopAfter: nil)
        #expect(error.map { "\($0)" } == "gateway numbers failed, and the daemon stops: \(reason)")
    }

    @Test("A gateway that takes too long to stop is cancelled", .slow)
    func ignoredStop() async throws {
        #expect(try await run(.ignoresStop, stopAfter: 1) == nil)
    }

    @Test("A gateway runs only if it has a section, even an empty one, which check prints too")
    func sections() throws {
        let registry = try registry()
        #expect(try configuration(registry).gateways == [])
        #expect(try !configuration(registry).report.contains("gateways"))
        #expect(try configuration(registry, settings: ["gateways.numbers.first=1"]).gateways == ["numbers"])
        let base = try configuration(registry).report
        for section in ["gateways: { numbers: {} }", "gateways: { numbers: { first: 3 } }", "gateways.numbers:"] {
            let first = try load(base + section, registry: registry)
            #expect(first.gateways == ["numbers"], "\(section)")
            let second = try load(first.report, registry: registry)
            #expect(second.gateways == ["numbers"] && second.report.contains("gateways.numbers"), "\(section)")
        }
    }

    @Test("A gateway is refused if it serves another type of state machine")
    func otherMachine() throws {
        let settings = ["gateways.numbers.first=1", "machine.module=keyvalue"]
        let error = #expect(throws: SettingsError.self) { try configuration(registry(), settings: settings) }
        #expect(error?.key == "machine.module" && error?.message.contains("gateway numbers serves a Register") == true)
    }
}
