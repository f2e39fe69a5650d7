#if SQLite
import Foundation
import RaftCore
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("The formats of SQL in earlier and later releases")
    struct SQLFormatTests {
        @Test("A kept database has its rows", arguments: KeptData.releases, KeptData.Source.allCases)
        func rows(release: String, source: KeptData.Source) async throws {
            let kept = try await KeptData("sql", source, of: release)
            // With another SQLite, a node applies no kept entry, and answers only stale reads (rule C17).
            if source != .directory {
                let restored = try await kept.run("restore", source.rawValue)
                if source == .archive, restored.complains(of: "and this program has SQLite") {
                    #expect(try await kept.run("log", "archive").output.contains("DELETE FROM item"))
                    return
                }
                try #require(restored.code == 0, "\(restored.error)")
            }
            let halt = try await kept.start().halt
            #expect(halt == nil || halt?.cause == .library)
            let query = "SELECT group_concat(quote(value), ' ') FROM (SELECT value FROM item ORDER BY id)"
            let rows = try await kept.ask("sql", "--consistency=stale", "--output=json", query)
            #expect(rows.contains(#""'new' X'00FF' NULL -7 1.5 'text'""#))
            // Its pages have got checksums, for which each reserves 8 bytes.
            try await kept.cluster.stop(1)
            #expect(try kept.read("1/state.sqlite")[20] == 8)
        }

        static let formats = [
            LaterFormat("the records in the database", of: "sql", .logIsOpen) { kept in
                // The record has its version, a term and an index, and then the cluster.
                let cluster = try kept.read("1.mark").subdata(in: 16..<32)
                try kept.change("1/state.sqlite") {
                    for place in $0.places(of: cluster) {
                        $0[place.lowerBound - 20] = 9
                        $0.sealPage(containing: place.lowerBound)
                    }
                }
            },
            LaterFormat("the snapshot of a database", of: "sql", .restore("backup")) {
                try $0.raiseVersionInBackup(at: 4)
            },
        ]

        @Test(
            "A later format is refused, is not taken for corruption, and changes no file (L13)", .slow,
            arguments: formats)
        func later(format: LaterFormat) async throws { try await format.expectRefusal() }
    }
}
#endif
