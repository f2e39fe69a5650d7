import RaftPlatform

/// The destination of results. Each is printed at once, also into a pipe.
struct Printer: Sendable {
    var format = OutputFormat.text
    /// A file to which each result is also appended as a line of JSON.
    var file: String?

    func show(_ text: String, _ json: JSONResult) throws {
        print(format == .json ? try json.line() : text)
        fflush(nil)
        try append(try json.line() + "\n")
    }

    /// Prints the head of a table in Markdown.
    func showHead(_ columns: [String]) {
        guard format == .text else { return }
        print(BenchTable.markdown(columns) + "\n" + BenchTable.markdown(columns.map { _ in "---" }))
        fflush(nil)
    }

    /// Appends text to the file, if there is one.
    func append(_ text: String) throws(BenchError) {
        guard let file else { return }
        guard let stream = fopen(file, "ae"), case let written = fputs(text, stream), fclose(stream) == 0, written >= 0
        else { throw BenchError("cannot write to \(file): \(String(cString: strerror(errno)))") }
    }

    /// Measures and prints the rows of a table.
    ///
    /// Rows can take minutes. So one that fails does not end the others: this throws after the last one.
    func showRows<Row: TableRowName>(
        _ rows: [Row], measure: (Row, _ show: (TableRow) throws -> Void) async throws -> Void
    )
        async throws
    {
        var failed: [String] = []
        for row in rows {
            do {
                try await measure(row) { try show($0.text, $0.json(of: row.rawValue)) }
            } catch {
                let line = "raft-bench: row \(row.rawValue): \(error)\n"
                _ = write(STDERR_FILENO, line, line.utf8.count)
                failed.append(row.rawValue)
            }
        }
        guard failed.isEmpty else { throw BenchError("these rows have failed: \(failed.joined(separator: ", "))") }
    }
}

/// The name of a part of a table that can be measured alone.
protocol TableRowName: RawRepresentable<String>, CaseIterable, Equatable, Sendable {}

extension TableRowName {
    /// Returns the rows with these names in the order of the table, or all rows if the list is empty.
    static func named(_ names: [String]) throws(BenchError) -> [Self] {
        if let unknown = names.first(where: { Self(rawValue: $0) == nil }) {
            let known = allCases.map(\.rawValue).joined(separator: ", ")
            throw BenchError("this table has no row '\(unknown)': use \(known)", isUsage: true)
        }
        return allCases.filter { names.isEmpty || names.contains($0.rawValue) }
    }
}
