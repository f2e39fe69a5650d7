import ArgumentParser
import RaftCore
import RaftProof

/// The command `raft-check model`.
struct ModelCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "model",
        abstract: "Explores all states that two or three consensus engines can reach, and checks the rules in each.",
        discussion: """
            These are the engines that raftd uses. Their timeouts can expire at any time. The search starts from a \
            root and visits the states with the shortest paths first. Budgets limit how often each kind of event can \
            happen on a path. For each root the command prints the number of states and, if a property does not hold, \
            the shortest path to the failure.

            Exit codes: 0 all properties hold, 1 a property does not hold, 64 usage.
            """)

    @Option(help: "The number of nodes: 2 or 3.")
    var nodes = 3

    @Option(help: "The maximum number of events on a path.")
    var depth = 12

    @Option(help: ArgumentHelp("The state to start from, or all of them in turn.", valueName: "name|all"))
    var root = "all"

    @Option(help: "The maximum number of election timeouts. Each starts an election.")
    var terms: UInt8 = 2

    @Option(help: "The maximum number of proposed commands.")
    var entries: UInt8 = 1

    @Option(help: "The maximum number of messages lost from a full link. All other messages can be delayed.")
    var losses: UInt8 = 0

    @Option(help: "The maximum number of messages that are delivered twice.")
    var duplicates: UInt8 = 0

    @Option(help: "The maximum number of crashes. After a crash a node restarts.")
    var crashes: UInt8 = 0

    @Option(help: "The maximum number of heartbeat rounds.")
    var heartbeats: UInt8 = 0

    @Option(help: "The maximum number of linearizable reads.")
    var reads: UInt8 = 0

    @Flag(help: "Request the reads from followers and learners too, and not only from leaders.")
    var followerReads = false

    @Option(
        help: "The maximum number of crashes that lose the last entry on disk. Only rules that allow this are checked.")
    var amnesias: UInt8 = 0

    @Option(
        help:
            "The maximum number of messages from a newer release or a former incarnation, or without their entries."
    )
    var unusualMessages: UInt8 = 0

    @Option(help: "The maximum number of membership changes. The root defines which ones are possible.")
    var changes: UInt8 = 0

    @Option(help: "The maximum number of handovers.")
    var transfers: UInt8 = 0

    @Option(help: "The maximum number of snapshots. After a snapshot the node compacts its log.")
    var snapshots: UInt8 = 0

    @Option(help: "The maximum number of messages in transit in one direction of a link.")
    var inFlight = 2

    @Option(help: "The maximum number of distinct states.")
    var states = 20_000_000

    @Option(
        help: ArgumentHelp("Break this rule on purpose. Needs `make raft-check`.", valueName: "name"),
        transform: Mutation.parse)
    var mutation: Mutation?

    @Flag(help: "Print how often each notable situation was reached.")
    var landmarks = false

    func validate() throws {
        guard (2...3).contains(nodes) else { throw ValidationError("--nodes must be 2 or 3") }
        guard depth > 0, inFlight > 0, states > 0 else {
            throw ValidationError("--depth, --in-flight and --states must be at least 1")
        }
        guard budget.all.allSatisfy({ $0 <= ModelBudget.limit }) else {
            throw ValidationError("the maximum number of an event must be at most \(ModelBudget.limit)")
        }
        guard root == "all" || ModelRoot.named(root, nodes: nodes) != nil else {
            let names = ModelRoot.all(nodes: nodes).map(\.name).joined(separator: ", ")
            throw ValidationError("--root must be all or, with \(nodes) nodes, one of \(names)")
        }
    }

    private var budget: ModelBudget {
        ModelBudget(
            terms: terms, entries: entries, losses: losses, duplicates: duplicates, crashes: crashes,
            heartbeats: heartbeats, reads: reads, amnesias: amnesias, unusualMessages: unusualMessages,
            changes: changes, transfers: transfers, snapshots: snapshots)
    }

    func run() throws {
        let roots =
            root == "all" ? ModelRoot.all(nodes: nodes) : [ModelRoot.named(root, nodes: nodes)].compactMap { $0 }
        print("\(nodes) nodes, depth \(depth), \(budget), \(inFlight) messages per link")
        var hasFailed = false
        for root in roots {
            var options = ModelOptions(root: root)
            options.depth = depth
            options.budget = budget
            options.readsAtFollowers = followerReads
            options.inFlight = inFlight
            options.maximumStates = states
            options.mutation = mutation
            let start = ContinuousClock.now
            let report = try ModelChecker.run(options)
            print(report.line(after: start.duration(to: .now)))
            if landmarks { print(report.landmarkLines) }
            if let counterexample = report.counterexample {
                print(counterexample)
                hasFailed = true
            }
        }
        if hasFailed { throw ExitCode(1) }
    }
}

extension ModelReport {
    /// Returns the result for a root in one line.
    fileprivate func line(after duration: Duration) -> String {
        let seconds = duration / .seconds(1)
        let rate = Int(Double(states) / max(seconds, 0.001))
        let bound =
            switch limit {
            case .exhausted: "all of them"
            case .depth: "bounded by depth"
            case .states: "bounded by \(distinct) states"
            case .violation: "violation"
            }
        let hundredths = Int((seconds * 100).rounded())
        let fraction = hundredths % 100
        return "\(root): \(states) states, \(distinct) distinct, depth \(depth), "
            + "\(hundredths / 100).\(fraction < 10 ? "0" : "")\(fraction) s, \(rate) states/s; \(bound); "
            + "composed of \(serverStates) node states and \(messages) messages"
    }

    fileprivate var landmarkLines: String {
        ModelLandmark.allCases.map { "  \($0.name): \(count(of: $0))" }.joined(separator: "\n")
    }
}
