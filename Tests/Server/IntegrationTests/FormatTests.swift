import Foundation
import RaftBackups
import RaftClient
import RaftCore
import RaftKeyValue
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

/// If a test of kept data fails, users cannot open their data either: change the code, and not the files.
///
/// `HandshakeTests` and `ClientHostileInputTests` have the handshakes of later releases.
extension RealProcesses {
    @Suite("The formats of earlier and later releases")
    struct FormatTests {
        @Test("The data of this release is kept")
        func isKept() async throws {
            let version = try await Ran.program("raftd", ["--version"]).output
            #expect(KeptData.releases.contains { version == "raftd \($0)\n" }, "run scripts/keep-formats.py")
        }

        @Test(
            "A kept store has its keys, history, leases and users", .slow, arguments: KeptData.releases,
            KeptData.Source.allCases)
        func store(release: String, source: KeptData.Source) async throws {
            try await expectStore("keyvalue", from: source, of: release)
        }

        #if SQLite
        @Test(
            "A kept store in the storage sqlite has its keys, history, leases and users", .slow,
            arguments: KeptData.releases, KeptData.Source.allCases)
        func storageSQLite(release: String, source: KeptData.Source) async throws {
            try await expectStore("storage-sqlite", from: source, of: release)
        }
        #endif

        private func expectStore(_ name: String, from source: KeptData.Source, of release: String) async throws {
            let kept = try await KeptData(name, source, of: release)
            try await kept.start(from: source)
            let long = String(repeating: "x", count: 1000)
            #expect(try await kept.ask("list") == "colour\tblue\nleased\theld\nlong\t\(long)")
            #expect(try await kept.ask("lease", "list") == "1\n3")
            #expect(try await kept.ask("lease", "show", "1").contains("leased"))
            #expect(try await kept.ask("store", "limits").contains("77"))
            // A restore discards the history.
            if source == .directory {
                #expect(try await kept.ask("get", "colour", "--revision=3") == "red")
                #expect(try await kept.ask("get", "colour", "--revision=8") == "green")
                #expect(try await kept.ask("get", "colour", "--revision=2").contains("compacted"))
            }

            // Only the gateway for etcd's API shows users, and this build may lack it.
            _ = try await kept.ask("backup", kept.cluster.path("now"))
            let backup = try BackupFileReader(kept.cluster.path("now"))
            var store = KeyValueMachine()
            try SnapshotBody.read(backup.header.snapshot, from: backup, isCancelled: { false }) {
                try store.restore(from: $0)
            }
            let users = store.access.users
            #expect(users.map { [$0.name] + $0.roles } == [["ada", "painter"], ["root", "root"]])
            #expect(store.access.isEnabled && users.map(\.passwordHash.count) == [60, 60])
            #expect(store.access.roles.map(\.permissions.count) == [1, 0])
        }

        @Test(
            "A kept Codable state has its version and each command once", .slow, arguments: KeptData.releases,
            KeptData.Source.allCases)
        func codable(release: String, source: KeptData.Source) async throws {
            let kept = try await KeptData("second", source, of: release)
            #expect(try await kept.start(from: source).membership.machineVersion == 2)
            #expect(try await kept.ask("propose", #"{"deliver":{"item":"nail","amount":4000}}"#) == "4123")
        }

        @Test(
            "A later format is refused, is not taken for corruption, and changes no file (L13)", .slow,
            arguments: LaterFormat.all)
        func later(format: LaterFormat) async throws { try await format.expectRefusal() }

        @Test(
            "A later format within a snapshot or a command halts the state machine, and asks for no memory (L13, C11)",
            .slow,
            arguments: [true, false])
        func halts(atSnapshot: Bool) async throws {
            let kept = try await KeptData(atSnapshot ? "second" : "keyvalue")
            if atSnapshot { try kept.raiseVersionInSnapshot(at: 12) } else { try kept.raiseVersionOfLastCommand() }
            let halt = try await kept.start().halt
            #expect(halt?.cause == .release)
            let status = try await kept.ask("status")
            #expect(status.contains("format version 9") && status.contains("install the release"))
            try await kept.cluster.stop(1)
            #expect(!(status + kept.cluster.log(of: 1)).contains("more memory"))
        }
    }
}

extension LaterFormat {
    static let all: [LaterFormat] = [
        LaterFormat("LMDB's pages", .afterCrash) {
            try $0.change("1/raft.mdb") { for page in [0, 4096] { $0[page + 20] = 9 } }
        },
        LaterFormat("the data directory", .afterCrash) { try $0.raiseVersion(ofKey: "meta") },
        LaterFormat("the record of the snapshot", .afterCrash) { try $0.raiseVersion(ofKey: "snap\0\0\0\u{1}") },
        LaterFormat("a configuration", .afterCrash) { try $0.raiseVersion(ofKey: "snap\0\0\0\u{1}", at: 60) },
        LaterFormat("the hard state", .logIsOpen) { try $0.raiseVersion(ofKey: "hard\0\0\0\u{1}") },
        LaterFormat("an entry", .logIsOpen) { try $0.raiseVersion(ofKey: "\0\0\0\0\0\0\0\u{6}") },
        LaterFormat("the write-ahead log", .afterCrash) {
            try $0.raiseVersion(of: "1/raft.journal", header: 28, checksumAt: 24)
        },
        LaterFormat("an empty write-ahead log", .afterShutdown) {
            try $0.raiseVersion(of: "1/raft.journal", header: 28, checksumAt: 24)
        },
        LaterFormat("a commit in the write-ahead log", of: "keyvalue", .afterCrash) {
            try $0.changeLastCommit { bytes, start in bytes[start] = 9 }
        },
        LaterFormat("the mark", .afterCrash) { try $0.raiseVersion(of: "1.mark", header: 96) },
        LaterFormat("the body of a snapshot", .logIsOpen) { try $0.raiseVersionInSnapshot(at: 4) },
        LaterFormat("the store's root", of: "keyvalue", .logIsOpen) {
            try $0.raiseVersion(of: "1/keyvalue/root", header: 12)
        },
        LaterFormat("the head in the store's root", of: "keyvalue", .logIsOpen) {
            try $0.change("1/keyvalue/root") { $0.raiseVersion(at: 12, of: 0..<$0.count, checksumAt: $0.count - 4) }
        },
        LaterFormat("a segment", of: "keyvalue", .logIsOpen) {
            try $0.raiseVersion(of: $0.file("segment-"), header: 12)
        },
        LaterFormat("the store's snapshot", of: "keyvalue", .restore("snapshot-")) {
            try $0.writeSnapshotFile(versionAt: 0)
        },
        LaterFormat("a backup", .restore("backup")) { try $0.raiseVersion(ofBackup: "backup") },
        LaterFormat("the record of the snapshot in a backup", .restore("backup")) {
            try $0.change("backup") { bytes in
                let end = bytes[number: 12]
                // It follows the names of the cluster and of the state machine, and its own length.
                bytes.raiseVersion(at: 0, of: (52 + Int(bytes[46]))..<end, checksumAt: 4)
                bytes.seal(0..<end, checksumAt: 8)
            }
        },
        LaterFormat("the backup of an archive", .restore("archive")) {
            try $0.raiseVersion(ofBackup: $0.file(".backup"))
        },
        LaterFormat("the entries of an archive", .restore("archive")) {
            try $0.raiseVersion(of: $0.file(".entries"), header: 28)
        },
    ]
}

extension KeptData {
    fileprivate func raiseVersion(of file: String, header: Int, checksumAt offset: Int = 8) throws {
        try change(file) { $0.raiseVersion(at: 4, of: 0..<header, checksumAt: offset) }
    }

    fileprivate func raiseVersion(ofBackup file: String) throws {
        try raiseVersion(of: file, header: read(file)[number: 12])
    }

    fileprivate func raiseVersion(ofKey key: String, at offset: Int = 0) throws {
        try change("1/raft.mdb") {
            for value in $0.values(of: key) { $0.raiseVersion(at: offset, of: value, checksumAt: 4) }
        }
    }

    /// Changes the body of the snapshot, and its checksum in the name of the file and in LMDB.
    fileprivate func raiseVersionInSnapshot(at offset: Int) throws {
        let name = try file("snapshot-")
        try change(name) { $0[offset] = 9 }
        let checksum = try read(name).checksum
        let newName = String(name.dropLast(8)) + String(format: "%08lx", checksum)
        try FileManager.default.moveItem(atPath: cluster.path(name), toPath: cluster.path(newName))
        try change("1/raft.mdb") { bytes in
            for value in bytes.values(of: "snap\0\0\0\u{1}") {
                bytes[number: value.lowerBound + 32] = checksum
                bytes.seal(value, checksumAt: 4)
            }
        }
    }

    /// Passes the write-ahead log of the store to `body`, with the offset of the commit that has the last put.
    fileprivate func changeLastCommit(_ body: (inout Data, Int) -> Void) throws {
        try change("1/raft.journal") { bytes in
            let place = bytes.places(of: Data("blue".utf8)).last
            let start = try #require(place).lowerBound / 4096 * 4096
            body(&bytes, start + 24)
            let length = 24 + bytes[number: start + 16]
            bytes.seal(start..<start + length, checksumAt: 20)
        }
    }

    fileprivate func raiseVersionOfLastCommand() throws {
        try changeLastCommit { bytes, start in
            // Of the fields before the entry, only the hard state varies in length.
            let entry = start + 69 + bytes[number: start + 29]
            let payload = 32 + bytes[number: entry + 24]
            let length = payload + bytes[number: entry + 28]
            bytes.raiseVersion(at: payload, of: entry..<entry + length, checksumAt: 4)
        }
    }
}
