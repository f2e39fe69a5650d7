// swift-tools-version: 6.2
import PackageDescription

// This is a package of its own, so that swift-raft does not depend on a web framework.
let package = Package(
    name: "Servers",
    platforms: [.macOS(.v15)],
    dependencies: [
        .package(name: "swift-raft", path: "../..", traits: ["SQLite"]),
        .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.1", traits: []),
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.0"),
        .package(url: "https://github.com/apple/swift-distributed-tracing", from: "1.7.0"),
    ],
    targets: [
        .executableTarget(
            name: "Seats",
            dependencies: [
                .product(name: "RaftDaemon", package: "swift-raft"),
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
                .product(name: "Tracing", package: "swift-distributed-tracing"),
            ],
            path: "Seats"),
        .testTarget(
            name: "SeatsTests",
            dependencies: ["Seats", .product(name: "RaftTesting", package: "swift-raft")],
            path: "SeatsTests"),
        .executableTarget(
            name: "Jobs",
            dependencies: [
                .product(name: "RaftDaemon", package: "swift-raft"),
                .product(name: "RaftGRDB", package: "swift-raft"),
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
            ],
            path: "Jobs"),
        .testTarget(
            name: "JobsTests",
            dependencies: ["Jobs", .product(name: "RaftTesting", package: "swift-raft")],
            path: "JobsTests"),
    ]
)
