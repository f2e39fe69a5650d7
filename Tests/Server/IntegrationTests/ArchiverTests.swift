import Foundation
import RaftBackups
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

extension ProcessCluster {
    fileprivate func startArchiver(_ options: String...) throws -> ChildProcess {
        try ChildProcess(
            [programPath("raftctl"), "archive", path("archive")] + options + endpoints(), errors: path("archiver.log"))
    }

    fileprivate var archiverLog: String { contents(of: path("archiver.log")) }

    /// Writes a key, waits until the archive can restore it, and returns its index.
    @discardableResult
    fileprivate func archiveWrite() async throws -> LogIndex {
        let index = try await poll("a write succeeds") { try? await client().put("key", "value") }
        try await waitUntil("entry \(index) is archived") {
            guard let folder = try? ArchiveFolder(path("archive")) else { return false }
            return try ArchiveCheck(folder).spans.last?.last ?? .zero >= index
        }
        return index
    }
}

extension RealProcesses {
    @Suite("Real processes, and their archiver")
    struct ArchiverTests {
        @Test("An archiver whose endpoints are all gone says so before its timeout", .slow)
        func noEndpoint() async throws {
            let cluster = try ProcessCluster.make(size: 1)
            let archiver = try cluster.startArchiver("--timeout", "1h")
            defer { archiver.kill() }
            try await waitUntil("it warns") { cluster.archiverLog.contains("warning: no leader has answered") }
        }

        @Test(
            "The archive equals the log after the leader and the archiver were killed, and all members know its end",
            .slow)
        func kills() async throws {
            let cluster = try await ProcessCluster.started(["raft.logRetained": "1000000"])
            var archiver = try cluster.startArchiver()
            defer { archiver.kill() }
            let first = try await cluster.archiveWrite()
            let old = try await cluster.leader()
            try await Writers.run([cluster.client()]) { writers in
                try await writers.goOn()
                cluster.kill(old)
                try await cluster.archiveWrite()
                archiver.kill()
                archiver = try cluster.startArchiver("--full-every", "2d")
                try await writers.goOn()
            }
            try cluster.start(old)
            let last = try await cluster.archiveWrite()
            let verified = try await cluster.raftctl([
                "archive", cluster.path("archive"), "--verify", "--max-age", "1h",
            ])
            #expect(verified.code == 0 && verified.output.hasPrefix("can restore from entry "), "\(verified.error)")
            try await waitUntil("a member reports the end") {
                var reported: [UInt64] = []
                for id in cluster.ids {
                    let text = try await cluster.client([id]).metricsText()
                    reported += text.split(separator: "\n").compactMap {
                        UInt64($0.trimmingPrefix("raft_archived_index "))
                    }
                }
                return reported.max() ?? 0 >= last.rawValue
            }
            try await waitUntil("the restarted member knows the time") {
                try await cluster.client([old]).clusterView().own.maintenance?.archive != nil
            }
            archiver.signal(SIGTERM)
            #expect(try await archiver.waitForExit() == 0)

            let folder = try ArchiveFolder(cluster.path("archive"))
            #expect(folder.backups.count == 1)
            let reader = folder.records(after: first)
            while let record = try reader.next() {
                let log = try await cluster.client().entries(from: record.firstIndex).entries
                #expect(log.prefix(through: record.lastIndex) == record.entries)
            }
            let stale = try await cluster.raftctl(["archive", folder.path, "--verify", "--max-age", "1ns"])
            #expect(stale.code == 1 && stale.complains(of: "older than"), "\(stale.error)")
        }

        @Test(
            "A frozen archiver fails no write and keeps no log; afterwards it reports the gap, and takes a backup",
            .slow)
        func frozen() async throws {
            let cluster = try await ProcessCluster.started(
                size: 1, ["raft.logRetained": "10", "raft.logPinnedBytes": "0"])
            let archiver = try cluster.startArchiver()
            defer { archiver.kill() }
            try await cluster.archiveWrite()
            let before = try await cluster.wait(for: 1)
            archiver.signal(SIGSTOP)
            let outcomes = try await Writers.run([cluster.client()]) { try await $0.goOn() }
            try await cluster.output(of: "snapshot")
            let after = try await cluster.wait(for: 1, "has purged its log") {
                $0.snapshotIndex > before.lastIndex && $0.snapshotIndex - $0.purgedIndex <= 10
            }
            #expect(outcomes.failed.isEmpty && after.term == before.term)

            archiver.signal(SIGCONT)
            try await cluster.archiveWrite()
            #expect(cluster.archiverLog.contains("is 10, so gaps") && cluster.archiverLog.contains("gap: entries"))
            let verified = try await cluster.raftctl(["archive", cluster.path("archive"), "--verify"])
            #expect(verified.code == 1 && verified.complains(of: "has a gap"), "\(verified.error)")
        }

        @Test("The archive of an idle cluster counts as current, and gets its pulses with the next write (H5)", .slow)
        func idle() async throws {
            let cluster = try await ProcessCluster.started(size: 1, ["raft.healthLimit": "1s"])
            let archiver = try cluster.startArchiver()
            defer { archiver.kill() }
            // The first write waits for the full backup.
            try await cluster.archiveWrite()
            let written = try await cluster.archiveWrite()
            let reported = try await poll("pulses count as archived") {
                let lines = try await cluster.client().metricsText().split(separator: "\n")
                let indexes = lines.compactMap { UInt64($0.trimmingPrefix("raft_archived_index ")) }
                return indexes.first { $0 > written.rawValue + 3 }
            }
            let end = try #require(try ArchiveFolder(cluster.path("archive")).lastEntry())
            #expect(end.lastIndex.rawValue < reported)
            try await cluster.archiveWrite()
            #expect(try ArchiveCheck(ArchiveFolder(cluster.path("archive"))).problems == [])
        }

        @Test("An archiver that can store nothing is reported as failing, and its archive as empty")
        func failing() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            try Data().write(to: URL(filePath: cluster.path("archive")))
            #expect(try await cluster.startArchiver().waitForExit() == 1)
            try await waitUntil("the metrics show it") {
                let text = try await cluster.client().metricsText()
                return text.contains("raft_archived_index 0\n") && text.contains("raft_archiver_failing 1\n")
            }
            #expect(try await cluster.raftctl(["status"]).output.contains("the archiver is failing: it has stopped"))
        }

        @Test("The archiver stops when the disks were rolled back", .slow)
        func setBack() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            try await cluster.stop(1)
            for suffix in ["", ".mark"] {
                try FileManager.default.copyItem(
                    atPath: cluster.path("1" + suffix), toPath: cluster.path("old" + suffix))
            }
            try cluster.start(1)
            let archiver = try cluster.startArchiver()
            defer { archiver.kill() }
            try await cluster.archiveWrite()
            try await cluster.archiveWrite()
            cluster.kill(1)
            try cluster.moveData("1", to: "lost")
            try cluster.moveData("old", to: "1")
            try cluster.start(1)
            try await Writers.run([cluster.client()]) { try await $0.goOn() }
            #expect(try await archiver.waitForExit() == 4)
            #expect(cluster.archiverLog.contains("were rolled back"))
        }

        @Test("A new cluster gets its own folder, and the operator must name one", .slow)
        func newCluster() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            let archiver = try cluster.startArchiver("--no-entries", "--keep", "1")
            defer { archiver.kill() }
            try await waitUntil("a backup is taken") { cluster.archiverLog.contains("full backup through") }
            let old = try ArchiveFolder(cluster.path("archive")).path
            cluster.kill(1)
            try cluster.moveData("1", to: "lost")
            try cluster.start(1)
            try await waitUntil("another one is taken") {
                cluster.archiverLog.ranges(of: "full backup through").count == 2
            }
            let verified = try await cluster.raftctl(["archive", cluster.path("archive"), "--verify"])
            #expect(verified.code == 1 && verified.complains(of: "2 clusters", old), "\(verified.error)")
            #expect(try await cluster.raftctl(["archive", old, "--verify"]).code == 0)
            #expect(try ArchiveFolder(old).files.isEmpty && cluster.archiverLog.contains("is new, and"))
            #expect(try await !cluster.client().metricsText().contains("raft_archived_index"))
        }
    }
}
