import RaftCore
import RaftFiles
import RaftPlatform
import Testing

@Suite("The file for plugins")
struct FileTests {
    private let directory: TestDirectory
    private var path: String { directory.path + "/file" }

    init() throws { directory = try TestDirectory() }

    private func write(_ bytes: [UInt8], to file: File, at offset: Int) throws {
        try bytes.withUnsafeBytes { try file.write($0, at: offset) }
    }

    private func read(_ file: File, at offset: Int) throws -> [UInt8] {
        var bytes = [UInt8](repeating: 9, count: 16)
        let count = try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: offset) }
        return Array(bytes[..<count])
    }

    @Test("A file is loaded whole, unless it is larger than the memory")
    func contents() throws {
        let file = try File(creating: path)
        try write([1, 2, 3], to: file, at: 0)
        #expect(try file.contents() == [1, 2, 3])
        try file.truncate(to: 1 << 43)
        let error = #expect(throws: StorageError.self) { try File(opening: path).contents() }
        #expect(error?.code == .rejected)
    }

    @Test("Bytes are written and read at an offset, and a rename replaces the old file")
    func replacing() throws {
        try write([7], to: File(creating: path), at: 0)
        let fresh = try File(creating: path + ".new")
        try write([1, 2], to: fresh, at: 2)
        try fresh.writeBack(0..<4)
        try fresh.sync(dataOnly: true)
        try File.rename(path + ".new", to: path)
        try File(opening: directory.path).sync()

        let file = try File(opening: path, isWritable: true)
        try write([3], to: file, at: 4)
        #expect(try file.size() == 5)
        #expect(try read(file, at: 1) == [0, 1, 2, 3])
        #expect(try read(file, at: 5) == [])
    }

    @Test("A pipe in place of a file causes an error, and does not block")
    func pipe() throws {
        try #require(mkfifo(path, 0o600) == 0)
        #expect(storageError { _ = try read(File(opening: path), at: 0) }?.code == .io)
    }

    @Test("A directory is created with its parents, listed and removed, and an open file outlives its name")
    func directories() throws {
        let folder = path + "/inner"
        for _ in 1...2 { try File.createDirectory(folder) }
        for name in ["b", "c", "a"] { try write([7], to: File(creating: "\(folder)/\(name)"), at: 0) }
        let file = try File(opening: folder + "/c")
        for _ in 1...2 { try File.remove(folder + "/c") }
        #expect(try File.names(in: folder) == ["a", "b"])
        #expect(try read(file, at: 0) == [7])
        #expect(storageError { try File.removeDirectory(path) }?.code == .io)
        for _ in 1...2 { try File.removeDirectory(folder) }
        #expect(try File.names(in: path) == [])
    }

    @Test("A wrong call throws an error that names the file, and changes nothing")
    func refusals() throws {
        let file = try File(creating: path)
        try write([7], to: file, at: 0)
        let errors = [
            storageError { _ = try File(creating: path) },
            storageError { _ = try File(opening: path + "-missing") },
            storageError { try File.rename(path + "-missing", to: path) },
            storageError { try write([1], to: File(opening: path), at: 0) },
            storageError { try write([1], to: file, at: -1) },
            storageError { _ = try read(file, at: -1) },
        ]
        for error in errors { #expect(error?.code == .io && error?.message.contains(path) == true) }
        #expect(try read(file, at: 0) == [7])
    }

    @Test("A write without space has the code full, and a failed sync has the code io (D2)")
    func full() throws {
        let file = try File(opening: "/dev/full", isWritable: true)
        #expect(storageError { try write([1], to: file, at: 0) }?.code == .full)
        #expect(storageError { try file.sync() }?.code == .io)
        #expect(storageError { try file.writeBack(0..<1) }?.code == .io)
    }

    @Test("The space of a disk is known only for a path that exists")
    func space() throws {
        let space = try #require(File.diskSpace(at: directory.path))
        #expect(space.total > 0 && space.available <= space.total)
        #expect(File.diskSpace(at: path) == nil)
    }
}
