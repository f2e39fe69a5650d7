import RaftPlatform

/// The destination of results. Each is printed at once, also into a pipe.
struct Printer: Sendable {
    var format = OutputFormat.text

    func show(_ text: String, _ json: JSONResult) throws {
        print(format == .json ? try json.line() : text)
        fflush(nil)
    }

    /// Prints the head of a table in Markdown.
    func showHead(_ columns: [String]) {
        guard format == .text else { return }
        print(BenchTable.markdown(columns) + "\n" + BenchTable.markdown(columns.map { _ in "---" }))
        fflush(nil)
    }
}
