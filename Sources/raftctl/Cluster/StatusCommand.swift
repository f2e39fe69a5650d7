import ArgumentParser
import RaftClient
import RaftCore

/// The command `raftctl status`.
struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Shows the health of the cluster, its problems, and all members.",
        discussion: """
            The first line says whether the cluster is healthy, and how many more members it can lose. Each problem \
            follows with a command that helps. One endpoint is enough, because that node asks the others. LAG is the \
            number of committed entries that a member has not applied.

            --verbose adds the lengths of queues in each node, and mean times of the last five seconds: for a disk \
            write (WRITE), from append to commit (COMMIT), in the state machine (APPLY), and until a read can start \
            (READ). ROUNDTRIP is the last time to each peer and back.

            With --output json, the command prints one object: for a single endpoint, the status of that node; \
            otherwise that of the leader, or of the first node that answers. Its member `health` has the diagnosis.

            The command exits with 8 if the cluster is not writable, with 6 if it finds more than one cluster \
            identity with this name, as in a split brain, and with 9 for any other critical problem. A fault can take \
            up to raft.healthLimit to show.
            """,
        example: "raftctl status --watch")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Flag(name: .long, help: "Show the status again every second until interrupted.")
    var watch = false

    @Flag(name: .long, help: "Also show the log, the queues and the latencies of each member.")
    var verbose = false

    @Flag(name: .long, help: "Exit with 9 for any problem, and not only for a critical one.")
    var strict = false

    func validate() throws {
        if strict, watch { throw ValidationError("--strict sets the exit code, so it cannot be used with --watch") }
    }

    func run() async throws {
        let endpoints = try global.endpoints()
        let asked = global.noFollow ? Array(endpoints.prefix(1)) : endpoints
        var global = self.global
        let settlingEnd = ContinuousClock.now + min(.seconds(1), global.timeout.duration / 2)
        while true {
            let report = try await Survey(global, wantsViews: true).persistentReport(
                on: asked, timeout: global.timeout.duration,
                // With a single endpoint, the JSON object describes that node, even if another one leads.
                findsLeader: !global.noFollow && global.output == .json && asked.count > 1)
            global.stay(with: report.clusterName)
            // A script that asks right after a start or a failover must not fail for a proof that is under way.
            if report.diagnosis?.maySettle == true, ContinuousClock.now < settlingEnd {
                try await Task.sleep(for: .milliseconds(100))
                continue
            }
            try show(report)
            guard watch else { return }
            // Runs until the process is interrupted.
            try await Task.sleep(for: .seconds(1))
        }
    }

    private func show(_ report: StatusReport) throws(Failure) {
        let first = report.answers.first
        switch global.output {
        case .text:
            if watch { try StandardOutput.clearTerminal() }
            try StandardOutput.write(report.text(isVerbose: verbose))
        case .json:
            let isOne = global.noFollow || report.rows.count == 1
            let status = isOne ? first : report.leader ?? first
            if let view = report.rows.compactMap(\.view).first(where: { $0.own.status == status }) {
                try StandardOutput.write(json: .status(Diagnosis(view, endpoints: report.answers)))
            }
        }
        guard !watch else { return }
        guard first != nil else { throw report.noAnswer(within: global.timeout) }
        if let failure = report.failure(isStrict: strict) { throw failure }
    }
}
