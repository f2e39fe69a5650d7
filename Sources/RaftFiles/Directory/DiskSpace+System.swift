import Glibc
package import RaftCore

extension DiskSpace {
    /// Measures the file system of an open file.
    package init(of descriptor: Int32) {
        var status = statvfs()
        self.init(fstatvfs(descriptor, &status) == 0 ? status : statvfs())
    }

    /// Measures the file system of a path.
    init(at path: String) {
        var status = statvfs()
        self.init(statvfs(path, &status) == 0 ? status : statvfs())
    }

    private init(_ status: statvfs) {
        // Some file systems do not know their size. This value is so large that it limits nothing, and its sums do not
        // overflow.
        let unknown = 1 << 60
        self.init(total: unknown, available: unknown)
        guard status.f_blocks > 0, status.f_frsize > 0 else { return }
        let most = UInt(unknown) / UInt(status.f_frsize)
        total = Int(min(UInt(status.f_blocks), most) * UInt(status.f_frsize))
        available = Int(min(UInt(status.f_bavail), most) * UInt(status.f_frsize))
    }
}
