import ArgumentParser
import RaftCore
import RaftMembership
import RaftPlatform

/// The option `--expect`.
struct ExpectationOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Only change the membership if it still comes from this log entry, as shown by member list.",
            valueName: "index@term"))
    var expect: EntryArgument?

    var id: LogID? { expect?.id }
}

/// A position in the log, such as `12@3` for entry 12 of term 3.
struct EntryArgument: ExpressibleByArgument, CustomStringConvertible {
    let id: LogID

    init?(argument: String) {
        let parts = ValueText.trimmed(argument).split(separator: "@", omittingEmptySubsequences: false)
        guard parts.count == 2, let index = UInt64(parts[0]), let term = UInt64(parts[1]),
            (1..<maximumWireValue).contains(index), (1..<maximumWireValue).contains(term)
        else { return nil }
        id = LogID(term: Term(term), index: LogIndex(index))
    }

    var description: String { "\(id)" }
}
