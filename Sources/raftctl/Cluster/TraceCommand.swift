import ArgumentParser
import RaftClient
import RaftCore
import RaftMembership
import RaftPlatform
import RaftTracing

/// The command `raftctl trace`.
struct TraceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "trace",
        abstract: "Shows or changes trace levels, and reads flight recorders.",
        discussion: """
            The command asks every endpoint. Without options, it shows the trace levels of each module. --level \
            changes them. A more verbose level is reset after ten minutes. --dump prints the last events \
            from the flight recorders, and --save writes them to files. --merge reads such files, also those of nodes \
            that have stopped.
            """,
        example: "raftctl trace --level debug --module transport")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Option(
        name: .long,
        help: "Record events of this level and above: trace, debug, info, notice, warning, error or critical.")
    var level: LevelArgument?

    @Option(name: .long, help: "With --level: change only this module, such as transport.")
    var module: String?

    @Flag(name: .long, help: "Print the events in the flight recorders, on one timeline.")
    var dump = false

    @Option(
        name: .long,
        help: ArgumentHelp("Write each node's events to NODE.trace in this directory.", valueName: "directory"),
        transform: ValueText.path)
    var save: String?

    @Option(
        name: .long, parsing: .upToNextOption,
        help: ArgumentHelp(
            "Print the events in these files on one timeline, with a list of all leaders. Contacts no node.",
            valueName: "file"), transform: ValueText.path)
    var merge: [String] = []

    func validate() throws {
        if module != nil, level == nil { throw ValidationError("--module needs --level") }
        let chosen = [level != nil, dump, save != nil, !merge.isEmpty].count { $0 }
        if chosen > 1 { throw ValidationError("use only one of --level, --dump, --save and --merge") }
    }

    func run() async throws {
        if !merge.isEmpty {
            let recordings = try merge.map { path throws(Failure) in try RecordingFile.read(path) }
            return try RecordingReport(recordings).show(global.output)
        }
        if dump || save != nil {
            var recordings: [FlightRecording] = []
            let answers = try await asking({ client throws(RaftError) in try await client.recording() })
            for bytes in answers.values {
                let recording = try RecordingFile.decode(bytes, "the answer of the node")
                recordings.append(recording)
                if let save { try RecordingFile.write(bytes, to: "\(save)/\(recording.node).trace") }
            }
            if dump { try RecordingReport(recordings).show(global.output) }
            return try answers.checkThatAllAnswered()
        }
        let levels = try await asking { client throws(RaftError) in
            let status = try await client.status()
            let levels =
                if let level { try await client.setTraceLevel(level.level, of: module) } else {
                    try await client.traceLevels()
                }
            return (status.member.id, levels)
        }
        try LevelReport(nodes: levels.values).show(global.output)
        try levels.checkThatAllAnswered()
    }

    /// The answers of some endpoints, and the errors of the others.
    private struct Answers<Value> {
        var values: [Value] = []
        var failures: [Failure] = []

        func checkThatAllAnswered() throws(Failure) {
            guard let last = failures.last else { return }
            for failure in failures.dropLast() { StandardOutput.writeError("raftctl: \(failure.message)\n") }
            throw last
        }
    }

    /// Asks all endpoints, one after the other.
    /// - Throws: The failure if no endpoint answered.
    private func asking<Value>(
        _ body: (RaftClient) async throws(RaftError) -> Value
    ) async throws(Failure) -> Answers<Value> {
        var answers = Answers<Value>()
        var global = self.global
        for address in try global.endpoints() {
            let client = try global.client(for: [address], followsLeader: false)
            let result: Result<Value, RaftError>
            do throws(RaftError) {
                result = .success(try await body(client))
            } catch {
                result = .failure(error)
            }
            global.stay(with: await client.clusterName())
            await client.close()
            switch result {
            case .success(let value): answers.values.append(value)
            case .failure(let error): answers.failures.append(Failure(error, isChange: false))
            }
        }
        if answers.values.isEmpty { try answers.checkThatAllAnswered() }
        return answers
    }
}
