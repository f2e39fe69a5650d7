import ArgumentParser
import RaftClient
import RaftCore

/// The command `raftctl status`.
struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Shows the status of the nodes.",
        discussion: """
            The first table has a line for every endpoint, and for the leader. The second table shows the lengths of \
            queues in each node, and mean times of the last five seconds: for a disk write (WRITE), from append to \
            commit (COMMIT), in the state machine (APPLY), and until a read can start (READ). ROUNDTRIP is the last \
            time to each peer and back.

            With --output json, the command prints one object: for a single endpoint, the status of that node; \
            otherwise that of the leader, or of the first node that answers.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Flag(name: .long, help: "Show the status again every second until interrupted.")
    var watch = false

    func run() async throws {
        let endpoints = try global.endpoints()
        let asked = global.noFollow ? Array(endpoints.prefix(1)) : endpoints
        while true {
            let report = try await Survey(global).persistentReport(
                on: asked, timeout: global.timeout.duration,
                // With a single endpoint, the JSON object describes that node, even if another one leads.
                findsLeader: !global.noFollow && (global.output == .text || asked.count > 1))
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
            try StandardOutput.write(report.table + report.loadTable)
        case .json:
            let isOne = global.noFollow || report.rows.count == 1
            if let status = isOne ? first : report.leader ?? first {
                try StandardOutput.write(json: .status(status))
            }
        }
        guard first == nil, !watch else { return }
        throw report.noAnswer(within: global.timeout)
    }
}
