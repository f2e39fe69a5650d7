extension PackageTemplate {
    /// A counter.
    var machine: Parts {
        Parts(
            summary: "A state machine",
            products: ["RaftCore"], testProducts: ["RaftTesting"],
            source: """
                import RaftCore

                /// The state that the cluster keeps.
                ///
                /// Every node applies the same commands in the same order. So the state may depend on nothing else: no
                /// clock, no random number, no order of a set or a dictionary.
                public struct \(type)Machine: StateMachine, Codable {
                    /// A change that clients propose.
                    public enum Command: Codable, Sendable {
                        case add(amount: Int)
                        case reset
                    }

                    /// A question that clients ask.
                    public enum Query: Codable, Sendable {
                        case total
                    }

                    public private(set) var total = 0

                    public init() {}

                    /// Applies a command, and returns what its client gets.
                    public mutating func apply(_ command: Command, at entry: EntryPosition) throws -> Int {
                        switch command {
                        case .add(let amount):
                            let (sum, overflow) = total.addingReportingOverflow(amount)
                            // The client gets this reason, and the state does not change.
                            guard !overflow else { throw CommandRefused("the total would be too large") }
                            total = sum
                        case .reset: total = 0
                        }
                        return total
                    }

                    public func answer(_ query: Query) -> Int {
                        switch query {
                        case .total: total
                        }
                    }
                }

                """,
            test: """
                import RaftTesting
                import Testing
                import \(type)Plugin

                @Test("The state machine passes the conformance suite")
                func conformance() async throws {
                    let suite = StateMachineConformance(
                        make: { \(type)Machine() },
                        command: { random in
                            let amount = Int.random(in: -9...9, using: &random)
                            return amount == 0 ? .reset : .add(amount: amount)
                        },
                        queries: [.total], state: { $0.total })
                    try await suite.check().requireConformance()
                }

                """,
            daemon: """
                import RaftdModules
                import \(type)Plugin

                /// A `raftd` that can also run a `\(type)Machine`.
                @main struct \(type)Daemon: Daemon {
                    static let name = "raftd"
                    static let modules = RaftModule.raftd + [.machine("\(name)") { _ in \(type)Machine() }]
                }

                """,
            configuration: "machine: { module: \(name) }\n",
            commands: """
                swift run raftctl propose '{"add":{"amount":5}}'
                swift run raftctl query '{"total":{}}'
                """,
            adoption: "A cluster keeps its state machine, so set `machine.module: \(name)` only for a new one.")
    }
}
