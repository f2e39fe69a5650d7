import RaftCore
import RaftPlatform
import Synchronization

/// The file `PEERS` of a data directory, which has what its node knows of the other members (rule M10).
///
/// It stays open after the first write, and is overwritten in place. So later writes need neither free space nor
/// another descriptor.
final class DirectoryPeerFile: PeerFile {
    /// The smallest size. btrfs keeps smaller files among its metadata, and cannot overwrite them on a full disk.
    private static let minimumBytes = 4096
    /// More than the records of any cluster take.
    private static let maximumBytes: UInt64 = 1 << 20

    private let directory: DataDirectory
    private let current = Mutex<OpenFile?>(nil)

    init(in directory: DataDirectory) { self.directory = directory }

    private var path: String { directory.path + "/PEERS" }

    func read() throws -> [UInt8] {
        guard try directory.exists(path) else { return [] }
        let file = try StorageFile(opening: path, O_RDONLY)
        return try file.read(at: 0, count: Int(min(file.size(), Self.maximumBytes)))
    }

    func write(_ bytes: [UInt8]) throws {
        let padded = bytes + repeatElement(0, count: max(0, Self.minimumBytes - bytes.count))
        let file = try opened()
        try padded.withUnsafeBytes { try file.descriptor.write($0, at: 0) }
    }

    func synchronize() throws { try opened().descriptor.synchronizeData() }

    private func opened() throws -> OpenFile {
        if let file = current.withLock({ $0 }) { return file }
        let file = OpenFile(try StorageFile(opening: path, O_RDWR | O_CREAT))
        file.descriptor.disableCopyOnWrite()
        try directory.synchronize()
        current.withLock { $0 = file }
        return file
    }
}
