import RaftTracing

/// A table in plain text, with two spaces between its columns.
struct TextTable {
    private let heads: [String]
    private var rows: [[String]] = []

    init(_ heads: String...) { self.heads = heads }
    init(heads: [String]) { self.heads = heads }

    /// Adds a row. Escapes line ends, because cells may contain text from any client.
    mutating func add(_ cells: [String]) { rows.append(cells.map(EscapedText.line)) }

    var text: String {
        let widths = heads.indices.map(width)
        var text = ""
        for row in [heads] + rows {
            var line = ""
            for (column, cell) in row.enumerated() {
                // The last cell needs no padding.
                line += column + 1 < row.count && column < widths.count ? widths[column].pad(cell) + "  " : cell
            }
            text += line + "\n"
        }
        return text
    }

    private func width(ofColumn column: Int) -> ColumnWidth {
        ColumnWidth(of: [heads[column]] + rows.compactMap { column < $0.count ? $0[column] : nil })
    }
}
