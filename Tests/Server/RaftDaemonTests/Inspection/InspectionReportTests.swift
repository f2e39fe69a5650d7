import Foundation
import RaftCore
import RaftMembership
import RaftDaemon
import RaftStorageLMDB
import Testing

@Suite("The output of an inspection")
struct InspectionReportTests {
    @Test("It shows the snapshot's position, size and configuration, and whether its body is intact")
    func snapshot() async throws {
        try await withTemporaryDirectory { directory in
            let data = "\(directory)/data"
            let membership = try Membership(
                members: [Membership.Record(member: Member(id: 1, incarnation: 5), addresses: ["unix:/1"])], voters: [1]
            )
            // The checksum of an empty body is zero.
            let snapshot = Snapshot(
                last: LogID(term: 3, index: 12), cluster: ClusterID(high: 1, low: 2),
                configuration: LoggedMembership(id: LogID(term: 1, index: 4), membership: membership))
            let storage = try StorageProvider.lmdb(at: data).open(StorageContext(node: 1, clusterName: "test"))
            let store = try #require(storage.snapshots)
            try store.create().finish(as: snapshot)
            try storage.commit([StorageBatch(snapshot: snapshot, purgeThrough: snapshot.last)])
            storage.close()

            let report = try InspectionReport.lmdb(data)
            #expect(report.isIntact)
            #expect(
                report.text.contains(
                    "snapshot      through 12@3, 0 bytes, configuration of entry 4@1, checksum 00000000 matches\n"))
            #expect(report.text.contains("membership    of entry 4@1\n"))
            #expect(report.log?.membership.map(\.role) == ["voter"])
            #expect(try report.json().contains("\"isIntact\" : true"))

            for name in try FileManager.default.contentsOfDirectory(atPath: data) where name.hasPrefix("snapshot-") {
                try FileManager.default.removeItem(atPath: "\(data)/\(name)")
            }
            let corrupt = try InspectionReport.lmdb(data)
            #expect(!corrupt.isIntact)
            #expect(corrupt.text.contains("snapshot      through 12@3, 0 bytes, configuration of entry 4@1, corrupt\n"))
            #expect(try corrupt.json().contains("\"isIntact\" : false"))
        }
    }
}
