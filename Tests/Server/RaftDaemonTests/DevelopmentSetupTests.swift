import FoundationEssentials
import RaftCore
import RaftKeyValue
import RaftPlatform
import Testing

@testable import RaftDaemon

@Suite("The setup of run --dev", .timeLimit(.minutes(1)))
struct DevelopmentSetupTests {
    @Test("Only a gateway that is asked for gets a port on loopback, and --set has priority (N3)")
    func gateways() async throws {
        let registry = try builtins(
            .gateway("one", machine: KeyValueMachine.self) { _, _ in throw CancellationError() },
            .gateway("two", machine: KeyValueMachine.self) { _, _ in throw CancellationError() },
            .gateway("other", machine: Shelf.self) { _, _ in throw CancellationError() },
            .gateway(
                "absent", machine: KeyValueMachine.self, check: { throw $0.error("listen", "needs a trait") },
                make: { _, _ in throw CancellationError() }))
        try await withTemporaryDirectory { directory in
            let setup = try DevelopmentSetup(registry, in: DevelopmentFolder(in: directory))
            let (configuration, banner) = try await setup.configure(
                settings: ["gateways.two.allowInsecureTCP=true", "node.data=/kept"], environment: [:])
            #expect(configuration.gateways == ["two"] && configuration.dataDirectory == "/kept")
            #expect(!configuration.raft.verifiesReplay)
            let addresses = configuration.listeningGateways.flatMap(\.listen) + configuration.metricsListen
            #expect(Set(addresses).count == 2)
            for address in addresses {
                #expect(address.hasPrefix("tcp:127.0.0.1:") && banner.contains(address.dropFirst(4)))
            }
            #expect(banner.contains("needs a trait") && !banner.contains("deleted"))
            #expect(banner.contains("off; --set gateways.one.allowInsecureTCP=true opens it"))
            for setting in ["gateways.absent.allowInsecureTCP=true", "gateways.one.maximumConnections=5"] {
                await #expect(throws: SettingsError.self) {
                    try await setup.configure(settings: [setting], environment: [:])
                }
            }
            #expect(try await setup.configure(settings: [], environment: [:]).configuration.gateways.isEmpty)
        }
    }

    @Test("A socket counts only while its node runs", arguments: [true, false])
    func staleSocket(isRunning: Bool) async throws {
        try await withTemporaryDirectory { directory in
            let folder = DevelopmentFolder(in: directory)
            let files = FileManager.default
            try files.createDirectory(atPath: folder.path, withIntermediateDirectories: false)
            try files.setAttributes([.posixPermissions: UInt(0o700)], ofItemAtPath: folder.path)
            var setup: DevelopmentSetup?
            if isRunning { setup = try DevelopmentSetup(builtins(), in: folder) }
            defer { withExtendedLifetime(setup) {} }
            try Data().write(to: URL(filePath: folder.clientSocket))
            #expect(folder.hasNode == isRunning)
        }
    }

    @Test("A link, or a folder that is open to other users, is neither used nor emptied", arguments: [true, false])
    func foreignFolder(isLink: Bool) async throws {
        try await withTemporaryDirectory { directory in
            let folder = DevelopmentFolder(in: directory)
            let files = FileManager.default
            if isLink {
                try files.createSymbolicLink(atPath: folder.path, withDestinationPath: directory)
            } else {
                try files.createDirectory(atPath: folder.path, withIntermediateDirectories: false)
                try files.setAttributes([.posixPermissions: UInt(0o777)], ofItemAtPath: folder.path)
            }
            try Data().write(to: URL(filePath: folder.clientSocket))
            #expect(throws: DaemonError.self) { try DevelopmentSetup(builtins(), in: folder) }
            #expect(!folder.hasNode && files.fileExists(atPath: folder.clientSocket))
        }
    }
}
