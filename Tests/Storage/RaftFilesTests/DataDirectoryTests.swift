import Glibc
import RaftMembership
import RaftPlatform
import Testing

@testable import RaftCore
@testable import RaftFiles
@testable import RaftTesting

@Suite("Data directories")
struct DataDirectoryTests {
    let place: TestDirectory

    init() throws { place = try TestDirectory() }

    @Test("A data directory is created with its parents, and other users cannot read it")
    func made() throws {
        try place.open().close()
        var status = stat()
        #expect(stat(place.data, &status) == 0)
        #expect(status.st_mode & 0o777 == 0o700)
        for name in ["log", "LOCK", "OWNER", "STORAGE"] {
            #expect(stat(place.data + "/" + name, &status) == 0)
            #expect(status.st_mode & 0o777 == 0o600)
        }
    }

    @Test("Releasing a storage unlocks its directory, even if it was not closed")
    func released() throws {
        do {
            let storage = try place.open()
            #expect(storageError { _ = try place.open() }?.code == .locked)
            withExtendedLifetime(storage) {}
        }
        try place.open().close()
    }

    @Test("The file with the crashes outlives the process, and the count begins anew when it is removed (C12)")
    func crashes() throws {
        func start() throws -> CrashCounter {
            let storage = try place.open()
            defer { storage.close() }
            return try #require(storage.openCrashCounter())
        }
        for count in 0..<3 as Range<UInt64> {
            let crashes = try start()
            #expect(crashes.count == count && crashes.barrier == nil)
            crashes.begin(.applying(7))
            crashes.beginTrial(of: count + 1)
        }
        #expect(try start().crashedTrials == [3, 2, 1])
        #expect(try start().barrier == .applying(7))
        unlink(place.data + "/CRASHES")
        #expect(try start().count == 0)
    }

    @Test("The file of peers is created by its first write, and is then overwritten in place (M10)")
    func peers() throws {
        let storage = try place.open()
        defer { storage.close() }
        let file = try #require(storage.makePeerFile())
        #expect(try file.read().isEmpty)
        try file.write([1, 2, 3])
        let identity = Platform.identity(ofFileAt: place.data + "/PEERS")
        try file.write([4])
        try file.synchronize()
        #expect(try storage.makePeerFile()?.read() == [4] + repeatElement(0, count: 4095))
        #expect(Platform.identity(ofFileAt: place.data + "/PEERS") == identity)
    }

    @Test(
        "The memory limit is the lowest of a cgroup and its parents, in both versions (C12)",
        arguments: [("0::/a/b", "", "memory.max"), ("4:memory:/a/b", "/memory", "memory.limit_in_bytes")])
    func memoryLimit(cgroup: String, mount: String, name: String) throws {
        try place.open().close()
        let root = place.data
        #expect(MemoryLimits.lowestLimit(ofCgroups: [cgroup], under: root) == .max)
        for (folder, limit) in [("", "900"), ("/a", "500"), ("/a/b", "max")] {
            mkdir(root + mount + folder, 0o700)
            let file = try #require(fopen("\(root)\(mount)\(folder)/\(name)", "w"))
            fputs(limit + "\n", file)
            fclose(file)
        }
        #expect(MemoryLimits.lowestLimit(ofCgroups: ["3:cpu:/c", cgroup], under: root) == 500)
        let file = try #require(fopen("\(root)\(mount)/a/memory.stat", "w"))
        let version1 = "rss 1\nshmem 1\ntotal_cache 300\ntotal_rss 70\ntotal_rss_huge 9\ntotal_shmem 5\n"
        fputs(mount.isEmpty ? "anon 70\nfile 300\nshmem 5\nanon_thp 9\n" : version1, file)
        fclose(file)
        #expect(
            MemoryLimits.usage(ofCgroups: [cgroup], under: root).last == .init(name: "its cgroup", used: 75, limit: 500)
        )
    }

    @Test("A lack of descriptors or memory is not blamed on the file that is read (D3)")
    func lackOfResources() {
        let codes = [EMFILE, ENFILE, ENOMEM, EIO].map { StorageFile.notOpened("snapshot", O_RDONLY, because: $0).code }
        #expect(codes == [.rejected, .rejected, .rejected, .io])
    }

    @Test("A store into the counter of crashes that the file system cannot take does not end the process (C12, D4)")
    func refusedStore() throws {
        let storage = try place.open()
        defer { storage.close() }
        let crashes = try #require(storage.openCrashCounter())
        // Raises the same signal as a full copy-on-write disk.
        #expect(truncate(place.data + "/CRASHES", 0) == 0)
        crashes.begin(.applying(7))
        #expect(crashes.count == 0 && crashes.barrier == nil)
    }

    @Test("The directory of another node or cluster is refused and not changed", arguments: [0, 1])
    func foreign(_ which: Int) throws {
        try place.open().close()
        #expect(try TestDirectory.bytes(of: place.data + "/OWNER") == Array("node 1 of cluster test\n".utf8))
        let other = [
            StorageContext(node: 2, clusterName: "test"), StorageContext(node: 1, clusterName: "my production"),
        ]
        let error = storageError { _ = try place.open(other[which]) }
        #expect(error?.code == .foreign)
        #expect(error?.message.contains("belongs to node 1 of cluster \"test\"") == true)
        #expect(error?.message.contains("\n") == false)
        try place.open().close()
    }

    @Test("The directory of another storage is rejected before that storage is opened, and is not changed")
    func otherStorage() throws {
        try place.open().close()
        try TestDirectory.write([], to: place.data + "/LOCK")
        let before = try DirectoryImage(of: place.data)
        let other = StorageProvider.durable(in: place.data, named: "other") { _, _ in throw StorageError(.io, "opened")
        }
        let error = storageError { _ = try other.open(TestDirectory.context) }
        #expect(error?.code == .foreign)
        #expect(error?.message.contains("has the storage file, but this node uses other") == true)
        #expect(try DirectoryImage(of: place.data) == before)
    }

    @Test("Without the file that names the owner, another node is still refused, and the owner can start")
    func missingOwner() throws {
        let storage = try place.open()
        try storage.commit([StorageBatch(hardState: StorageSamples.hardState(1))])
        storage.close()
        unlink(place.data + "/OWNER")
        let other = try place.open(StorageContext(node: 2, clusterName: "test"))
        let error = storageError { _ = try other.recover() }
        other.close()
        #expect(error?.code == .foreign)
        #expect(error?.message.contains("the data belongs to node 1, not to node 2") == true)
        let own = try place.open()
        #expect(try own.recover().hardState == StorageSamples.hardState(1))
        own.close()
    }

    @Test(
        "A node with any cluster name starts again",
        arguments: ["", " ", "my production", "two\nlines", "demo\r", "\u{301}e"])
    func clusterName(_ name: String) throws {
        for _ in 0..<2 { try place.open(StorageContext(node: 1, clusterName: name)).close() }
    }

    @Test(
        "A node does not start if the file that names the directory's owner is invalid",
        arguments: ["", "node 1", "node one of cluster test\n", "node 01 of cluster test\n", "node 1 of cluster test"])
    func unreadableOwner(text: String) throws {
        try place.open().close()
        try TestDirectory.write(Array(text.utf8), to: place.data + "/OWNER")
        let error = storageError { _ = try place.open() }
        #expect(error?.code == .corrupt && error?.message.contains("/OWNER is corrupt") == true)
    }

    @Test("A node notices that its data directory was removed or replaced (D1)", arguments: [false, true])
    func taken(isReplaced: Bool) throws {
        let storage = try place.open()
        let found = try #require(storage.place)
        #expect(found.path == place.data)
        try found.check()
        #expect(rename(place.data, place.data + ".old") == 0)
        if isReplaced {
            mkdir(place.data, 0o700)
            try TestDirectory.write([], to: place.data + "/LOCK")
        }
        let error = storageError { try found.check() }
        #expect(error?.code == .io && error?.message.contains("\(place.data) was removed or replaced") == true)
        storage.close()
        // The directory is not in use any more.
        try found.check()
    }
}
