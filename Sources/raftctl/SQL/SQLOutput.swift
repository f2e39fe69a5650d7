#if SQLite
import RaftClient
import RaftSQLite
import RaftTracing

/// The results of `raftctl sql` as tables or as JSON, written page by page so that memory stays bounded.
struct SQLOutput {
    let format: OutputFormat
    /// Returns the rows on a page of the cursor.
    var fetch: (_ page: Int) async throws(Failure) -> [[SQLValue]] = { _ in [] }
    var write: ([UInt8]) throws(Failure) -> Void = StandardOutput.write

    /// - Parameter index: The log index of a command, which only JSON shows.
    func show(_ results: [SQLResult], index: UInt64? = nil) async throws(Failure) {
        switch format {
        case .text: try await showTables(of: results.filter { !$0.columns.isEmpty })
        case .json: try await showJSON(of: results, index: index)
        }
    }

    private func showTables(of results: [SQLResult]) async throws(Failure) {
        for (position, result) in results.enumerated() {
            if position > 0 { try write([UInt8(ascii: "\n")]) }
            var table = TextTable(heads: result.columns.map(EscapedText.line))
            for row in result.rows { table.add(row) }
            for page in result.pages {
                // A result may have no rows before its pages, and its heads must still be aligned with some.
                for row in try await fetch(page) { table.add(row) }
                try write(table.takeLines())
            }
            try write(table.takeLines())
        }
    }

    /// Writes what ``JSON/text(_:)`` would. That takes several times as long for rows, and needs them all at once.
    private func showJSON(of results: [SQLResult], index: UInt64?) async throws(Failure) {
        var json = Array(#"{"index":\#(index?.description ?? "null"),"results":["#.utf8)
        for (position, result) in results.enumerated() {
            if position > 0 { json.append(UInt8(ascii: ",")) }
            json += #"{"changes":\#(result.changes),"columns":"#.utf8
            try Self.append(result.columns.map(SQLValue.text), to: &json)
            json += #","lastRowID":\#(result.lastRowID),"rows":["#.utf8
            var isFirst = true
            func append(_ rows: [[SQLValue]]) throws(Failure) {
                for row in rows {
                    if !isFirst { json.append(UInt8(ascii: ",")) }
                    isFirst = false
                    try Self.append(row, to: &json)
                }
            }
            try append(result.rows)
            for page in result.pages {
                try write(json)
                json.removeAll(keepingCapacity: true)
                try append(try await fetch(page))
            }
            json += "]}".utf8
        }
        try write(json + "]}\n".utf8)
    }

    private static func append(_ row: [SQLValue], to json: inout [UInt8]) throws(Failure) {
        json.append(UInt8(ascii: "["))
        for (column, value) in row.enumerated() {
            if column > 0 { json.append(UInt8(ascii: ",")) }
            switch value {
            case .null: json += "null".utf8
            case .integer(let number): json += number.description.utf8
            case .real(let number) where number.isFinite:
                json += number.description.utf8
                if json.suffix(2).elementsEqual(".0".utf8) { json.removeLast(2) }
            // JSON has short escapes for a backspace and a form feed, which `EscapedText` does not use.
            case .text(let text) where !text.utf8.contains { $0 == 0x08 || $0 == 0x0C }:
                json.append(UInt8(ascii: "\""))
                EscapedText.append(text, .json, to: &json)
                json.append(UInt8(ascii: "\""))
            case .blob: json += #"{"blob":"\#(Substring(value.description.utf8.dropFirst(2).dropLast()))"}"#.utf8
            case .real, .text: json += try JSON.text(value).utf8
            }
        }
        json.append(UInt8(ascii: "]"))
    }
}
#endif
