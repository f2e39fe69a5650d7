import Glibc

/// The limits of the memory that this process may use.
enum MemoryLimits {
    /// A number that changes with the limit of the cgroup, the limits of the process, and the memory of the host.
    static var fingerprint: UInt64 {
        let host = UInt64(clamping: sysconf(Int32(_SC_PHYS_PAGES))) &* UInt64(clamping: sysconf(Int32(_SC_PAGESIZE)))
        let cgroup = lowestLimit(ofCgroups: lines(of: "/proc/self/cgroup"), under: "/sys/fs/cgroup")
        let process = [RLIMIT_AS, RLIMIT_DATA].map { resource -> UInt64 in
            var limit = rlimit()
            return getrlimit(__rlimit_resource_t(resource.rawValue), &limit) == 0 ? UInt64(limit.rlim_cur) : .max
        }
        return process.reduce(min(host, cgroup)) { $0 &* 31 &+ $1 }
    }

    /// Returns the lowest memory limit of these cgroups and their parents, in bytes; `UInt64.max` if there is none.
    /// - Parameter cgroups: Lines such as `0::/a/b` for cgroup v2, and `4:memory:/a/b` for cgroup v1.
    static func lowestLimit(ofCgroups cgroups: [String], under root: String) -> UInt64 {
        var lowest = UInt64.max
        for line in cgroups {
            // A line is `ID:CONTROLLER:PATH`. Version 2 of cgroups names no controller.
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { continue }
            let controller = fields[1]
            guard controller.isEmpty || controller == "memory" else { continue }
            let mount = controller.isEmpty ? root : root + "/memory"
            let file = controller.isEmpty ? "memory.max" : "memory.limit_in_bytes"
            let names = fields[2].split(separator: "/")
            // A container may see its own cgroup at the root.
            for depth in 0...names.count {
                let path = "\(mount)/\(names.prefix(depth).joined(separator: "/"))/\(file)"
                if let text = lines(of: path).first, let limit = UInt64(text) { lowest = min(lowest, limit) }
            }
        }
        return lowest
    }

    /// Returns the lines of a small file; none if it cannot be read.
    private static func lines(of path: String) -> [String] {
        guard let file = fopen(path, "re") else { return [] }
        defer { fclose(file) }
        var bytes = [UInt8](repeating: 0, count: 16384)
        let count = Int(fread(&bytes, 1, 16384, file))
        return bytes.prefix(count).split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) }
    }
}
