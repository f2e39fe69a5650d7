import FileStorage
import Glibc
import RaftCore
import RaftMembership
import RaftPlatform
import Testing

@testable import RaftFiles
@testable import RaftTesting

/// A temporary directory for one test, with a node's data in the storage of the guide.
struct TestDirectory {
    private let scratch: ScratchDirectory
    var path: String { scratch.path }
    /// The node's data directory, which does not exist at first.
    var data: String { path + "/node/1" }
    /// The log file of the storage.
    var log: String { data + "/log" }

    static let context = StorageContext(node: 1, clusterName: "test")

    init() throws { scratch = try ScratchDirectory("files") }

    func open(_ context: StorageContext = TestDirectory.context) throws -> any LogStorage {
        try StorageProvider.file(at: data).open(context)
    }

    func exists(_ name: String) -> Bool { access(data + "/" + name, F_OK) == 0 }

    static func bytes(of path: String) throws -> [UInt8] {
        let file = try StorageFile(opening: path, O_RDONLY)
        var bytes = [UInt8](repeating: 0, count: Int(try file.size()))
        _ = try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: 0) }
        return bytes
    }

    static func write(_ bytes: [UInt8], to path: String) throws {
        let file = try StorageFile(opening: path, O_WRONLY | O_CREAT | O_TRUNC)
        try bytes.withUnsafeBytes { try file.write($0, at: 0) }
    }
}

extension LogStorage {
    /// The store for the bodies of snapshots.
    var bodies: any SnapshotStore {
        get throws { try #require(snapshots) }
    }
}

/// Returns the `StorageError` that `body` throws.
func storageError(_ body: () throws -> Void) -> StorageError? {
    do {
        try body()
        return nil
    } catch {
        return error as? StorageError
    }
}
