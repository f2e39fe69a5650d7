extension PackageTemplate {
    /// An append-only message log.
    ///
    /// Its sources are the files in `MessageLog`. SwiftPM embeds them here, and also compiles them for the tests.
    var storedMachine: Parts {
        Parts(
            summary: "A state machine that keeps its state on disk",
            products: ["RaftCore", "RaftFiles"], testProducts: ["RaftTesting"], usesCrashRecorder: true,
            stem: "MessageLog",
            source: String(decoding: PackageResources.MessageLog_swift, as: UTF8.self),
            otherSources: [
                ("MessageFile.swift", String(decoding: PackageResources.MessageFile_swift, as: UTF8.self)),
                ("MessageFolder.swift", String(decoding: PackageResources.MessageFolder_swift, as: UTF8.self)),
            ],
            test: #"""
                import RaftTesting
                import Testing
                import \#(type)Plugin

                #if os(Linux)
                import RaftCrashRecorder
                #endif

                @Test("The message log conforms, also with power cuts, a full disk and corruption")
                func conformance() async throws {
                    var options = StoredStateMachineConformanceOptions()
                    #if os(Linux)
                    options.recorder = .systemCalls
                    #else
                    options.recorder = nil  // The checks that need it are skipped.
                    #endif
                    let suite = StoredStateMachineConformance(
                        options: options, make: { directory in MessageLog(in: directory + "/messages") },
                        command: { random in
                            // Some messages span disk sectors, and some are too long.
                            let length = random.chance(100) ? 70_000 : random.index(below: 400)
                            return .append(message: String(repeating: "\(random.index(below: 9))", count: length))
                        },
                        queries: [.messages(from: 3)], state: { try $0.read(from: 0, limit: $0.count) })
                    try await suite.check().requireConformance()
                }

                """#,
            daemon: """
                import RaftdModules
                import \(type)Plugin

                /// A `raftd` that can also run a `MessageLog`.
                @main struct \(type)Daemon: Daemon {
                    static let name = "raftd"
                    static let modules = RaftModule.raftd + [
                        .machine("\(name)") { MessageLog(in: try $0.dataDirectory() + "/\(name)") }
                    ]
                }

                """,
            configuration: "machine: { module: \(name) }\n",
            commands: """
                swift run raftctl propose '{"append":{"message":"hello"}}'
                swift run raftctl query '{"messages":{"from":0}}'
                """,
            adoption: machine.adoption)
    }
}
