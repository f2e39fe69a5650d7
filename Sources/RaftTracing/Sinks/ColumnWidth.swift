/// The width to which the cells of a column of plain text are padded.
///
/// It is that of the widest cell. But a cell that is far wider than the others does not count, and moves the rest of
/// its line to the right. Otherwise the text would grow with the product of the lines and that cell.
package struct ColumnWidth {
    /// The width up to which every cell counts. A wider one counts if it has at most twice the mean of its column.
    private static let alignedWidth = 64

    private let width: Int

    package init(of cells: [String]) {
        let widths = cells.map(\.count)
        let limit = max(Self.alignedWidth, 2 * widths.reduce(0, +) / max(1, widths.count))
        width = widths.filter { $0 <= limit }.max() ?? 0
    }

    /// Returns the cell with spaces after it, up to this width.
    package func pad(_ cell: String) -> String { cell + String(repeating: " ", count: max(0, width - cell.count)) }
}
