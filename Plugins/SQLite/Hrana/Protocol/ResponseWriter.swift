#if SQLite
import RaftSQLite

/// Encodes the results of a pipeline or a cursor as they arrive, within the limits on memory.
///
/// Results without columns are always written, so that `COMMIT` and `ROLLBACK` are reported however large the response
/// is. ``Request/maximumOperations`` bounds them.
struct ResponseWriter {
    /// The size up to which small values are counted together, because all threads share the budget.
    private static let batchBytes = 1024

    private let endpoint: Endpoint
    private let memory: MemoryBudget.Share
    private let limit: Int
    private var json = JSONWriter()
    /// The elements of `step_errors` of the current batch, which follow all its results.
    private var stepErrors = JSONWriter()
    /// The number of bytes that are counted in ``memory``.
    private var counted = 0
    private var firstError: HranaError.Code?
    private var gaps: [PagedRows.Gap] = []

    init(for endpoint: Endpoint, limit: Int, memory: MemoryBudget.Share) {
        self.endpoint = endpoint
        self.limit = limit
        self.memory = memory
        json.bytes.reserveCapacity(512)
        if endpoint == .pipeline { json.write(#""results":["#) }
    }

    /// Returns the response, in which the baton precedes the results.
    /// - Parameter cursor: The cursor with which the queries have run.
    mutating func finish(baton: Baton?, cursor: SQLCursor? = nil) -> Response {
        var start = JSONWriter()
        start.write(#"{"baton":"#)
        start.write(string: baton?.text)
        start.write(endpoint == .pipeline ? #","base_url":null,"# : ",\"base_url\":null}\n")
        if endpoint == .pipeline { json.write("]}") }
        json.bytes.insert(contentsOf: start.bytes, at: 0)
        memory.add(json.bytes.count - counted)
        let gaps = gaps.map { PagedRows.Gap(offset: start.bytes.count + $0.offset, pages: $0.pages) }
        let pagedRows = gaps.isEmpty ? nil : cursor?.finish().map { PagedRows(cursor: $0, gaps: gaps) }
        return Response(body: json.bytes, error: firstError, baton: baton, pagedRows: pagedRows)
    }

    // MARK: Operations

    /// Writes the response of an operation that has no result.
    mutating func writeDone(_ type: StaticString) {
        beginResponse(type)
        json.write("}}")
    }

    mutating func write(isAutocommit: Bool) {
        beginResponse("get_autocommit")
        json.write(#","is_autocommit":"#)
        json.write(bool: isAutocommit)
        json.write("}}")
    }

    /// Writes the response of `execute`. Writes nothing if it throws.
    mutating func write(_ result: SQLResult) throws(HranaError) {
        let start = json.bytes.count
        beginResponse("execute")
        json.write(#","result":"#)
        try writeResult(result, orTruncateTo: start)
        json.write("}}")
    }

    /// Writes the response of `describe`. Writes nothing if it throws.
    mutating func write(_ description: SQLDescription) throws(HranaError) {
        let start = json.bytes.count
        beginResponse("describe")
        json.write(#","result":{"params":["#)
        for name in description.parameters {
            json.separate()
            json.write(#"{"name":"#)
            json.write(string: name)
            json.write("}")
        }
        json.write("],")
        try write(columns: description.columns, types: description.declaredTypes, orTruncateTo: start)
        json.write(#","is_explain":"#)
        json.write(bool: description.isExplain)
        json.write(#","is_readonly":"#)
        json.write(bool: description.isReadOnly)
        json.write("}}}")
        try reserveMemory(orTruncateTo: start, hasChanged: false)
    }

    /// Writes the failure of an operation. A cursor reports it as the failure of its first step.
    mutating func write(_ error: HranaError) {
        guard endpoint == .pipeline else { return write(error, ofStep: 0) }
        let error = record(error)
        json.separate()
        json.write(#"{"type":"error","error":"#)
        json.write(error)
        json.write("}")
    }

    private mutating func beginResponse(_ type: StaticString) {
        json.separate()
        json.write(#"{"type":"ok","response":{"type":""#)
        json.write(type)
        json.write("\"")
    }

    // MARK: Batches

    mutating func beginBatch() {
        guard endpoint == .pipeline else { return }
        beginResponse("batch")
        json.write(#","result":{"step_results":["#)
        stepErrors.write(#"],"step_errors":["#)
    }

    mutating func endBatch() {
        guard endpoint == .pipeline else { return }
        json.bytes += stepErrors.bytes
        stepErrors = JSONWriter()
        json.write("]}}}")
    }

    /// Writes the result of a step. Writes nothing if it throws.
    mutating func write(_ result: SQLResult, ofStep step: Int) throws(HranaError) {
        let start = json.bytes.count
        guard endpoint == .cursor else {
            json.separate()
            try writeResult(result, orTruncateTo: start)
            stepErrors.separate()
            return stepErrors.write("null")
        }
        json.write(#"{"type":"step_begin","step":"#)
        json.write(number: step)
        json.write(",")
        try writeColumns(of: result, orTruncateTo: start)
        json.write("}\n")
        for row in result.rows {
            json.write(#"{"type":"row","row":"#)
            try write(row, of: result, orTruncateTo: start)
            json.write("}\n")
        }
        if !result.pages.isEmpty {
            gaps.append(PagedRows.Gap(offset: json.bytes.count, pages: result.pages))
        }
        json.write(#"{"type":"step_end","#)
        json.write(changesOf: result)
        json.write("}\n")
    }

    mutating func write(_ error: HranaError, ofStep step: Int) {
        let error = record(error)
        guard endpoint == .cursor else {
            json.separate()
            json.write("null")
            stepErrors.separate()
            return stepErrors.write(error)
        }
        json.write(#"{"type":"step_error","step":"#)
        json.write(number: step)
        json.write(#","error":"#)
        json.write(error)
        json.write("}\n")
    }

    mutating func writeSkippedStep() {
        guard endpoint == .pipeline else { return }
        json.separate()
        json.write("null")
        stepErrors.separate()
        stepErrors.write("null")
    }

    // MARK: Results

    private mutating func writeResult(_ result: SQLResult, orTruncateTo start: Int) throws(HranaError) {
        json.write("{")
        try writeColumns(of: result, orTruncateTo: start)
        json.write(#","rows":["#)
        for row in result.rows {
            json.separate()
            try write(row, of: result, orTruncateTo: start)
        }
        json.write("],")
        json.write(changesOf: result)
        json.write(#","rows_read":0,"rows_written":0,"query_duration_ms":0}"#)
    }

    private mutating func writeColumns(of result: SQLResult, orTruncateTo start: Int) throws(HranaError) {
        let hasChanged = result.changes > 0
        try write(columns: result.columns, types: result.declaredTypes, orTruncateTo: start, hasChanged: hasChanged)
        if !result.columns.isEmpty { try reserveMemory(orTruncateTo: start, hasChanged: hasChanged) }
    }

    private mutating func write(columns: [String], types: [String?], orTruncateTo start: Int, hasChanged: Bool = false)
        throws(HranaError)
    {
        if !columns.isEmpty {
            let bytes = columns.reduce(0) { $0 + JSONWriter.size(of: $1) }
            let typeBytes = types.reduce(0) { $0 + JSONWriter.size(of: $1 ?? "") }
            try reserveMemory(adding: bytes + typeBytes, orTruncateTo: start, hasChanged: hasChanged)
        }
        json.write(columns: columns, types: types)
    }

    private mutating func write(_ row: [SQLValue], of result: SQLResult, orTruncateTo start: Int) throws(HranaError) {
        json.write("[")
        for value in row {
            // Escapes make a text up to six times as large, and the buffer keeps its memory after a truncation.
            let bytes =
                switch value {
                case .text(let text) where text.utf8.count > Self.batchBytes: JSONWriter.size(of: text)
                case .blob(let blob): blob.count / 3 * 4
                default: 0
                }
            if size + bytes - counted > Self.batchBytes {
                try reserveMemory(adding: bytes, orTruncateTo: start, hasChanged: result.changes > 0)
            }
            json.separate()
            json.write(value: value)
        }
        json.write("]")
        guard size > limit || size - counted > Self.batchBytes else { return }
        try reserveMemory(orTruncateTo: start, hasChanged: result.changes > 0)
    }

    // MARK: Memory

    private var size: Int { json.bytes.count + stepErrors.bytes.count }

    /// - Parameter bytes: The size of what is written next.
    private mutating func reserveMemory(adding bytes: Int = 0) -> Bool {
        let size = size + bytes
        guard size <= limit, size <= counted || memory.reserve(size - counted) else { return false }
        counted = max(counted, size)
        return true
    }

    /// - Parameter hasChanged: Whether the statement has changed rows, so that the error must not invite a retry.
    private mutating func reserveMemory(adding bytes: Int = 0, orTruncateTo start: Int, hasChanged: Bool)
        throws(HranaError)
    {
        if reserveMemory(adding: bytes) { return }
        let isTooLarge = size + bytes > limit
        json.bytes.removeSubrange(start...)
        let reason = isTooLarge ? "the response would exceed \(limit) bytes" : "the gateway is out of memory for rows"
        if hasChanged { throw HranaError(.outcomeUnknown, "the statement has run, but its rows are lost: \(reason)") }
        let advice = "stream the rows from /v3/cursor, or raise gateways.hrana.maximumResponseBytes"
        throw isTooLarge ? HranaError(.tooBig, "\(reason): \(advice)") : HranaError(busy: reason)
    }

    /// Records an error for the metrics, and returns it, with a short message if the response is at its limit.
    private mutating func record(_ error: HranaError) -> HranaError {
        // An earlier error must not hide a denial from the audit log.
        if firstError == nil || error.code == .notAllowed { firstError = error.code }
        if reserveMemory() { return error }
        return HranaError(error.code, String(decoding: error.message.utf8.prefix(100), as: UTF8.self))
    }
}

extension JSONWriter {
    mutating func write(_ error: HranaError) {
        write(#"{"message":"#)
        write(string: error.message)
        write(#","code":"#)
        write(string: error.code.name)
        write("}")
    }

    /// Writes the entries of a cursor for the rows of a page.
    mutating func write(entriesOf rows: [[SQLValue]]) {
        for row in rows {
            write(#"{"type":"row","row":["#)
            for value in row {
                separate()
                write(value: value)
            }
            write("]}\n")
        }
    }

    /// Writes the entry with which a cursor ends early.
    mutating func write(entryOf error: HranaError) {
        write(#"{"type":"error","error":"#)
        write(error)
        write("}\n")
    }

    fileprivate mutating func write(columns: [String], types: [String?]) {
        write(#""cols":["#)
        for (index, name) in columns.enumerated() {
            separate()
            write(#"{"name":"#)
            write(string: name)
            write(#","decltype":"#)
            write(string: index < types.count ? types[index] : nil)
            write("}")
        }
        write("]")
    }

    fileprivate mutating func write(changesOf result: SQLResult) {
        write(#""affected_row_count":"#)
        write(number: result.changes)
        write(#","last_insert_rowid":""#)
        write(number: result.lastRowID)
        write("\"")
    }

    fileprivate mutating func write(value: SQLValue) {
        switch value {
        case .null: write(#"{"type":"null""#)
        case .integer(let number):
            write(#"{"type":"integer","value":""#)
            write(number: number)
            write("\"")
        case .real(let number):
            write(#"{"type":"float","value":"#)
            // JSON has no infinity, and SQLite no NaN. Like SQLite's own JSON, this writes a number that overflows.
            if number.isFinite { write(number: number) } else { write(number < 0 ? "-9e999" : "9e999") }
        case .text(let text):
            write(#"{"type":"text","value":"#)
            write(string: text)
        case .blob(let blob):
            write(#"{"type":"blob","base64":""#)
            Base64.encode(blob, into: &bytes)
            write("\"")
        }
        write("}")
    }
}
#endif
