// swift-tools-version: 6.2
import PackageDescription

let settings: [SwiftSetting] = [
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("InternalImportsByDefault"),
]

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

let nio: [Target.Dependency] = [
    .product(name: "NIOCore", package: "swift-nio"),
    .product(name: "NIOPosix", package: "swift-nio"),
]

let package = Package(
    name: "swift-raft",
    products: [
        .library(name: "RaftMembership", targets: ["RaftMembership"]),
        .library(name: "RaftTracing", targets: ["RaftTracing"]),
        .library(name: "RaftTracingSpans", targets: ["RaftTracingSpans"]),
        .library(name: "RaftTracingJournald", targets: ["RaftTracingJournald"]),
        .library(name: "RaftCore", targets: ["RaftCore"]),
        .library(name: "RaftMetricsExport", targets: ["RaftMetricsExport"]),
        .library(name: "RaftMemory", targets: ["RaftMemory"]),
        .library(name: "RaftFiles", targets: ["RaftFiles"]),
        .library(name: "RaftStorageLMDB", targets: ["RaftStorageLMDB"]),
        .library(name: "RaftTransportUnix", targets: ["RaftTransportUnix"]),
        .library(name: "RaftClient", targets: ["RaftClient"]),
        .library(name: "RaftDaemon", targets: ["RaftDaemon"]),
        .library(name: "RaftKeyValue", targets: ["RaftKeyValue"]),
        .executable(name: "raftd", targets: ["raftd"]),
        .executable(name: "raftctl", targets: ["raftctl"]),
        .executable(name: "raft-bench", targets: ["raft-bench"]),
        .library(name: "RaftTesting", targets: ["RaftTesting"]),
        .library(name: "RaftCrashRecorder", targets: ["RaftCrashRecorder"]),
        .executable(name: "raft-check", targets: ["raft-check"]),
    ],
    traits: [
        .trait(name: "Journald", description: "Writes trace records to journald; needs libsystemd."),
        .trait(
            name: "TestBuild",
            description:
                "Adds invariant checks, and switches that break one rule each. Never use it with real data."),
        .trait(
            name: "TLS",
            description: "Encrypts TCP with mutual TLS; builds BoringSSL, which takes some minutes."),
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
        .package(url: "https://github.com/apple/swift-log", from: "1.16.0", traits: maxLogLevels),
        .package(url: "https://github.com/apple/swift-metrics", from: "2.13.0"),
        .package(url: "https://github.com/apple/swift-distributed-tracing", from: "1.7.0"),
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
        .package(url: "https://github.com/jpsim/Yams", from: "6.2.0"),
    ],
    targets: [
        // System libraries and C.
        .systemLibrary(name: "CLMDB", pkgConfig: "lmdb", providers: [.apt(["liblmdb-dev"])]),
        .systemLibrary(name: "CSystemd", pkgConfig: "libsystemd", providers: [.apt(["libsystemd-dev"])]),
        .target(name: "CRaftChecksum"),
        .target(name: "CRaftCrashRecorder"),

        // Leaves.
        .target(name: "RaftMembership", swiftSettings: settings),
        .target(name: "RaftPlatform", swiftSettings: settings),
        .target(
            name: "RaftTracing",
            dependencies: [
                .product(name: "Logging", package: "swift-log"),
                .product(name: "Tracing", package: "swift-distributed-tracing"),
            ],
            swiftSettings: settings),
        .target(
            name: "RaftTracingSpans",
            dependencies: [
                "RaftTracing", "RaftPlatform", .product(name: "Tracing", package: "swift-distributed-tracing"),
            ],
            swiftSettings: settings),
        .target(
            name: "RaftTracingJournald",
            dependencies: [
                "RaftTracing", "RaftPlatform",
                .target(name: "CSystemd", condition: .when(traits: ["Journald"])),
            ],
            swiftSettings: settings),

        // Consensus.
        .target(
            name: "RaftCore",
            dependencies: ["RaftMembership", "RaftTracing", "CRaftChecksum"],
            swiftSettings: settings),

        // What nodes publish: for embedders of `Raft` too, who pay for it only when they link it.
        .target(
            name: "RaftMetricsExport",
            dependencies: ["RaftCore", "RaftMembership", .product(name: "CoreMetrics", package: "swift-metrics")],
            swiftSettings: settings),

        // Unix domain sockets, and what TCP needs, for transport and clients alike.
        .target(
            name: "RaftSockets",
            dependencies: ["RaftCore", "RaftPlatform", .product(name: "NIOCore", package: "swift-nio")],
            swiftSettings: settings),

        // Certificates, and TLS for TCP connections. Without the trait, it only says that this build has no TLS.
        .target(
            name: "RaftTLS",
            dependencies: [
                "RaftCore", "RaftMembership", "RaftTracing", "RaftPlatform",
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOEmbedded", package: "swift-nio", condition: .when(traits: ["TLS"])),
                .product(name: "NIOTLS", package: "swift-nio", condition: .when(traits: ["TLS"])),
                .product(name: "NIOSSL", package: "swift-nio-ssl", condition: .when(traits: ["TLS"])),
            ],
            swiftSettings: settings),

        // For durable storages: the data directory, the mark, bodies of snapshots, and a file of records.
        .target(
            name: "RaftFiles", dependencies: ["RaftCore", "RaftMembership", "RaftTracing"], swiftSettings: settings),

        // One module per choice; none imports another.
        .target(
            name: "RaftMemory",
            dependencies: ["RaftCore", "RaftMembership", "RaftTracing", "RaftPlatform"],
            swiftSettings: settings),
        .target(
            name: "RaftStorageLMDB",
            dependencies: ["RaftCore", "RaftMembership", "RaftTracing", "RaftPlatform", "RaftFiles", "CLMDB"],
            swiftSettings: settings),
        .target(
            name: "RaftTransportUnix",
            dependencies: [
                "RaftCore", "RaftMembership", "RaftTracing", "RaftPlatform", "RaftSockets", "RaftTLS", "CRaftChecksum",
            ] + nio,
            swiftSettings: settings),
        .target(
            name: "RaftKeyValue",
            dependencies: ["RaftCore", "RaftMembership"],
            path: "Plugins/KeyValue",
            packageAccess: false,
            swiftSettings: settings),
        .target(
            name: "RaftClient",
            dependencies: [
                "RaftCore", "RaftMembership", "RaftTracing", "RaftSockets", "RaftTLS", "CRaftChecksum",
            ] + nio,
            swiftSettings: settings),

        // Composition root and programs.
        .target(
            name: "RaftDaemon",
            dependencies: [
                "RaftCore", "RaftMembership", "RaftTracing", "RaftTracingJournald", "RaftTracingSpans", "RaftMemory",
                "RaftStorageLMDB", "RaftTransportUnix", "RaftClient", "RaftKeyValue", "RaftMetricsExport",
                "RaftPlatform", "RaftSockets", "RaftTLS", "RaftFiles",
                .product(name: "CoreMetrics", package: "swift-metrics"),
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "UnixSignals", package: "swift-service-lifecycle"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "Yams", package: "Yams"),
            ] + nio,
            swiftSettings: settings),
        .executableTarget(
            name: "raftd",
            dependencies: ["RaftDaemon"],
            swiftSettings: settings),
        .executableTarget(
            name: "raftctl",
            dependencies: [
                "RaftClient", "RaftKeyValue", "RaftCore", "RaftMembership", "RaftTracing", "RaftTracingSpans",
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
            ],
            swiftSettings: settings),
        .executableTarget(
            name: "raft-bench",
            dependencies: [
                "RaftCore", "RaftMembership", "RaftMemory", "RaftStorageLMDB", "RaftTransportUnix", "RaftClient",
                "RaftKeyValue", "RaftTracing", "RaftPlatform",
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
                .product(name: "Logging", package: "swift-log"),
            ] + nio,
            swiftSettings: settings),

        // Simulation, history checkers and conformance suites, for this package's tests and for users.
        .target(
            name: "RaftTesting",
            dependencies: [
                "RaftCore", "RaftMembership", "RaftTracing", "RaftMemory", "CRaftChecksum",
                // Gateways are services.
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "Logging", package: "swift-log"),
            ],
            swiftSettings: settings),
        // The model checker, and by what each broken rule is noticed: for this package alone.
        .target(
            name: "RaftProof", dependencies: ["RaftTesting", "RaftCore", "RaftMembership"], swiftSettings: settings),
        // For test executables alone: it stands before libc.
        .target(
            name: "RaftCrashRecorder",
            dependencies: ["RaftTesting", "CRaftCrashRecorder"],
            swiftSettings: settings),
        .executableTarget(
            name: "raft-check",
            dependencies: [
                "RaftProof", "RaftTesting", "RaftCore", "RaftMembership", "RaftTracing", "RaftClient", "RaftKeyValue",
                "RaftTransportUnix", "RaftSockets", "CRaftChecksum",
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
                .product(name: "NIOCore", package: "swift-nio"),
            ],
            swiftSettings: settings),

        // Tests.
        .target(
            name: "TestHelpers", dependencies: [.product(name: "NIOHTTP1", package: "swift-nio")] + nio,
            path: "Tests/Support",
            swiftSettings: settings),
        .testTarget(name: "RaftMembershipTests", dependencies: ["RaftMembership"], swiftSettings: settings),
        // The README's example, built with everything else.
        .executableTarget(
            name: "CounterExample",
            dependencies: ["RaftCore", "RaftStorageLMDB", "RaftTransportUnix"],
            path: "Examples/Counter"),
        // A daemon with a machine of its own: the code of the guide "A daemon of your own".
        .executableTarget(
            name: "CounterDaemon", dependencies: ["RaftDaemon"], path: "Examples/CounterDaemon", packageAccess: false),
        // The same daemon with a mistake, for a test of IntegrationTests.
        .executableTarget(
            name: "FragileDaemon", dependencies: ["RaftDaemon"], path: "Tests/FragileDaemon", packageAccess: false),
        // A machine in three releases: the code of the guide "Changing a machine".
        .executableTarget(
            name: "StockDaemon", dependencies: ["RaftDaemon"], path: "Examples/StockDaemon", packageAccess: false),
        // Three processes that embed `Raft`: the code of the guide "Embedding".
        .executableTarget(
            name: "HTTPService",
            dependencies: [
                "RaftCore", "RaftMembership", "RaftMetricsExport", "RaftStorageLMDB", "RaftTracing",
                "RaftTransportUnix",
                .product(name: "NIOHTTP1", package: "swift-nio"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "Logging", package: "swift-log"),
            ] + nio,
            path: "Examples/HTTPService",
            packageAccess: false),
        // The storage of the guide "Writing a storage", and its test: they see only what is public.
        .target(
            name: "FileStorage", dependencies: ["RaftMembership", "RaftCore", "RaftFiles", "RaftMemory"],
            path: "Examples/FileStorage",
            packageAccess: false),
        .testTarget(
            name: "FileStorageTests",
            dependencies: ["FileStorage", "RaftFiles", "RaftCore", "RaftTesting", "RaftCrashRecorder"],
            packageAccess: false),

        // The code of the guides, and the example HTTPService.
        .testTarget(
            name: "ExamplesTests",
            dependencies: [
                "TestHelpers", "HTTPService", "FileStorage", "StockDaemon",
                "RaftDaemon", "RaftCore", "RaftMembership", "RaftTesting",
                .product(name: "NIOHTTP1", package: "swift-nio"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "Logging", package: "swift-log"),
            ],
            swiftSettings: settings),
        .testTarget(
            name: "RaftBenchTests",
            dependencies: ["raft-bench", .product(name: "ArgumentParser", package: "swift-argument-parser")],
            swiftSettings: settings),
        .testTarget(name: "RaftPlatformTests", dependencies: ["RaftPlatform"], swiftSettings: settings),
        .testTarget(
            name: "RaftTracingTests",
            dependencies: [
                "TestHelpers",
                "RaftTracing", "RaftTracingJournald", "RaftTracingSpans", "RaftPlatform",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "Tracing", package: "swift-distributed-tracing"),
            ],
            swiftSettings: settings),
        .testTarget(
            name: "RaftFilesTests",
            dependencies: [
                "RaftFiles", "FileStorage", "RaftCore", "RaftMembership", "RaftMemory", "RaftTesting",
                "RaftCrashRecorder",
            ],
            swiftSettings: settings),
        .testTarget(
            name: "RaftStorageLMDBTests",
            dependencies: [
                "RaftStorageLMDB", "RaftFiles", "RaftCore", "RaftMembership", "RaftTracing", "RaftTesting",
                "RaftCrashRecorder", "RaftProof", "CRaftChecksum", "TestHelpers",
            ],
            swiftSettings: settings),
        .testTarget(
            name: "RaftCoreTests",
            dependencies: [
                "RaftCore", "RaftMembership", "RaftMemory", "RaftTracing", "RaftTracingSpans", "CRaftChecksum",
            ],
            swiftSettings: settings),
        .testTarget(
            name: "RaftTestingTests",
            dependencies: [
                "RaftTesting", "RaftProof", "RaftCrashRecorder", "RaftCore", "RaftMembership", "RaftMemory",
                "RaftTracing", "FileStorage", "TestHelpers",
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ],
            exclude: ["Data"],
            swiftSettings: settings),
        .testTarget(
            name: "RaftMemoryTests",
            dependencies: [
                "RaftMemory", "RaftCore", "RaftMembership", "RaftTracing", "RaftTracingSpans",
                .product(name: "Tracing", package: "swift-distributed-tracing"),
            ],
            swiftSettings: settings),
        .testTarget(
            name: "RaftKeyValueTests",
            dependencies: ["RaftKeyValue", "RaftCore", "RaftMembership", "RaftTesting"],
            swiftSettings: settings),
        .testTarget(
            name: "RaftDaemonTests",
            dependencies: [
                "TestHelpers",
                "RaftDaemon", "RaftCore", "RaftMembership", "RaftTracing", "RaftKeyValue", "RaftStorageLMDB",
                "RaftPlatform", "RaftSockets", "RaftTLS", "RaftClient", "RaftTransportUnix", "RaftMemory",
                "RaftMetricsExport", "RaftFiles",
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "CoreMetrics", package: "swift-metrics"),
                .product(name: "MetricsTestKit", package: "swift-metrics"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "Logging", package: "swift-log"),
            ],
            swiftSettings: settings),
        .testTarget(
            name: "IntegrationTests",
            dependencies: [
                "TestHelpers",
                "RaftClient", "RaftCore", "RaftMembership", "RaftKeyValue", "RaftTesting", "RaftStorageLMDB",
                "RaftTransportUnix", "RaftSockets", "RaftTLS", "RaftTracing",
                .product(name: "NIOHTTP1", package: "swift-nio"),
            ],
            exclude: ["Faults"],
            swiftSettings: settings),
        // The code of the guide "Writing a transport". Sees the public interface only, like the package of a user.
        .target(
            name: "TCPTransportExample",
            dependencies: ["RaftCore", "RaftTransportUnix"] + nio,
            path: "Examples/TCPTransport",
            packageAccess: false,
            swiftSettings: settings),
        .testTarget(
            name: "RaftTLSTests",
            dependencies: [
                "TestHelpers",
                "RaftTLS", "RaftTransportUnix", "RaftClient", "RaftDaemon", "RaftKeyValue", "RaftCore",
                "RaftMembership", "RaftTracing", "RaftTesting",
                .product(name: "NIOSSL", package: "swift-nio-ssl", condition: .when(traits: ["TLS"])),
            ] + nio,
            swiftSettings: settings),
        .testTarget(
            name: "RaftTransportUnixTests",
            dependencies: [
                "TestHelpers", "TCPTransportExample",
                "RaftTransportUnix", "RaftCore", "RaftMembership", "RaftTracing", "RaftPlatform", "RaftTesting",
                "RaftMemory", "RaftProof", "RaftSockets",
            ] + nio,
            exclude: ["Golden"],
            swiftSettings: settings),
        .testTarget(
            name: "RaftClientTests",
            dependencies: [
                "TestHelpers",
                "RaftClient", "RaftDaemon", "RaftTransportUnix", "RaftCore", "RaftMembership", "RaftTracing",
                "RaftTracingSpans", "RaftKeyValue", "RaftMetricsExport", "RaftSockets", "RaftTLS", "CRaftChecksum",
                "raftctl",
                .product(name: "Tracing", package: "swift-distributed-tracing"),
                .product(name: "NIOEmbedded", package: "swift-nio"),
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
            ] + nio,
            exclude: ["Golden"],
            swiftSettings: settings),
    ],
    swiftLanguageModes: [.v6]
)

// For `make prove` alone, which builds only these tests, in release.
if Context.environment["SWIFT_RAFT_PROVE"] != nil {
    package.targets.removeAll { $0.type == .test && !["IntegrationTests", "RaftTLSTests"].contains($0.name) }
    package.targets.append(
        .testTarget(
            name: "ProofTests",
            dependencies: ["RaftProof", "RaftTesting", "RaftCore", "RaftMembership", "RaftMemory", "RaftTracing"],
            swiftSettings: settings))
}

// For `make sanitize` alone, which builds only these suites, and what they need.
if Context.environment["SWIFT_RAFT_SANITIZE"] != nil {
    let suites = [
        "RaftClientTests", "RaftFilesTests", "RaftStorageLMDBTests", "RaftPlatformTests", "RaftTransportUnixTests",
    ]
    let programs = [
        "raftd", "raft-bench", "raft-check", "CounterExample", "CounterDaemon", "FragileDaemon", "HTTPService",
        "StockDaemon",
    ]
    package.products = []
    package.targets.removeAll { $0.type == .test ? !suites.contains($0.name) : programs.contains($0.name) }
    for target in package.targets where target.type == .test { target.swiftSettings?.append(.define("SANITIZED")) }
}

// Only for `make docs`. Users of the package do not need this dependency.
if Context.environment["SWIFT_RAFT_DOCS"] != nil {
    package.dependencies.append(.package(url: "https://github.com/swiftlang/swift-docc-plugin", from: "1.4.0"))
}
