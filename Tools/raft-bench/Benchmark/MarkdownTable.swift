/// The lines of a table in Markdown.
enum MarkdownTable {
    /// Returns the two lines above the rows.
    static func head(_ columns: [String]) -> String {
        row(columns) + "\n|" + columns.map { _ in "---|" }.joined()
    }

    static func row(_ cells: [String]) -> String { "| " + cells.joined(separator: " | ") + " |" }
}
