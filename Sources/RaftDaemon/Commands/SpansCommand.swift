import ArgumentParser
import RaftPlatform
import RaftTracing

/// `spans`
struct SpansCommand: DaemonCommand {
    static let configuration = CommandConfiguration(
        commandName: "spans",
        abstract: "Lists the kinds of span that nodes and clients record, or shows traces from files.",
        discussion: "Reads the files that tracing.spansFile and raftctl --spans write. Shows each trace as one tree, "
            + "also if several processes recorded it. Shows up to 256MiB of spans.")

    @Argument(
        help: ArgumentHelp("A file with spans, in OTLP JSON format.", valueName: "file"), transform: ValueText.path)
    var files: [String] = []

    @Option(
        help: ArgumentHelp("Only this trace: 32 hexadecimal digits.", valueName: "id"),
        transform: { ValueText.trimmed($0).lowercased() })
    var trace: String?

    func validate() throws {
        guard let trace else { return }
        if files.isEmpty { throw ValidationError("--trace needs a file with spans") }
        guard trace.utf8.count == 32, trace.allSatisfy({ "0"..."9" ~= $0 || "a"..."f" ~= $0 }) else {
            throw ValidationError("“\(trace)” is not a valid trace id: write 32 digits from 0 to 9 and a to f")
        }
    }

    func run(in registry: ModuleRegistry) throws {
        guard !files.isEmpty else { return try printText(SpanName.markdown) }
        var reader = SpanReader(trace: trace)
        for file in files {
            let unreadable = try reader.read(file)
            if unreadable > 0 {
                let message = "\(file): \(unreadable) lines are not valid OTLP JSON and were skipped"
                report(SpanReadingError(message: message), by: registry.daemon)
            }
        }
        let trees = SpanTree.all(of: reader.spans)
        guard !trees.isEmpty else {
            throw SpanReadingError(message: trace.map { "there are no spans of trace \($0)" } ?? "there are no spans")
        }
        try printText(trees.map(\.description).joined(separator: "\n"))
    }
}
