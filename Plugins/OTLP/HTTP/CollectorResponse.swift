import NIOCore
import NIOHTTP1

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// The result of one request, which decides what happens to its spans.
enum ExportOutcome: Equatable {
    /// The collector has taken all spans.
    case accepted
    /// The collector has dropped this many spans, and must not get the request again. With zero, it only warns.
    case rejected(spans: Int, reason: String)
    /// The request should be retried, and not before the delay, if the collector has named one.
    case retryable(reason: String, after: TimeAmount? = nil)
}

/// A response of the collector. Its body may be truncated.
struct CollectorResponse {
    var head: HTTPResponseHead
    var body: [UInt8] = []

    /// Returns what the response means, as OTLP/HTTP specifies it.
    /// - Parameters:
    ///   - spans: The number of spans in the request.
    ///   - secrets: The headers whose values must not appear in a reason.
    func outcome(spans: Int, secrets: HTTPHeaders, now: Date = Date()) -> ExportOutcome {
        // A proxy answers with HTML, or with nothing. The status then says enough.
        let body = ProtobufMessage(body[...])
        func quoting(_ message: String?) -> String {
            guard let message, !message.isEmpty else { return "" }
            return ": " + String(decoding: secrets.redacting(message).utf8.prefix(300), as: UTF8.self)
        }
        let code = head.status.code
        // The body of an error is a `google.rpc.Status`.
        var failure: String { "HTTP status \(code)\(quoting(body?.string(2)))" }
        switch code {
        case 200..<300:
            // The body is an `ExportTraceServiceResponse`.
            let partialSuccess = body?.messages(1).last
            let rejected = min(max(Int(clamping: partialSuccess?.integer(1) ?? 0), 0), spans)
            let message = quoting(partialSuccess?.string(2))
            guard rejected > 0 || !message.isEmpty else { return .accepted }
            return .rejected(spans: rejected, reason: "the collector rejected \(rejected) of \(spans) spans\(message)")
        case 429, 502, 503, 504:
            return .retryable(reason: failure, after: retryAfter(now: now))
        default:
            return .rejected(spans: spans, reason: failure)
        }
    }

    /// Returns the delay in `Retry-After`, which has seconds or a date; nil if there is no valid one.
    private func retryAfter(now: Date) -> TimeAmount? {
        guard let text = head.headers.first(name: "retry-after") else { return nil }
        if let seconds = UInt32(text) { return .seconds(Int64(seconds)) }
        guard let date = Self.date(text) else { return nil }
        return .seconds(Int64(min(max(date.timeIntervalSince(now), 0), Double(UInt32.max)).rounded(.up)))
    }

    /// Parses a date of HTTP, such as `Sun, 06 Nov 1994 08:49:37 GMT`.
    private static func date(_ text: String) -> Date? {
        let months = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(separator: " ")
        guard let match = text.wholeMatch(of: /\w{3}, (\d\d) (\w{3}) (\d{4}) (\d\d:\d\d:\d\d) GMT/) else { return nil }
        let (_, day, monthName, year, time) = match.output
        guard let month = months.firstIndex(of: monthName).map({ $0 + 1 }) else { return nil }
        return try? Date.ISO8601FormatStyle().parse("\(year)-\(month < 10 ? "0" : "")\(month)-\(day)T\(time)Z")
    }
}
