/// The rule for the width of a column of plain text.
///
/// A column is as wide as its widest cell. But a cell that is far wider than the others does not count, and moves the
/// rest of its line to the right. Otherwise the text would grow with the product of the lines and that cell.
package enum ColumnWidth {
    /// The width up to which every cell counts. A wider one counts if it has at most twice the mean of its column.
    package static let aligned = 64

    /// Returns the width above which a cell does not count, given the sum of the widths of a column's cells.
    package static func limit(total: Int, cells: Int) -> Int { max(aligned, 2 * total / max(1, cells)) }

    /// Returns the width of a column whose cells have these widths.
    package static func fitting(_ widths: [Int]) -> Int {
        let limit = limit(total: widths.reduce(0, +), cells: widths.count)
        return widths.filter { $0 <= limit }.max() ?? 0
    }
}
