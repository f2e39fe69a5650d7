package import RaftCore
import RaftPlatform

extension DiskSpace {
    /// The size of a file system that does not know its size. It limits nothing, and its sums do not overflow.
    static let unknownBytes = 1 << 60

    /// Measures the file system of an open file.
    package init(of descriptor: Int32) {
        var status = statvfs()
        self.init(fstatvfs(descriptor, &status) == 0 ? status : statvfs())
    }

    /// Measures the file system of a path.
    init(at path: String) {
        var status = statvfs()
        self.init(statvfs(path, &status) == 0 ? status : statvfs())
        var file = stat()
        if stat(path, &file) == 0 { device = UInt64(truncatingIfNeeded: file.st_dev) }
    }

    private init(_ status: statvfs) {
        self.init(total: Self.unknownBytes, available: Self.unknownBytes)
        guard status.f_blocks > 0, status.f_frsize > 0 else { return }
        let most = UInt(Self.unknownBytes) / UInt(status.f_frsize)
        total = Int(min(UInt(status.f_blocks), most) * UInt(status.f_frsize))
        available = Int(min(UInt(status.f_bavail), most) * UInt(status.f_frsize))
    }
}
