import ArgumentParser
import RaftTracing

/// `events`
struct EventsCommand: DaemonCommand {
    static let configuration = CommandConfiguration(
        commandName: "events",
        abstract:
            "Lists the kinds of event that nodes record, with their levels, ids and fields, as tables in Markdown.")

    @Flag(help: "Print a message catalogue for journald instead, as journalctl --update-catalog reads it.")
    var catalogue = false

    func run(in _: ModuleRegistry) throws {
        try printText(catalogue ? EventCatalogue.journal : EventCatalogue.markdown)
    }
}
