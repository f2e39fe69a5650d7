import ArgumentParser
import RaftClient
import RaftCore
import RaftKeyValue

/// The command `raftctl watch`.
struct WatchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch",
        abstract: "Prints keys and values like list, and then all changes, until interrupted.",
        discussion: """
            Each new or changed key has a line with its value. A deleted key has a line without a tab and a value. \
            With --output json, each line is an object, and the value of a deleted key is null.

            The command reads the keys again every --interval and compares them. If a key changes several times in \
            between, only the last value is shown. If no node answers, the command reports this on standard error and \
            continues.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "Only keys with this prefix.")
    var prefix: String = ""

    @Option(help: ArgumentHelp("The time between two comparisons, such as 200ms or 5s.", valueName: "duration"))
    var interval = TimeArgument(.seconds(1))

    @OptionGroup var freshness: FreshnessOptions

    func run() async throws {
        let machine = try global.keyValue()
        var keys = WatchedKeys()
        var hasLooked = false
        var isCutOff = false
        // Runs until the process is interrupted.
        while true {
            if let failure = await look(machine, &keys) {
                guard hasLooked, failure.status == .unreachable else { throw failure }
                keys.abandonLook()
                if !isCutOff { StandardOutput.writeError("raftctl: \(failure.message); still trying\n") }
                isCutOff = true
            } else {
                hasLooked = true
                if isCutOff { StandardOutput.writeError("raftctl: the keys can be read again\n") }
                isCutOff = false
            }
            try await Task.sleep(for: interval.duration)
        }
    }

    /// - Returns: The error that ended the pass early, or nil.
    private func look(_ machine: KeyValueCalls, _ keys: inout WatchedKeys) async -> Failure? {
        do {
            try await machine.list(prefix, guarantee: freshness.guarantee) { (entries, isLast) throws(Failure) in
                try show(keys.add(entries, isLast: isLast))
            }
            return nil
        } catch {
            return error
        }
    }

    private func show(_ changes: [WatchedKeys.Change]) throws(Failure) {
        var bytes: [UInt8] = []
        for change in changes {
            switch global.output {
            case .text:
                bytes += escaped(change.key)
                if let value = change.value { bytes += [UInt8(ascii: "\t")] + escaped(value) }
            case .json:
                bytes += try JSON.text(JSON(key: change.key, value: change.value)).utf8
            }
            bytes.append(UInt8(ascii: "\n"))
        }
        try StandardOutput.write(bytes)
    }
}
