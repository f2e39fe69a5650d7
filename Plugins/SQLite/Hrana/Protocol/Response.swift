#if SQLite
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
    var relayed: [UInt8] {
        "\(status),\(error?.name ?? ""),\(baton?.text ?? ""),\(audited?.rawValue.description ?? "")\n".utf8 + body
    }

    /// Reads the leader's response; nil if it is malformed.
    init?(relayed bytes: [UInt8]) {
        guard let end = bytes.firstIndex(of: UInt8(ascii: "\n")) else { return nil }
        let fields = String(decoding: bytes[..<end], as: UTF8.self)
            .split(separator: ",", omittingEmptySubsequences: false).map(String.init)
        guard fields.count == 4, let status = Int(fields[0]), (200...599).contains(status) else { return nil }
        self.init(
            status: status, body: Array(bytes[(end + 1)...]),
            error: fields[1].isEmpty ? nil : HranaError.Code(name: fields[1]), baton: Baton(fields[2]),
            audited: Int(fields[3]).flatMap(AuditedOutcome.init(rawValue:)))
    }
}
#endif
