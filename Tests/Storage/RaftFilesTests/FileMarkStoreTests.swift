import Glibc
import RaftCore
import RaftCrashRecorder
import RaftMembership
import RaftPlatform
import Testing

@testable import RaftFiles
@testable import RaftTesting

/// Tests the file that stores a node's mark (rule M10).
@Suite("Marks in files")
struct FileMarkStoreTests {
    let place: TestDirectory
    var path: String { place.path + "/1.mark" }

    init() throws { place = try TestDirectory() }

    static func mark(_ start: UInt64) -> NodeMark {
        NodeMark(
            cluster: ClusterID(high: 1, low: 2), member: Member(id: 1, incarnation: 10), startCounter: start, term: 3,
            last: LogID(term: 3, index: 9))
    }

    @Test("Without a free descriptor, the errors name the limit, and do not advise another path")
    func noDescriptor() async {
        // The limit holds for a whole process.
        await #expect(processExitsWith: .success) { try FileMarkStoreTests().useWithoutDescriptors() }
    }

    private func useWithoutDescriptors() throws {
        try FileMarkStore(at: path).write(Self.mark(1))
        let store = FileMarkStore(at: path)
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        var former = rlimit()
        getrlimit(resource, &former)
        setrlimit(resource, [rlimit(rlim_cur: 0, rlim_max: former.rlim_max)])
        let results = [Result { _ = try store.read() }, Result { try store.write(Self.mark(2)) }]
        setrlimit(resource, &former)
        for result in results {
            let error = try #require(throws: StorageError.self) { try result.get() }
            try #require(error.message.hasSuffix("0 file descriptors (LimitNOFILE= in the unit, or ulimit -n)"))
        }
    }

    @Test("The last written mark is read, and there is none before the first (M10)")
    func roundTrip() throws {
        let store = FileMarkStore(at: path)
        #expect(try store.read() == nil)
        for start in 1...3 as ClosedRange<UInt64> {
            try store.write(Self.mark(start))
            #expect(try FileMarkStore(at: path).read() == Self.mark(start))
        }
        var status = stat()
        #expect(stat(path, &status) == 0 && status.st_mode & 0o777 == 0o600 && status.st_size == 4096)
        #expect(access(path + ".new", F_OK) != 0)
    }

    @Test("On a full disk the mark is overwritten, so that a vote needs no space (D4, M10)")
    func noSpace() throws {
        try FileMarkStore(at: path).write(Self.mark(1))
        let recording = try #require(CrashRecorder.systemCalls.start(place.path))
        defer { recording.stop() }
        recording.fail(.noGrowth)
        let store = FileMarkStore(at: path)
        for start in 2...3 as ClosedRange<UInt64> {
            try store.write(Self.mark(start))
            #expect(try store.read() == Self.mark(start))
        }
        #expect(access(path + ".new", F_OK) != 0)
    }

    @Test("A later mark takes one sync and no other file, but a file that was moved away is replaced (M10)")
    func overwriting() throws {
        let store = FileMarkStore(at: path)
        try store.write(Self.mark(1))
        let recording = try #require(CrashRecorder.systemCalls.start(place.path))
        defer { recording.stop() }
        try store.write(Self.mark(2))
        let bytes = Self.mark(2).encoded()
        #expect(recording.calls().map(\.kind) == [.write(offset: 0, bytes: bytes, isDurable: false), .sync])
        #expect(try FileMarkStore(at: path).read() == Self.mark(2))
        // The next start would not find a file with another name.
        #expect(rename(path, path + ".old") == 0)
        recording.fail(.once(after: 0))
        #expect(storageError { try store.write(Self.mark(3)) }?.code == .io)
        try store.write(Self.mark(3))
        #expect(try FileMarkStore(at: path).read() == Self.mark(3))
        #expect(try FileMarkStore(at: path + ".old").read() == Self.mark(2))
        unlink(path + ".old")
    }

    @Test("An incomplete write leaves the previous mark (M10)", arguments: [0, 1, 50, 95])
    func torn(bytes: Int) throws {
        let store = FileMarkStore(at: path)
        try store.write(Self.mark(1))
        try TestDirectory.write(Array(Self.mark(2).encoded().prefix(bytes)), to: path + ".new")
        #expect(try store.read() == Self.mark(1))
        try store.write(Self.mark(3))
        #expect(try store.read() == Self.mark(3))
    }

    @Test("An invalid mark counts as corrupt, and one of a later release prevents the start (M10, L13)")
    func corrupt() throws {
        let store = FileMarkStore(at: path)
        for bytes in [[], [1], Array(Self.mark(1).encoded().dropLast()), Self.mark(1).encoded() + [0]] as [[UInt8]] {
            try TestDirectory.write(bytes, to: path)
            let error = storageError { _ = try store.read() }
            #expect(error?.code == .corrupt && error?.message.contains(path) == true, "\(bytes.count) bytes")
        }
    }

    @Test("A place where a mark cannot be written causes a one-line error (M10)")
    func nowhere() throws {
        let missing = FileMarkStore(at: place.path + "/gone/1.mark")
        #expect(try missing.read() == nil)
        let error = storageError { try missing.write(Self.mark(1)) }
        #expect(error?.code == .io)
        #expect(error?.message.contains("/gone: No such file or directory") == true)
        #expect(error?.message.contains("must exist and be writable: set node.mark to use another path") == true)
        #expect(error?.message.contains("\n") == false)
        // A directory can be neither read nor replaced.
        mkdir(path, 0o700)
        #expect(storageError { _ = try FileMarkStore(at: path).read() }?.code == .io)
        #expect(storageError { _ = try FileMarkStore(at: path).read() }?.message.contains("node.mark") == true)
        #expect(storageError { try FileMarkStore(at: path).write(Self.mark(1)) }?.code == .io)
        rmdir(path)
        // Root could rename a file over these.
        #expect(symlink("/dev/null", path) == 0)
        #expect(storageError { try FileMarkStore(at: path).write(Self.mark(1)) }?.code == .io)
        #expect(unlink(path) == 0 && mkfifo(path, 0o600) == 0)
        #expect(storageError { try FileMarkStore(at: path).write(Self.mark(1)) }?.code == .io)
        unlink(path)
        // Root has all permissions, so the following checks need another user.
        guard geteuid() != 0 else { return }
        try FileMarkStore(at: path).write(Self.mark(1))
        chmod(path, 0)
        #expect(storageError { _ = try FileMarkStore(at: path).read() }?.message.contains("Permission denied") == true)
    }

    @Test("A link or a pipe at the path of a new mark is refused (M10)", arguments: [false, true])
    func trap(isPipe: Bool) throws {
        let victim = place.path + "/victim"
        try TestDirectory.write([1, 2, 3], to: victim)
        let trap = path + ".new"
        #expect((isPipe ? mkfifo(trap, 0o600) : symlink(victim, trap)) == 0)
        let error = storageError { try FileMarkStore(at: path).write(Self.mark(1)) }
        #expect(error?.code == .io && error?.message.contains("\(trap) is not a regular file") == true)
        #expect(try StorageFile(opening: victim, O_RDONLY).size() == 3)
        #expect(access(path, F_OK) != 0)
    }

    @Test(
        "The mark is beside the data directory, never in it (M10)",
        arguments: [
            ("/var/lib/raftd/1", "/var/lib/raftd/1.mark"), ("/var/lib/raftd/1//", "/var/lib/raftd/1.mark"),
            ("1", "1.mark"), ("counter/1", "counter/1.mark"),
        ])
    func beside(_ directory: String, _ mark: String) {
        #expect(FileMarkStore.path(beside: directory) == mark)
    }

    @Test("Only the error for a read-only file system names the setting of systemd's sandbox")
    func readOnly() {
        #expect(StorageError(system: EROFS, "open", path).message.contains("ReadWritePaths="))
        #expect(!StorageError(system: EACCES, "open", path).message.contains("ReadWritePaths="))
    }

    @Test("The mark is beside the real directory if its path ends with a dot (M10)")
    func besidePoint() throws {
        let real = try #require(realpath(place.path, nil).map { String(cString: $0) })
        mkdir(place.data.split(separator: "/").dropLast().reduce("") { $0 + "/" + $1 }, 0o700)
        mkdir(place.data, 0o700)
        #expect(FileMarkStore.path(beside: place.data + "/.") == real + "/node/1.mark")
        #expect(FileMarkStore.path(beside: place.data + "/..") == real + "/node.mark")
        try place.open().close()
    }

    @Test("A directory that was emptied or restored from a copy is detected at the next start (M10)")
    func copies() throws {
        func hard(_ start: UInt64) -> HardState {
            HardState(
                cluster: ClusterID(high: 1, low: 2), member: Member(id: 1, incarnation: 10), startCounter: start,
                term: 3)
        }
        func open() throws -> MarkedStorage {
            MarkedStorage(try place.open(), mark: FileMarkStore(beside: place.data), node: 1)
        }
        let first = try open()
        _ = try first.recover()
        try first.commit([StorageBatch(entries: StorageSamples.commands(1, 3, term: 3), hardState: hard(1))])
        first.close()
        let copy = try TestDirectory.bytes(of: place.log)

        let second = try open()
        _ = try second.recover()
        try second.commit([StorageBatch(entries: StorageSamples.commands(4, 1, term: 3), hardState: hard(1))])
        second.close()
        let latest = try TestDirectory.bytes(of: place.log)

        try TestDirectory.write(copy, to: place.log)
        let rolledBack = try open()
        let error = try rolledBack.recover().amnesia?.error
        #expect(error?.code == .amnesiac && error?.message.contains("entry 4@3 was durable") == true)
        rolledBack.close()

        unlink(place.log)
        let emptied = try open()
        let other = try emptied.recover().amnesia?.error
        #expect(other?.code == .amnesiac && other?.message.contains("the data directory is empty") == true)
        emptied.close()

        try TestDirectory.write(latest, to: place.log)
        let restored = try open()
        #expect(try restored.recover().terms.last == LogID(term: 3, index: 4))
        restored.close()
    }
}
