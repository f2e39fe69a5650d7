#if SQLite
import RaftMembership
import RaftSQLite

/// The response to an HTTP request.
struct Response {
    var status = 200
    var body: [UInt8] = []
    /// The code of a denied statement, or else of the first error, for metrics, traces and the audit log.
    var error: HranaError.Code?
    /// The baton in the body.
    var baton: Baton?
    /// The outcome of the statements that need the role `operate`, for the audit log; nil if none has run.
    var audited: AuditedOutcome?
    /// The rows that belong into the body, but are still in a cursor; nil if the body is complete.
    var pagedRows: PagedRows?
}

/// The rows of a response that are in the pages of an `SQLCursor`.
struct PagedRows {
    /// The pages whose rows belong at one offset of the body.
    struct Gap {
        var offset: Int
        var pages: Range<Int>
    }

    var cursor: SQLCursor.ID
    /// The gaps, by rising offsets.
    var gaps: [Gap]
    /// The member that has the cursor; nil for this one.
    var holder: NodeID?
}

extension PagedRows {
    /// The cursor, and three numbers for each gap, separated by spaces.
    fileprivate var relayed: String {
        cursor + gaps.map { " \($0.offset) \($0.pages.lowerBound) \($0.pages.count)" }.joined()
    }

    /// Reads the leader's text; nil if it is malformed.
    fileprivate init?(relayed text: String, bodyBytes: Int) {
        let words = text.split(separator: " ")
        let numbers = words.dropFirst().compactMap { UInt32($0).map { Int($0) } }
        guard words.count == numbers.count + 1, numbers.count.isMultiple(of: 3) else { return nil }
        let gaps = stride(from: 0, to: numbers.count, by: 3).map { start in
            Gap(offset: numbers[start], pages: numbers[start + 1]..<numbers[start + 1] + numbers[start + 2])
        }
        let offsets = gaps.map(\.offset) + [bodyBytes]
        guard offsets == offsets.sorted() else { return nil }
        self.init(cursor: String(words[0]), gaps: gaps)
    }
}

/// The outcome of a statement that needs the role `operate`. A request has the greatest one of its statements.
enum AuditedOutcome: Int {
    case rejected, unknown, done

    /// Creates the outcome of a statement that has failed.
    init(of error: SQLError) { self = error.code == .outcomeUnknown ? .unknown : .rejected }
}

extension Response {
    /// Creates the response to a request of which nothing has run. It closes the request's stream.
    init(rejecting error: HranaError) {
        var json = JSONWriter()
        json.write(error)
        self.init(status: error.code.status, body: json.bytes, error: error.code)
    }

    /// The response as the leader sends it to the member that has relayed the request: a line of fields, and the body.
    ///
    /// Release 0.1.0 knows only the first four fields, and never asks for a response with paged rows.
    var relayed: [UInt8] {
        let fields = ["\(status)", error?.name ?? "", baton?.text ?? "", audited?.rawValue.description ?? ""]
        return ((fields + (pagedRows.map { [$0.relayed] } ?? [])).joined(separator: ",") + "\n").utf8 + body
    }

    /// Reads the leader's response; nil if it is malformed.
    init?(relayed bytes: [UInt8]) {
        guard let end = bytes.firstIndex(of: UInt8(ascii: "\n")) else { return nil }
        let fields = String(decoding: bytes[..<end], as: UTF8.self)
            .split(separator: ",", omittingEmptySubsequences: false).map(String.init)
        guard (4...5).contains(fields.count), let status = Int(fields[0]), (200...599).contains(status) else {
            return nil
        }
        self.init(
            status: status, body: Array(bytes[(end + 1)...]),
            error: fields[1].isEmpty ? nil : HranaError.Code(name: fields[1]), baton: Baton(fields[2]),
            audited: Int(fields[3]).flatMap(AuditedOutcome.init(rawValue:)))
        guard fields.count == 5 else { return }
        guard let rows = PagedRows(relayed: fields[4], bodyBytes: body.count) else { return nil }
        pagedRows = rows
    }
}
#endif
