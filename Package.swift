// swift-tools-version: 6.2
import PackageDescription

let settings: [SwiftSetting] = [
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    // Debug builds need no trait for their tests, so that `make run`, `make test` and `swift test` build the same code.
    .define("TestBuild", .when(configuration: .debug)),
]

// MARK: Dependencies

let core: [Target.Dependency] = ["RaftCore", "RaftMembership", "RaftTracing"]
let nioCore = Target.Dependency.product(name: "NIOCore", package: "swift-nio")
let nioPosix = Target.Dependency.product(name: "NIOPosix", package: "swift-nio")
let nioHTTP1 = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio")
let nioWebSocket = Target.Dependency.product(name: "NIOWebSocket", package: "swift-nio")
let nioEmbedded = Target.Dependency.product(name: "NIOEmbedded", package: "swift-nio")
let tls: [Target.Dependency] = [
    .product(name: "NIOEmbedded", package: "swift-nio", condition: .when(traits: ["TLS"])),
    .product(name: "NIOTLS", package: "swift-nio", condition: .when(traits: ["TLS"])),
    .product(name: "NIOSSL", package: "swift-nio-ssl", condition: .when(traits: ["TLS"])),
    .product(name: "X509", package: "swift-certificates", condition: .when(traits: ["TLS"])),
    .product(name: "SwiftASN1", package: "swift-asn1", condition: .when(traits: ["TLS"])),
    .product(name: "Crypto", package: "swift-crypto", condition: .when(traits: ["TLS"])),
]
let etcdProtocols: [Target.Dependency] = [
    .target(name: "CNghttp2", condition: .when(traits: ["Etcd"])),
    .product(name: "SwiftProtobuf", package: "swift-protobuf", condition: .when(traits: ["Etcd"])),
    .product(name: "Crypto", package: "swift-crypto", condition: .when(traits: ["Etcd"])),
]
let bcrypt = Target.Dependency.target(name: "CBcrypt", condition: .when(traits: ["Etcd"]))
let grdb = Target.Dependency.product(name: "GRDB", package: "GRDB.swift", condition: .when(traits: ["SQLite"]))
let sqlite = Target.Dependency.product(name: "GRDBSQLite", package: "GRDB.swift", condition: .when(traits: ["SQLite"]))
let sha256 = Target.Dependency.product(name: "Crypto", package: "swift-crypto", condition: .when(traits: ["SQLite"]))
let sockets: [Target.Dependency] = ["RaftNetwork", nioCore, nioPosix]
let deque = Target.Dependency.product(name: "DequeModule", package: "swift-collections")
let collections = ["HashTreeCollections", "OrderedCollections"].map {
    Target.Dependency.product(name: $0, package: "swift-collections")
}
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let tracing = Target.Dependency.product(name: "Tracing", package: "swift-distributed-tracing")
let metrics = Target.Dependency.product(name: "CoreMetrics", package: "swift-metrics")
let metricsTestKit = Target.Dependency.product(name: "MetricsTestKit", package: "swift-metrics")
let arguments = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let lifecycle = Target.Dependency.product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
let signals = Target.Dependency.product(name: "UnixSignals", package: "swift-service-lifecycle")
let yams = Target.Dependency.product(name: "Yams", package: "Yams")

// MARK: What users import or run

let sources: [Target] = [
    // Consensus.
    module("RaftMembership"),
    module("RaftCoding", ["RaftPlatform"]),
    module("RaftCore", ["RaftMembership", "RaftCoding", "RaftTracing", deque, lifecycle], c: "CRaftChecksum"),
    .target(name: "CRaftChecksum", path: "Sources/RaftCore/CRaftChecksum"),

    // The safeguards above consensus, without threads, clocks or files.
    module("RaftSupervisor", core),

    // Storage.
    module("RaftFiles", core + ["RaftPlatform"]),
    module("RaftMemory", core + ["RaftPlatform"]),
    module("RaftStorageLMDB", core + ["RaftPlatform", "RaftFiles"], c: "CLMDB"),
    .systemLibrary(
        name: "CLMDB", path: "Sources/RaftStorageLMDB/CLMDB", pkgConfig: "lmdb",
        providers: [.apt(["liblmdb-dev"])]),

    // Network.
    module("RaftTransportUnix", core + sockets + ["RaftPlatform", "CRaftChecksum", deque]),
    module("RaftNetwork", core + ["RaftFiles", "RaftPlatform", nioCore, nioPosix] + tls),

    // Observation.
    module("RaftTracing", ["RaftCoding", "RaftPlatform", logging, tracing]),
    module("RaftTracingJournald", ["RaftTracing", "RaftPlatform"], c: "CSystemd", if: "Journald"),
    .systemLibrary(
        name: "CSystemd", path: "Sources/RaftTracingJournald/CSystemd", pkgConfig: "libsystemd",
        providers: [.apt(["libsystemd-dev"])]),

    // The client, backups, a node in a server, the daemon, and the programs.
    module("RaftClient", core + sockets + ["RaftSupervisor", "RaftPlatform", "CRaftChecksum"]),
    module("RaftBackups", core + ["RaftClient", "RaftFiles", "RaftPlatform", "CRaftChecksum"]),
    module(
        "RaftService",
        core + sockets + [
            "RaftFiles", "RaftStorageLMDB", "RaftTransportUnix", "RaftClient", "RaftBackups", "RaftPlatform",
            "RaftSupervisor", deque, metrics, lifecycle, signals, logging, arguments,
        ]),
    module(
        "RaftDaemon",
        core + sockets + [
            "RaftService", "RaftTracingJournald", "RaftMemory", "RaftFiles",
            "RaftStorageLMDB", "RaftTransportUnix", "RaftClient", "RaftPlatform",
            nioHTTP1, arguments, lifecycle, signals, logging, metrics, tracing, yams,
        ],
        embedding: ["HTTP/page.js", "HTTP/page.css"]
            + ["MessageLog", "MessageFile", "MessageFolder"].map { "Templates/MessageLog/\($0).swift" }),
    pluginPart(
        "RaftDaemonWebSocket", ["RaftCore", "RaftDaemon", "RaftTransportWebSocket"], in: "Sources/RaftDaemonWebSocket"),
    pluginPart(
        "RaftdModules",
        [
            "RaftCore", "RaftDaemon", "RaftKeyValue", "RaftEtcd", "RaftSQLite", "RaftHrana", "RaftStorageSQLite",
            "RaftTracingOTLP", "RaftDaemonWebSocket",
        ],
        in: "Sources/RaftdModules"),
    program("raftd", ["RaftdModules"]),
    program(
        "raftctl",
        core + [
            "RaftClient", "RaftBackups", "RaftKeyValue", "RaftSQLite", "RaftFiles", "RaftPlatform", "CRaftProcess",
            arguments, bcrypt,
        ],
        exclude: ["CRaftProcess"]),
    .target(name: "CRaftProcess", path: "Sources/raftctl/CRaftProcess"),

    // The door to the operating system.
    module("RaftPlatform"),

    // For tests, ours and those of users.
    module("RaftTesting", core + ["RaftPlatform", "CRaftChecksum", lifecycle, logging]),
    module("RaftSimulation", core + [deque, "RaftSupervisor", "RaftTesting", "RaftMemory"]),
    module("RaftCrashRecorder", ["RaftTesting"], c: "CRaftCrashRecorder"),
    .target(name: "CRaftCrashRecorder", path: "Sources/RaftCrashRecorder/CRaftCrashRecorder"),

    // Plugins.
    plugin(
        "RaftKeyValue", core + ["RaftClient", "RaftFiles", "CPrefetch", lifecycle, logging],
        in: "Plugins/KeyValue", exclude: ["CPrefetch"]),
    .systemLibrary(name: "CPrefetch", path: "Plugins/KeyValue/CPrefetch"),
    plugin(
        "RaftEtcd",
        core + etcdProtocols + ["RaftDaemon", "RaftService", "RaftFiles", "RaftKeyValue", nioCore, nioHTTP1, bcrypt],
        in: "Plugins/Etcd", exclude: ["Protocol/etcd.proto", "CNghttp2", "CBcrypt"]),
    .systemLibrary(
        name: "CNghttp2", path: "Plugins/Etcd/CNghttp2", pkgConfig: "libnghttp2",
        providers: [.apt(["libnghttp2-dev"]), .brew(["libnghttp2"])]),
    .systemLibrary(name: "CBcrypt", path: "Plugins/Etcd/CBcrypt", providers: [.apt(["libcrypt-dev"])]),
    pluginPart("RaftSQLite", ["RaftCore", "RaftFiles", "RaftTracing", "CRaftStack", sqlite], in: "Plugins/SQLite/SQL"),
    .target(name: "CRaftStack", path: "Plugins/SQLite/CRaftStack"),
    pluginPart(
        "RaftGRDB", ["RaftCore", "RaftCoding", "RaftTracing", "RaftSQLite", grdb, sqlite], in: "Plugins/SQLite/GRDB"),
    pluginPart(
        "RaftHrana",
        ["RaftCore", "RaftMembership", "RaftDaemon", "RaftFiles", "RaftSQLite", nioCore, nioHTTP1, sha256],
        in: "Plugins/SQLite/Hrana"),
    plugin(
        "RaftTracingOTLP",
        ["RaftMembership", "RaftTracing", "RaftDaemon", "RaftFiles", nioCore, nioPosix, nioHTTP1, deque, tracing] + tls,
        in: "Plugins/OTLP"),
    plugin("RaftStorageSQLite", core + ["RaftCoding", "RaftFiles", sqlite], in: "Plugins/StorageSQLite"),
    plugin(
        "RaftTransportWebSocket",
        ["RaftCore", "RaftFiles", "RaftTracing", "RaftTransportUnix", nioCore, nioPosix, nioHTTP1, nioWebSocket] + tls,
        in: "Plugins/WebSocket"),
]

// MARK: What only developers build

let development: [Target] = [
    // Tools.
    module("RaftProcesses", ["RaftClient", "RaftCore", "RaftMembership", "RaftPlatform"], in: "Tools/RaftProcesses"),
    module(
        "RaftProof", ["RaftSimulation", "RaftTesting", "RaftCore", "RaftMembership", "RaftSupervisor", "RaftKeyValue"],
        in: "Tools/RaftProof", exclude: ["Switches"]),
    program(
        "raft-check",
        core + [
            "RaftProof", "RaftSimulation", "RaftTesting", "RaftClient", "RaftKeyValue", "RaftTransportUnix",
            "RaftNetwork", "RaftPlatform", "RaftProcesses", "CRaftChecksum", arguments, nioCore,
        ], in: "Tools/raft-check"),
    program(
        "raft-bench",
        core + [
            "RaftMemory", "RaftStorageLMDB", "RaftTransportUnix", "RaftClient", "RaftKeyValue", "RaftPlatform",
            "RaftProcesses", "RaftService", "RaftStorageSQLite", arguments, nioCore, nioPosix,
        ], in: "Tools/raft-bench"),

    // The code of the README and of the guides.
    example("CounterExample", ["RaftDaemon"], in: "Examples/Counter"),
    example("NotesExample", ["RaftGRDB", "RaftStorageLMDB", "RaftTransportUnix"], in: "Examples/Notes"),
    example("CounterDaemon", ["RaftDaemon"], in: "Examples/CounterDaemon"),
    example("StockDaemon", ["RaftDaemon"], in: "Examples/StockDaemon"),
    example("Guestbook", ["RaftDaemon"], in: "Examples/Guestbook"),
    exampleModule(
        "FileStorage", ["RaftMembership", "RaftCore", "RaftFiles", "RaftMemory"], in: "Examples/FileStorage"),
    // RaftDaemon only embeds these files, which `raftd new stored-machine` writes.
    exampleModule("MessageLog", ["RaftCore", "RaftFiles"], in: "Sources/RaftDaemon/Templates/MessageLog"),
    exampleModule(
        "GuideSnippets", tls + ["RaftDaemon", "RaftDaemonWebSocket", "RaftKeyValue", "RaftSQLite", nioCore, nioPosix],
        in: "Examples/Snippets"),

    // Helpers and programs for tests.
    module("TestHelpers", ["RaftCore", "CParallelism", nioCore, nioPosix, nioHTTP1], in: "Tests/Support/TestHelpers"),
    .target(name: "CParallelism", path: "Tests/Support/CParallelism"),
    .executableTarget(name: "TraceProbe", dependencies: ["RaftTracing"], path: "Tests/Support/TraceProbe"),
    example("FragileDaemon", ["RaftDaemon", logging, metrics, tracing], in: "Tests/Support/FragileDaemon"),
    example("KeptDaemon", ["RaftDaemon", "RaftGRDB", "RaftService"], in: "Tests/Support/KeptDaemon"),
    example("MigratingService", ["RaftGRDB", "RaftService"], in: "Tests/Support/MigratingService"),
    example(
        "HTTPService",
        [
            "RaftCore", "RaftService", "RaftTransportWebSocket", nioCore, nioPosix, nioHTTP1, nioWebSocket, arguments,
            lifecycle, logging,
        ],
        in: "Tests/Support/HTTPService"),
    // These are test targets without tests, because only those can use `@testable import` in every build.
    tests("CoreTestHelpers", in: "Support", ["RaftCore", "RaftMemory"]),
    tests("ClientTestHelpers", in: "Support", ["RaftDaemon", nioEmbedded]),

    // Tests. They also import what their dependencies import.
    // The time to compile a test target grows faster than its size, so keep each at about 4,000 lines.
    tests("RaftMembershipTests", in: "Consensus", ["RaftMembership"]),
    tests("RaftCodingTests", in: "Consensus", collections + ["RaftCoding", "RaftCore", "TestHelpers"]),
    tests("CoreConsensusTests", in: "Consensus", ["CoreTestHelpers", "TestHelpers"]),
    tests("CoreMembershipTests", in: "Consensus", ["CoreTestHelpers", "TestHelpers"]),
    tests("CoreFaultTests", in: "Consensus", ["CoreTestHelpers", "TestHelpers"]),
    tests("CoreDriverTests", in: "Consensus", ["CoreTestHelpers", "TestHelpers"]),
    tests("CoreApplyTests", in: "Consensus", ["CoreTestHelpers", "TestHelpers"]),
    tests("CoreAPITests", in: "Consensus", ["RaftTesting", "CoreTestHelpers", "TestHelpers"]),
    tests("RaftSupervisorTests", in: "Consensus", ["RaftSupervisor", "CoreTestHelpers", "TestHelpers"]),

    tests("RaftFilesTests", in: "Storage", ["RaftFiles", "FileStorage", "RaftCrashRecorder"]),
    tests("RaftMemoryTests", in: "Storage", ["RaftMemory"]),
    tests("RaftStorageLMDBTests", in: "Storage", ["RaftStorageLMDB", "RaftCrashRecorder", "RaftProof", "TestHelpers"]),

    tests(
        "RaftTransportUnixTests", in: "Network", ["RaftTransportUnix", "RaftProof", "TestHelpers"],
        exclude: ["Golden"]),
    tests(
        "RaftNetworkTests", in: "Network", ["RaftDaemon", "RaftKeyValue", "RaftTesting", "TestHelpers", nioEmbedded]),

    tests("RaftTracingTests", in: "Platform", ["RaftTracingJournald", "TestHelpers"]),
    tests("RaftPlatformTests", in: "Platform", ["RaftPlatform"]),

    tests(
        "RaftClientTests", in: "Server",
        ["RaftDaemon", "raftctl", "TestHelpers", "ClientTestHelpers", nioEmbedded],
        exclude: ["Golden"]),
    tests(
        "RaftBackupsTests", in: "Server",
        ["RaftDaemon", "raftctl", "RaftCrashRecorder", "TestHelpers", "ClientTestHelpers"],
        exclude: ["Golden"]),
    tests("RaftctlTests", in: "Server", ["raftctl", "RaftDaemon", "TestHelpers", "ClientTestHelpers"]),
    tests(
        "RaftServiceTests", in: "Server",
        [
            "RaftService", "RaftDaemon", "RaftMemory", "RaftTesting", "raftctl", "TestHelpers", "ClientTestHelpers",
            metricsTestKit, nioEmbedded,
        ]),
    tests(
        "RaftDaemonTests", in: "Server",
        ["RaftdModules", "RaftKeyValue", "RaftTesting", "TestHelpers", metricsTestKit]),
    tests(
        "IntegrationTests", in: "Server",
        [
            "RaftProcesses", "RaftKeyValue", "RaftSQLite", "RaftProof", "RaftStorageLMDB", "RaftTransportUnix",
            "RaftBackups", "TestHelpers",
        ],
        exclude: ["Faults", "Kept", "KeptCases"]),

    tests("RaftTestingTests", in: "Testing", ["RaftProof", "RaftCrashRecorder", "FileStorage", "TestHelpers"]),
    tests("RaftSimulationTests", in: "Testing", ["RaftProof", "RaftKeyValue", "TestHelpers"], exclude: ["Data"]),
    tests("ProofTests", in: "Testing", ["RaftProof", "FileStorage", "RaftCrashRecorder", "TestHelpers"]),
    tests("RaftBenchTests", in: "Testing", ["raft-bench", "TestHelpers"]),

    tests("RaftKeyValueTests", in: "Plugins", ["RaftKeyValue", "RaftTesting", "RaftCrashRecorder", "TestHelpers"]),
    tests("RaftEtcdTests", in: "Plugins", ["RaftEtcd", "RaftTesting", "TestHelpers", nioEmbedded]),
    tests("RaftSQLiteTests", in: "Plugins", ["RaftSQLite", "RaftCrashRecorder", "TestHelpers"]),
    tests("RaftStorageSQLiteTests", in: "Plugins", ["RaftStorageSQLite", "RaftCrashRecorder", "TestHelpers"]),
    tests("RaftHranaTests", in: "Plugins", ["RaftHrana", "RaftKeyValue", "RaftTesting", "TestHelpers", nioEmbedded]),
    tests(
        "RaftGRDBTests", in: "Plugins", ["RaftGRDB", "RaftService", "RaftMemory", "RaftCrashRecorder", "TestHelpers"]),
    tests("RaftTracingOTLPTests", in: "Plugins", ["RaftTracingOTLP", "TestHelpers"]),
    tests("RaftTransportWebSocketTests", in: "Plugins", ["RaftdModules", "RaftTesting", "TestHelpers", nioEmbedded]),

    .testTarget(
        name: "FileStorageTests", dependencies: ["FileStorage", "RaftSimulation", "RaftCrashRecorder", "TestHelpers"],
        path: "Tests/Examples/FileStorageTests", packageAccess: false),
    .testTarget(
        name: "MessageLogTests",
        dependencies: ["MessageLog", "RaftStorageLMDB", "RaftMemory", "RaftCrashRecorder", "TestHelpers"],
        path: "Tests/Examples/MessageLogTests", packageAccess: false),
    .testTarget(
        name: "GuideTests",
        dependencies: [
            "HTTPService", "FileStorage", "StockDaemon", "RaftKeyValue", "RaftSimulation", "RaftCrashRecorder",
            "TestHelpers", .product(name: "HeapModule", package: "swift-collections"),
        ],
        path: "Tests/Examples/GuideTests", packageAccess: false),
    tests(
        "ExamplesTests", in: "Examples",
        ["HTTPService", "FileStorage", "StockDaemon", "RaftSimulation", "TestHelpers"]),
]

// MARK: The package

/// The lowest level of swift-log's records that are compiled in. If several traits are enabled, the most restrictive
/// one applies.
let maxLogLevels: Set<Package.Dependency.Trait> = [
    .trait(name: "MaxLogLevelDebug", condition: .when(traits: ["MaxTraceLevelDebug"])),
    .trait(name: "MaxLogLevelInfo", condition: .when(traits: ["MaxTraceLevelInfo"])),
    .trait(name: "MaxLogLevelNotice", condition: .when(traits: ["MaxTraceLevelNotice"])),
    .trait(name: "MaxLogLevelWarning", condition: .when(traits: ["MaxTraceLevelWarning"])),
    .trait(name: "MaxLogLevelError", condition: .when(traits: ["MaxTraceLevelError"])),
    .trait(name: "MaxLogLevelCritical", condition: .when(traits: ["MaxTraceLevelCritical"])),
    .trait(name: "MaxLogLevelNone", condition: .when(traits: ["MaxTraceLevelNone"])),
]

/// The development targets to build, such as `SWIFT_RAFT_ONLY="ProofTests raft-check"`, with those that they depend on;
/// all if it is not set.
///
/// SwiftPM can only build all tests or none, but one suite, or a build in release, needs few of them.
let only = Context.environment["SWIFT_RAFT_ONLY"]?.split(separator: " ").map(String.init).flatMap { name -> [String] in
    let dependencies = development.first { $0.name == name }?.dependencies ?? []
    return [name] + dependencies.compactMap { if case .byNameItem(let name, _) = $0 { name } else { nil } }
}

/// The program of `make fuzz-decoders`. It links only with libFuzzer, so it exists only if `SWIFT_RAFT_ONLY` names it.
let fuzzer = Target.executableTarget(
    name: "raft-fuzz",
    dependencies: core + tls + ["RaftTransportUnix", "RaftBackups", "RaftKeyValue", "RaftHrana", nioCore],
    path: "Tools/raft-fuzz", swiftSettings: settings + [.enableExperimentalFeature("Extern")])

let package = Package(
    name: "swift-raft",
    platforms: [.macOS(.v15)],
    products: [
        .executable(name: "raftd", targets: ["raftd"]),
        .executable(name: "raftctl", targets: ["raftctl"]),

        // Consensus, storage, network and observation.
        .library(name: "RaftCore", targets: ["RaftCore", "RaftMembership", "RaftCoding", "RaftTracing"]),
        .library(name: "RaftMembership", targets: ["RaftMembership"]),
        // A storage of one's own can keep its entries in a `MemoryStorage`.
        .library(name: "RaftFiles", targets: ["RaftFiles", "RaftMemory"]),
        .library(name: "RaftStorageLMDB", targets: ["RaftStorageLMDB"]),
        .library(name: "RaftTransportUnix", targets: ["RaftTransportUnix"]),
        .library(name: "RaftTracing", targets: ["RaftTracing"]),
        .library(name: "RaftTracingJournald", targets: ["RaftTracingJournald"]),

        // Clients, servers and daemons. A client needs `RaftBackups` to write a backup file.
        .library(name: "RaftClient", targets: ["RaftClient", "RaftBackups"]),
        .library(name: "RaftService", targets: ["RaftService", "RaftBackups", "RaftTransportWebSocket"]),
        .library(name: "RaftDaemon", targets: ["RaftDaemon", "RaftDaemonWebSocket"]),
        .library(name: "RaftdModules", targets: ["RaftdModules"]),

        // For tests.
        .library(name: "RaftTesting", targets: ["RaftTesting", "RaftMemory"]),
        .library(name: "RaftSimulation", targets: ["RaftSimulation"]),
        .library(name: "RaftCrashRecorder", targets: ["RaftCrashRecorder"]),

        // Plugins.
        .library(name: "RaftKeyValue", targets: ["RaftKeyValue"]),
        .library(name: "RaftEtcd", targets: ["RaftEtcd"]),
        .library(name: "RaftSQLite", targets: ["RaftSQLite"]),
        .library(name: "RaftGRDB", targets: ["RaftGRDB"]),
        .library(name: "RaftHrana", targets: ["RaftHrana"]),
        .library(name: "RaftTracingOTLP", targets: ["RaftTracingOTLP"]),
        .library(name: "RaftStorageSQLite", targets: ["RaftStorageSQLite"]),
    ],
    traits: [
        .trait(
            name: "Journald", description: "Writes trace records to journald; needs libsystemd. No effect on macOS."),
        .trait(
            name: "TestBuild",
            description: "Checks invariants and lists the mutations also in release builds. For tests only."),
        .trait(
            name: "TLS",
            description: "Encrypts TCP with mutual TLS; builds BoringSSL and swift-certificates, for some minutes."),
        .trait(
            name: "Etcd",
            description: "Lets raftd speak etcd's API; builds swift-protobuf and swift-crypto, and needs libnghttp2."),
        .trait(
            name: "SQLite",
            description: "Replicates SQLite databases; builds GRDB, for raftd swift-crypto, and needs libsqlite3."),
        .default(enabledTraits: ["Journald"]),
        .trait(name: "MaxTraceLevelDebug", description: "Compiles out events and swift-log records below debug."),
        .trait(name: "MaxTraceLevelInfo", description: "Compiles out events and swift-log records below info."),
        .trait(name: "MaxTraceLevelNotice", description: "Compiles out events and swift-log records below notice."),
        .trait(name: "MaxTraceLevelWarning", description: "Compiles out events and swift-log records below warning."),
        .trait(name: "MaxTraceLevelError", description: "Compiles out events and swift-log records below error."),
        .trait(name: "MaxTraceLevelCritical", description: "Compiles out events and swift-log records below critical."),
        .trait(name: "MaxTraceLevelNone", description: "Compiles out all events and swift-log records."),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.0"),
        .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.0"),
        .package(url: "https://github.com/apple/swift-certificates", from: "1.21.0"),
        .package(url: "https://github.com/apple/swift-asn1", from: "1.7.0"),
        .package(url: "https://github.com/apple/swift-crypto", from: "4.5.0"),
        .package(url: "https://github.com/apple/swift-protobuf", from: "1.39.0", traits: []),
        .package(url: "https://github.com/apple/swift-collections", from: "1.1.0"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.0", traits: maxLogLevels),
        .package(url: "https://github.com/apple/swift-metrics", from: "2.13.0"),
        .package(url: "https://github.com/apple/swift-distributed-tracing", from: "1.7.0"),
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
        .package(url: "https://github.com/jpsim/Yams", from: "6.2.0"),
        .package(url: "https://github.com/groue/GRDB.swift", from: "7.10.0"),
    ],
    targets: sources + development.filter { $0.type == .regular || only?.contains($0.name) ?? true }
        + (only?.contains(fuzzer.name) == true ? [fuzzer] : []),
    swiftLanguageModes: [.v6]
)

// MARK: Kinds of targets

@MainActor func module(
    _ name: String, _ dependencies: [Target.Dependency] = [], in path: String? = nil, exclude: [String] = [],
    embedding files: [String] = []
) -> Target {
    .target(
        name: name, dependencies: dependencies, path: path, exclude: exclude,
        resources: files.map(Resource.embedInCode), swiftSettings: settings)
}

/// Returns a module with a C target in its folder. With a trait, the C target is only for Linux.
@MainActor func module(_ name: String, _ dependencies: [Target.Dependency], c: String, if trait: String? = nil)
    -> Target
{
    let library = Target.Dependency.target(
        name: c, condition: trait.flatMap { .when(platforms: [.linux], traits: [$0]) })
    return .target(name: name, dependencies: dependencies + [library], exclude: [c], swiftSettings: settings)
}

@MainActor func program(
    _ name: String, _ dependencies: [Target.Dependency], in path: String? = nil, exclude: [String] = []
) -> Target {
    .executableTarget(name: name, dependencies: dependencies, path: path, exclude: exclude, swiftSettings: settings)
}

/// Returns a test target in `Tests/GROUP/NAME`. The scripts that find tests rely on this layout.
@MainActor func tests(
    _ name: String, in group: String, _ dependencies: [Target.Dependency], exclude: [String] = []
) -> Target {
    .testTarget(
        name: name, dependencies: dependencies, path: "Tests/\(group)/\(name)", exclude: exclude,
        swiftSettings: settings)
}

// Plugins and examples see only the public API, like the package of a user.

@MainActor func plugin(_ name: String, _ dependencies: [Target.Dependency], in path: String, exclude: [String] = [])
    -> Target
{
    .target(
        name: name, dependencies: dependencies, path: path, exclude: ["README.md"] + exclude, packageAccess: false,
        swiftSettings: settings)
}

/// Returns a module with the access of a plugin, but without a README of its own.
@MainActor func pluginPart(_ name: String, _ dependencies: [Target.Dependency], in path: String) -> Target {
    .target(name: name, dependencies: dependencies, path: path, packageAccess: false, swiftSettings: settings)
}

func exampleModule(_ name: String, _ dependencies: [Target.Dependency], in path: String) -> Target {
    .target(name: name, dependencies: dependencies, path: path, packageAccess: false)
}

func example(_ name: String, _ dependencies: [Target.Dependency], in path: String) -> Target {
    .executableTarget(name: name, dependencies: dependencies, path: path, packageAccess: false)
}
