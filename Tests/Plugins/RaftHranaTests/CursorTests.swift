#if SQLite
import Foundation
import RaftCore
import RaftDaemon
import Synchronization
import TestHelpers
import Testing

@testable import RaftHrana
@testable import RaftSQLite

/// Returns a query for rows of about 100 KB that begin with their number. Ten fit into a result, and six on a page.
func numbers(_ count: Int) -> String {
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(count)) "
        + "SELECT i, hex(zeroblob(50000)) FROM n"
}

/// Returns the first value of each row among the entries of a cursor, and the type of each other entry.
func outline(ofEntries text: String) -> [String] {
    text.utf8.split(separator: UInt8(ascii: "\n")).map { line in
        let entry = Reply(status: 200, text: String(decoding: line, as: UTF8.self))
        return entry.value(at: "row.0.value") ?? entry.value(at: "type") ?? "baton"
    }
}

func outline(ofStepWithRows count: Int) -> [String] { ["step_begin"] + (0..<count).map { "\($0 + 1)" } + ["step_end"] }

extension Cluster {
    /// The number of cursors with pages on both members.
    var cursors: Int {
        get async {
            var count = 0
            for node in nodes { count += (try? await node.read(.stale) { $0.machine.cursors.count }) ?? 1000 }
            return count
        }
    }
}

@Suite("Streaming from the cursor of Hrana", .timeLimit(.minutes(2)))
struct HranaCursorTests {
    private func open(_ steps: [String], at gateway: HranaGateway) async -> (response: Response, body: PagedBody?) {
        let request = Array("{\(batch(steps))}".utf8)
        let response = await gateway.router.serve(request, to: .cursor, as: .write, memory: gateway.makeShare())
        return (response, gateway.router.pagedBody(of: response))
    }

    private func parts(of body: PagedBody?) async -> [String] {
        var parts: [String] = []
        while let part = await body?.nextPart(), !part.isEmpty { parts.append(String(decoding: part, as: UTF8.self)) }
        return parts
    }

    @Test(
        "Steps beyond the limit of a response arrive in order and in bounded parts, also through the relay",
        .slow, arguments: [false, true], ["SELECT 1 WHERE 0", "BEGIN", "BEGIN IMMEDIATE"])
    func steps(isLeader: Bool, first: String) async throws {
        var limits = Limits()
        limits.responseBytes = 1200 << 10
        try await Cluster.run(limits: limits) { cluster in
            let steps = [first, numbers(23), "SELEC", numbers(2), "SELECT 1"].map { step($0) }
            let unwanted = #"{"stmt":{"sql":"\#(numbers(2))","want_rows":false}}"#
            let parts = await parts(of: open(steps + [unwanted], at: isLeader ? cluster.leader : cluster.follower).body)
            let results = [0, 23, nil, 2, 1, 0].map { $0.map(outline(ofStepWithRows:)) ?? ["step_error"] }
            #expect(outline(ofEntries: parts.joined()) == ["baton"] + results.joined())
            #expect(parts.allSatisfy { $0.utf8.count < limits.responseBytes })
            #expect(await eventually { await cluster.cursors == 0 })
        }
    }

    @Test("A transaction continues with its baton, and commits, while its rows are unread")
    func unreadRows() async throws {
        try await Cluster.run { cluster in
            let (response, body) = await open([step("BEGIN IMMEDIATE"), step(numbers(12))], at: cluster.follower)
            let reply = await cluster.follower.post([insert, execute("COMMIT")], baton: response.baton?.text)
            #expect(reply.codes == [nil, nil])
            #expect(outline(ofEntries: await parts(of: body).joined()).dropFirst(3) == outline(ofStepWithRows: 12)[...])
        }
    }

    @Test("A lost page ends the cursor with an error that invites no retry of its writes")
    func lostPage() async throws {
        try await Cluster.run { cluster in
            let (_, body) = await open([step("BEGIN"), step(numbers(12)), step("COMMIT")], at: cluster.follower)
            cluster.link.failure.withLock { $0 = RaftError(.notLeader, "no leader", outcome: .rejected) }
            let parts = await parts(of: body)
            #expect(outline(ofEntries: parts.joined()).suffix(2) == ["10", "error"])
            #expect(Reply(status: 200, text: parts.last ?? "").value(at: "error.code") == "OUTCOME_UNKNOWN")
        }
    }

    @Test("With release 0.1.0 at either end of the relay, a response is whole")
    func formerRelease() async throws {
        try await Cluster.run { cluster in
            // This leader knows only the kinds of requests that such a follower sends.
            let relay = GatewayRelay { bytes, role, _ throws(RaftError) in
                await cluster.leader.serveRelayed(bytes[0] <= 1 ? bytes : [.max], role: role)
            }
            let follower = try HranaGateway(cluster.nodes[1], relay: relay)
            let running = Task { await follower.run() }
            defer { running.cancel() }
            let (response, body) = await open([step("BEGIN"), step(numbers(12))], at: follower)
            #expect(body == nil)
            let entries = outline(ofEntries: String(decoding: response.body, as: UTF8.self))
            #expect(entries.dropFirst(3) == outline(ofStepWithRows: 12)[...])
        }
    }

    @Test(
        "A relayed response whose gaps do not fit its body is malformed",
        arguments: ["", "c 1", "c 1 0 x", "c 4 0 1", "c 2 0 1 1 1 1", "c -1 0 1"])
    func malformedGaps(field: String) {
        #expect(Response(relayed: Array("200,,,,\(field)\nabc".utf8)) == nil)
    }
}
#endif
