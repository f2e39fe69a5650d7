import RaftTracing

/// A table in plain text. Columns are as wide as their widest cell, with two spaces between them.
///
/// A cell that is far wider than the others of its column does not count, and moves the rest of its row to the right.
/// Otherwise the text would grow with the product of the rows and that cell.
struct TextTable {
    private struct Cell {
        let column: Int
        /// The end of its text in `bytes`.
        let end: Int
        /// The number of its characters.
        let width: Int
        let endsRow: Bool
    }

    /// The text of all cells, in one buffer, because a query may have millions.
    private var bytes: [UInt8] = []
    private var cells: [Cell] = []
    /// The width of each column in the rows that were taken, up to `ColumnWidth.aligned`.
    private var earlierWidths: [Int]

    init(_ heads: String...) { self.init(heads: heads) }

    init(heads: [String]) {
        earlierWidths = heads.map { _ in 0 }
        for (column, head) in heads.enumerated() {
            bytes += head.utf8
            cells.append(Cell(column: column, end: bytes.count, width: head.count, endsRow: column == heads.count - 1))
        }
    }

    /// Adds a row. Escapes line ends, because cells may contain text from any client.
    mutating func add(_ row: [some CustomStringConvertible]) {
        for (column, cell) in row.enumerated() {
            let start = bytes.count
            EscapedText.append(cell.description, .text, to: &bytes)
            // Counting the characters of a string is slow, and in escaped ASCII each byte is one.
            let width = bytes.withUnsafeBufferPointer { bytes in
                let text = UnsafeBufferPointer(rebasing: bytes[start...])
                return text.reduce(0, |) < 0x80 ? text.count : String(decoding: text, as: UTF8.self).count
            }
            cells.append(Cell(column: column, end: bytes.count, width: width, endsRow: column == row.count - 1))
        }
    }

    var text: String { String(decoding: lines(widths: widths), as: UTF8.self) }

    /// Removes the rows and returns their text, for a table that is printed in parts. Later columns may be wider.
    mutating func takeLines() -> [UInt8] {
        let widths = widths
        defer {
            earlierWidths = widths.map { min($0, ColumnWidth.aligned) }
            bytes.removeAll(keepingCapacity: true)
            cells.removeAll(keepingCapacity: true)
        }
        return lines(widths: widths)
    }

    private var widths: [Int] {
        var totals = earlierWidths.map { _ in (width: 0, cells: 0) }
        for cell in cells where cell.column < totals.count {
            totals[cell.column].width += cell.width
            totals[cell.column].cells += 1
        }
        let limits = totals.map { ColumnWidth.limit(total: $0.width, cells: $0.cells) }
        var widths = earlierWidths
        for cell in cells where cell.column < limits.count && cell.width <= limits[cell.column] {
            widths[cell.column] = max(widths[cell.column], cell.width)
        }
        return widths
    }

    private func lines(widths: [Int]) -> [UInt8] {
        func padding(after cell: Cell) -> Int {
            cell.endsRow ? 1 : cell.column < widths.count ? max(0, widths[cell.column] - cell.width) + 2 : 0
        }
        var lines = [UInt8](repeating: UInt8(ascii: " "), count: cells.reduce(bytes.count) { $0 + padding(after: $1) })
        lines.withUnsafeMutableBytes { lines in
            bytes.withUnsafeBytes { bytes in
                var start = 0
                var position = 0
                for cell in cells {
                    let text = UnsafeRawBufferPointer(rebasing: bytes[start..<cell.end])
                    UnsafeMutableRawBufferPointer(rebasing: lines[position...]).copyMemory(from: text)
                    start = cell.end
                    position += text.count + padding(after: cell)
                    if cell.endsRow { lines[position - 1] = UInt8(ascii: "\n") }
                }
            }
        }
        return lines
    }
}
