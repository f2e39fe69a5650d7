import RaftTracing

/// A table in plain text. Columns are as wide as their widest cell, with two spaces between them.
struct TextTable {
    private let heads: [String]
    private var rows: [[String]] = []

    init(_ heads: String...) { self.heads = heads }
    init(heads: [String]) { self.heads = heads }

    /// Adds a row. Escapes line ends, because cells may contain text from any client.
    mutating func add(_ cells: [String]) { rows.append(cells.map(EscapedText.line)) }

    var text: String {
        var widths = heads.map(\.count)
        for row in rows {
            for (column, cell) in row.enumerated() where column < widths.count {
                widths[column] = max(widths[column], cell.count)
            }
        }
        var text = ""
        for row in [heads] + rows {
            var line = ""
            for (column, cell) in row.enumerated() {
                line += cell
                // The last cell needs no padding.
                if column + 1 < row.count, column < widths.count {
                    line += String(repeating: " ", count: widths[column] - cell.count + 2)
                }
            }
            text += line + "\n"
        }
        return text
    }
}
