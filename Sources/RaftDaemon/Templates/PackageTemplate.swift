import RaftPlatform

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// The package that the command `new` writes: a module, its test, and a daemon that is `raftd` with that module.
package struct PackageTemplate: Sendable {
    package enum Kind: String, CaseIterable, Sendable {
        case machine
        case storedMachine = "stored-machine"
        case storage, transport, sink, gateway

        var ofModule: RaftModule.Kind {
            switch self {
            case .machine, .storedMachine: .machine
            case .storage: .storage
            case .transport: .transport
            case .sink: .sink
            case .gateway: .gateway
            }
        }

        /// The names that would give the module's type the name of its protocol, and that of the automatic sink.
        var reservedNames: [String] {
            switch self {
            case .machine: ["state"]
            case .storage: ["log"]
            case .sink: ["trace", "auto"]
            case .storedMachine, .transport, .gateway: []
            }
        }
    }

    /// The parts that differ from kind to kind.
    struct Parts {
        /// The module, as the README calls it: `a state machine`.
        var summary: String
        /// Products of swift-raft that the module needs.
        var products: [String]
        /// Products of swift-raft that its test needs besides.
        var testProducts: [String]
        /// Whether its test injects faults with `RaftCrashRecorder`, which needs Linux.
        var usesCrashRecorder = false
        /// Products of swift-raft that the daemon needs besides `RaftdModules`.
        var daemonProducts: [String] = []
        /// Whether the module and its test need swift-nio.
        var usesNIO = false
        /// The start of the file names of `source` and `test`; nil for the package's name and the kind.
        var stem: String?
        /// The files of the module, its test and its daemon.
        var source: String
        var otherSources: [(name: String, text: String)] = []
        var test: String
        var daemon: String
        /// The address at which other members reach the node.
        var address = "unix:member.sock"
        /// The lines of the configuration that choose the module.
        var configuration: String
        /// Commands to try the module, once the daemon runs.
        var commands: String
        /// The README's advice on using the module in a cluster of `raftd`.
        var adoption: String
        /// The settings that the drop-in for systemd adds.
        var settings: [(key: String, value: String)] = []
    }

    let kind: Kind
    /// The name in hyphens: `word-counter`.
    let name: String
    /// The name as a type: `WordCounter`.
    var type: String { name.split(separator: "-").map { $0.prefix(1).uppercased() + $0.dropFirst() }.joined() }
    /// The dependency on swift-raft.
    private let dependency: Dependency
    /// The line of the manifest that names swift-raft and its traits.
    var dependencyDeclaration: String { dependency.declaration }

    /// - Parameters:
    ///   - name: Lower-case letters, digits and single hyphens.
    ///   - package: The folder or the URL of swift-raft.
    ///   - others: The modules that the daemon has besides.
    /// - Throws: `DaemonError` for a name that is not allowed, and for a folder without a package.
    package init(
        _ kind: Kind, named name: String, package: String, beside others: [RaftModule] = []
    ) throws(DaemonError) {
        let words = name.split(separator: "-", omittingEmptySubsequences: false)
        let isName = words.allSatisfy { word in
            !word.isEmpty && word.utf8.allSatisfy { (97...122).contains($0) || (48...57).contains($0) }
        }
        // The daemon runs as a user of its name, with “-daemon”. Such names have at most 31 characters.
        guard isName, name.utf8.count <= 24, name.utf8.first.map({ $0 >= 97 }) == true else {
            throw DaemonError(
                .usage,
                "“\(name)” is not a valid package name: use up to 24 lower-case letters, digits and hyphens, as in "
                    + "word-counter")
        }
        dependency = try Dependency(package)
        guard name != "raft", name != dependency.identity else {
            throw DaemonError(.usage, "“\(name)” is the name of a package that this one needs: choose another")
        }
        guard !others.contains(where: { $0.kind == kind.ofModule && $0.name == name }) else {
            throw DaemonError(.usage, "there already is a \(kind.ofModule) module \(name): choose another name")
        }
        let isSetting = SettingsTable(daemon: "raftd", modules: others)["\(kind.ofModule.section).\(name)"] != nil
        guard !isSetting, !kind.reservedNames.contains(name) else {
            throw DaemonError(.usage, "“\(name)” is reserved, and cannot name a \(kind.ofModule): choose another name")
        }
        self.kind = kind
        self.name = name
    }

    /// Every file by its path in the package.
    package var files: [(path: String, text: String)] {
        let parts =
            switch kind {
            case .machine: machine
            case .storedMachine: storedMachine
            case .storage: storage
            case .transport: transport
            case .sink: sink
            case .gateway: gateway
            }
        let stem = parts.stem ?? type + kind.rawValue.prefix(1).uppercased() + kind.rawValue.dropFirst()
        let sources = [(name: "\(stem).swift", text: parts.source)] + parts.otherSources
        var files: [(path: String, text: String)] = [("Package.swift", manifest(parts)), ("README.md", readme(parts))]
        files += sources.map { ("Sources/\(type)Plugin/\($0.name)", $0.text) }
        files += [
            ("Sources/\(name)-daemon/\(type)Daemon.swift", parts.daemon),
            ("Tests/\(type)PluginTests/\(stem)Tests.swift", parts.test),
            ("node.yaml", configuration(parts)),
            ("\(name).conf", dropIn(parts)),
            (".gitignore", ".build/\nPackage.resolved\ndata/\ndata.mark\n*.sock\n*.log\n"),
            (".ci/run", Self.script),
            (".github/workflows/ci.yml", Self.workflow),
        ]
        return files
    }

    /// Writes the package into a folder, and overwrites nothing.
    /// - Throws: `DaemonError` when one of the files exists, before anything is written, and when one cannot be
    ///   written.
    package func write(to folder: String) throws(DaemonError) {
        let manager = FileManager.default
        for file in files where manager.fileExists(atPath: "\(folder)/\(file.path)") {
            throw DaemonError(.failed, "\(folder)/\(file.path) exists: choose another name, or another folder")
        }
        do {
            for file in files {
                let path = "\(folder)/\(file.path)"
                let parent = path[..<(path.lastIndex(of: "/") ?? path.startIndex)]
                try manager.createDirectory(atPath: String(parent), withIntermediateDirectories: true)
                try Data(file.text.utf8).write(to: URL(filePath: path))
            }
            try manager.setAttributes([.posixPermissions: 0o755], ofItemAtPath: "\(folder)/.ci/run")
        } catch {
            throw DaemonError(.failed, "\(folder) cannot be written: \(error)")
        }
    }

    private func manifest(_ parts: Parts) -> String {
        func products(_ names: [String], _ others: [String] = []) -> String {
            let own = names.map { ".product(name: \"\($0)\", package: \(dependency.identity.literal))" }
            return (own + others).map { "\n                \($0)," }.joined()
        }
        let nio = parts.usesNIO ? [#".package(url: "https://github.com/apple/swift-nio", from: "2.101.0")"#] : []
        let nioProducts = (parts.usesNIO ? ["NIOCore", "NIOPosix"] : []).map {
            ".product(name: \"\($0)\", package: \"swift-nio\")"
        }
        let recorder =
            #".product(name: "RaftCrashRecorder", package: \#(dependency.identity.literal), "#
            + "condition: .when(platforms: [.linux]))"
        let otherTestProducts = nioProducts + (parts.usesCrashRecorder ? [recorder] : [])
        let packages = ([dependency.declaration] + nio).map { "\n        \($0)," }.joined()
        return """
            // swift-tools-version: 6.2
            import PackageDescription

            let package = Package(
                name: "\(name)",
                platforms: [.macOS(.v15)],
                products: [
                    .library(name: "\(type)Plugin", targets: ["\(type)Plugin"]),
                    .executable(name: "\(name)-daemon", targets: ["\(name)-daemon"]),
                ],
                dependencies: [\(packages)
                ],
                targets: [
                    .target(
                        name: "\(type)Plugin",
                        dependencies: [\(products(parts.products, nioProducts))
                        ]),
                    .executableTarget(
                        name: "\(name)-daemon",
                        dependencies: [
                            "\(type)Plugin",\(products(["RaftdModules"] + parts.daemonProducts))
                        ]),
                    .testTarget(
                        name: "\(type)PluginTests",
                        dependencies: [
                            "\(type)Plugin",\(products(parts.products + parts.testProducts, otherTestProducts))
                        ]),
                ])

            """
    }

    private func readme(_ parts: Parts) -> String {
        """
        # \(name)

        \(parts.summary), made with [swift-raft](\(Self.address)).

        | folder | holds |
        |---|---|
        | `Sources/\(type)Plugin` | the module |
        | `Sources/\(name)-daemon` | `raftd` with that module: it has the same commands, settings and data |
        | `Tests` | the conformance suite, or a test |
        | `\(name).conf` | a drop-in for systemd that starts this daemon in place of `raftd` |

        ## Build and test

        You need Swift 6.3 and some libraries. On Debian:

        ```sh
        sudo apt-get install \(Self.libraries)
        swift test
        ```

        The version of LMDB must be 0.9. Homebrew's current formula is 1.0, so on macOS install an earlier one:

        ```sh
        brew tap --force homebrew/core
        brew tap-new --no-git local/lmdb
        brew extract --version=0.9.33 lmdb local/lmdb
        brew install pkgconf local/lmdb/lmdb@0.9.33
        swift test
        ```

        `Package.swift` enables the traits of the `raftd` that wrote it. Your cluster may need `TLS`, `Etcd` or
        `SQLite`; each makes the first build minutes longer. With two or more traits, set
        `SWIFT_DETERMINISTIC_HASHING=1` for `swift`, or SwiftPM may rebuild all of swift-raft whenever you add a file.

        ## Try it

        ```sh
        swift run \(name)-daemon run --config node.yaml
        ```

        In another terminal:

        ```sh
        export RAFTCTL_ENDPOINTS=unix:client.sock
        \(parts.commands)
        ```

        `node.yaml` is a cluster of one node. For three nodes, write three such files, each with its own `node` and
        addresses, and the same `members`.

        ## Run it in place of raftd

        ```sh
        swift build -c release --static-swift-stdlib --product \(name)-daemon
        sudo install .build/release/\(name)-daemon /usr/local/bin
        sudo install -D -m 644 -t /etc/systemd/system/raftd@.service.d \(name).conf
        sudo systemctl daemon-reload
        sudo systemctl restart raftd@1
        ```

        Restart one node at a time, and continue when `raftctl status --strict` succeeds.
        \(parts.adoption)

        To go back, remove the drop-in and the module's settings, reload systemd, and restart the nodes again. `raftd`
        does not start on a data directory that a state machine or a storage of yours has written.

        If the cluster runs the state machine `sql`, the daemon needs the same SQLite as `raftd`. Build it in the folder
        of swift-raft instead, with `make static DAEMON=\(name)-daemon PACKAGE=/path/to/\(name)`, and install it from
        `.build/static/release`.

        """
    }

    private func dropIn(_ parts: Parts) -> String {
        let variables = parts.settings.map { "Environment=RAFTD_\(SettingsTable.capitals($0.key))=\($0.value)\n" }
        return """
            # Starts \(name)-daemon in place of raftd. Install this file in /etc/systemd/system/raftd@.service.d.
            [Service]
            ExecStart=
            ExecStart=/usr/local/bin/\(name)-daemon run --config /etc/raftd/%i.yaml
            \(variables.joined())
            """
    }

    private func configuration(_ parts: Parts) -> String {
        """
        # A cluster of one node. Every key and its default: `swift run \(name)-daemon plugins --keys`.
        cluster: \(name)
        node: { id: 1, data: data }
        clients: { listen: ["unix:client.sock"] }
        members: ["1=\(parts.address)"]
        bootstrap: true
        \(parts.configuration)
        """
    }

    private static let script = """
        #!/bin/bash
        # The checks that a change must pass.
        set -euo pipefail
        cd "$(dirname "$0")/.."
        swift build --build-tests
        swift test --skip-build

        """

    private static let workflow = """
        on: [push, pull_request]
        jobs:
          test:
            runs-on: ubuntu-latest
            container: swift:6.3
            steps:
              - uses: actions/checkout@v4
              - run: apt-get update && apt-get install --yes \(libraries)
              - run: .ci/run

        """

    /// The traits that add features to this program. A new daemon has the same, so that it can replace this one.
    package static var traits: [String] {
        var traits: [String] = []
        #if Journald
        traits.append("Journald")
        #endif
        #if TLS
        traits.append("TLS")
        #endif
        #if Etcd
        traits.append("Etcd")
        #endif
        #if SQLite
        traits.append("SQLite")
        #endif
        return traits
    }

    /// The Debian packages that a build with these traits needs.
    private static var libraries: String {
        let byTrait = ["Journald": "libsystemd-dev", "Etcd": "libnghttp2-dev libcrypt-dev", "SQLite": "libsqlite3-dev"]
        let optional: [String] = traits.compactMap { byTrait[$0] }
        return (["pkg-config", "liblmdb-dev"] + optional).joined(separator: " ")
    }

    /// The checkout of swift-raft whose build folder holds this program, or else the address of swift-raft.
    static var defaultPackage: String {
        guard let path = Platform.executablePath else { return address }
        // The path is a link only on Linux.
        let program = (try? FileManager.default.destinationOfSymbolicLink(atPath: path)) ?? path
        return checkout(ofProgram: program) ?? address
    }

    /// Returns the checkout of swift-raft that has `path` in a build folder, such as `.build`; nil if there is none.
    package static func checkout(ofProgram path: String) -> String? {
        let names = path.split(separator: "/")
        guard let build = names.lastIndex(where: { $0.hasPrefix(".build") }) else { return nil }
        let folder = "/" + names[..<build].joined(separator: "/")
        // The build folder of a user's daemon is in the user's package.
        return FileManager.default.fileExists(atPath: "\(folder)/Sources/RaftdModules") ? folder : nil
    }

    /// The address of swift-raft, as this program was built.
    package static let address = "https://github.com/swift-raft/swift-raft"

    /// The versions of swift-raft that a new package accepts. The release steps in `scripts/README.md` change it.
    package static let requirement = #"branch: "main""#
}

extension String {
    /// The text as a string literal of Swift. A manifest is a program, and a path may contain quotes or `\(…)`.
    fileprivate var literal: String { debugDescription }
}

/// The dependency of a new package on swift-raft.
private struct Dependency: Sendable {
    /// The line of the manifest.
    let declaration: String
    /// The name by which the manifest refers to the package.
    let identity: String

    /// - Parameter package: A folder, or the URL of a Git repository.
    init(_ package: String) throws(DaemonError) {
        var path = package
        let names = PackageTemplate.traits.map { "\"\($0)\"" }.joined(separator: ", ")
        let traits = "traits: [\(names)]"
        if package.contains("://") || package.hasPrefix("git@") {
            declaration = ".package(url: \(package.literal), \(PackageTemplate.requirement), \(traits))"
        } else {
            path = URL(filePath: package).standardizedFileURL.path
            guard FileManager.default.fileExists(atPath: "\(path)/Package.swift") else {
                throw DaemonError(
                    .usage,
                    "\(path) has no Package.swift: --package must name the folder or the URL of swift-raft")
            }
            declaration = ".package(path: \(path.literal), \(traits))"
        }
        while path.hasSuffix("/") { path.removeLast() }
        if path.hasSuffix(".git") { path.removeLast(4) }
        identity = path.split(separator: "/").last.map { $0.lowercased() } ?? ""
    }
}
