import RaftTracing

/// A table in plain text. Columns are as wide as their widest cell, with two spaces between them.
///
/// A cell that is far wider than the others of its column does not count, and moves the rest of its row to the right.
/// Otherwise the text would grow with the product of the rows and that cell.
struct TextTable {
    /// The width up to which every cell counts. A wider one counts if it has at most twice the mean of its column.
    private static let alignedWidth = 64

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
                line += cell
                // The last cell needs no padding.
                if column + 1 < row.count, column < widths.count {
                    line += String(repeating: " ", count: max(0, widths[column] - cell.count) + 2)
                }
            }
            text += line + "\n"
        }
        return text
    }

    private func width(ofColumn column: Int) -> Int {
        let widths = [heads[column].count] + rows.compactMap { column < $0.count ? $0[column].count : nil }
        let limit = max(Self.alignedWidth, 2 * widths.reduce(0, +) / widths.count)
        return widths.filter { $0 <= limit }.max() ?? 0
    }
}
