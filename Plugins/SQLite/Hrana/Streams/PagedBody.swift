#if SQLite
import RaftCore
import RaftSQLite

/// The body of a response of `/v3/cursor` with ``PagedRows``, in parts. It holds one page at a time.
///
/// All steps have run by then. So the baton at its start is final, and a slow client holds no lock and no snapshot.
actor PagedBody {
    private enum Part {
        case bytes(Range<Int>)
        case pages(Range<Int>)
    }

    private let body: [UInt8]
    private let pages: CursorPages
    /// The parts that remain, in reverse order. None is empty.
    private var parts: [Part] = []

    init(_ body: [UInt8], filling gaps: [PagedRows.Gap], from pages: CursorPages) {
        self.body = body
        self.pages = pages
        var end = body.count
        for gap in gaps.reversed() + [PagedRows.Gap(offset: 0, pages: 0..<0)] {
            if gap.offset < end { parts.append(.bytes(gap.offset..<end)) }
            if !gap.pages.isEmpty { parts.append(.pages(gap.pages)) }
            end = gap.offset
        }
    }

    deinit { Task { [pages] in await pages.close() } }

    /// Returns the next whole entries; no bytes at the end. If a page is lost, the last entry says so.
    func nextPart() async -> [UInt8] {
        switch parts.popLast() {
        case nil: return []
        case .bytes(let range): return Array(body[range])
        case .pages(let numbers):
            if numbers.count > 1 { parts.append(.pages(numbers.dropFirst())) }
            let page = await pages.entries(onPage: numbers.lowerBound)
            if page.error != nil { parts = [] }
            return page.body
        }
    }
}

/// The pages of one cursor, on this member or on the leader.
///
/// A request is the name of the cursor, and after a space the number of a page. Without a number, it closes the cursor.
struct CursorPages {
    /// Passes a request to ``serve(_:on:)`` on the member that has the cursor. Returns nil for a malformed response.
    typealias Send = @Sendable (_ request: [UInt8]) async throws(RaftError) -> Response?

    private let cursor: SQLCursor.ID
    private let send: Send

    init(of cursor: SQLCursor.ID, send: @escaping Send) {
        self.cursor = cursor
        self.send = send
    }

    /// Returns a response whose body has an entry for each row, or one for its error.
    func entries(onPage number: Int) async -> Response {
        do {
            return try await send(Array("\(cursor) \(number)".utf8)) ?? Self.loss("the leader's response is malformed")
        } catch {
            return Self.loss(error.message)
        }
    }

    /// Closes the cursor. If that fails, it expires.
    func close() async { _ = try? await send(Array(cursor.utf8)) }

    static func serve(_ request: [UInt8], on node: any RaftNode<SQLiteMachine>) async -> Response {
        let words = String(decoding: request, as: UTF8.self).split(separator: " ")
        let cursor = String(words.first ?? "")
        guard let number = words.dropFirst().first.flatMap({ Int($0) }) else {
            await node.closeCursor(cursor, guarantee: .stale)
            return Response()
        }
        do {
            var json = JSONWriter()
            json.write(entriesOf: try await node.rows(onPage: number, ofCursor: cursor, guarantee: .stale))
            return Response(body: json.bytes)
        } catch {
            return loss(error.refusal(as: SQLError.self)?.message ?? error.message)
        }
    }

    /// After any other code, a client would repeat the writes among the steps.
    private static func loss(_ reason: String) -> Response {
        let error = HranaError(.outcomeUnknown, "the steps have run, but the rest of their results is lost: \(reason)")
        var json = JSONWriter()
        json.write(entryOf: error)
        return Response(body: json.bytes, error: error.code)
    }
}
#endif
