import RaftPlatform

/// The limits of the memory that this process may use. A system without `/proc` has no cgroups.
package enum MemoryLimits {
    /// One limit, and the bytes that count for it.
    package struct Usage: Hashable, Sendable {
        /// The human-readable name of the limit.
        package let name: String
        package let used: UInt64
        package let limit: UInt64
        /// The part of the limit that is reserved for the stacks of threads, and so can hold no data.
        package let stacks: UInt64

        package init(name: String, used: UInt64, limit: UInt64, stacks: UInt64 = 0) {
            self.name = name
            self.used = used
            self.limit = limit
            self.stacks = min(stacks, limit / 2)
        }
    }

    /// Measures the use of each limit that is set: those of the cgroup and its parents, and that of `ulimit -d`.
    package static func measure() -> [Usage] {
        let cgroups = usage(ofCgroups: lines(of: "/proc/self/cgroup"), under: "/sys/fs/cgroup")
        let limit = Platform.dataLimit
        guard limit != .max else { return cgroups }
        let used = sum(of: ["VmData:"], in: "/proc/self/status") &* 1024
        // This limit counts each thread's whole stack, 8 MiB by default, although little of it is ever touched.
        let stacks = sum(of: ["Threads:"], in: "/proc/self/status") &* (8 << 20)
        return cgroups + [Usage(name: "ulimit -d", used: used, limit: limit, stacks: stacks)]
    }

    /// The bytes of memory of this process that are not files; 0 if the system does not say.
    package static var anonymousBytes: UInt64 { sum(of: ["RssAnon:"], in: "/proc/self/status") &* 1024 }

    /// Measures the cgroups that have a limit. The page cache does not count, because the kernel takes it back.
    static func usage(ofCgroups cgroups: [String], under root: String) -> [Usage] {
        // Version 1 shows a number near 2^63 if there is no limit.
        limits(ofCgroups: cgroups, under: root).filter { $0.bytes < 1 << 62 }.map { limit in
            let keys: [Substring] = limit.isVersion2 ? ["anon", "shmem"] : ["total_rss", "total_shmem"]
            return Usage(name: "its cgroup", used: sum(of: keys, in: limit.folder + "/memory.stat"), limit: limit.bytes)
        }
    }

    /// The lowest of the limit of the cgroup, the limits of the process, and the memory of the host, in bytes.
    static var lowest: UInt64 { min(shared, Platform.addressSpaceLimit, Platform.dataLimit) }

    /// A number that changes with the limit of the cgroup, the limits of the process, and the memory of the host.
    static var fingerprint: UInt64 {
        [Platform.addressSpaceLimit, Platform.dataLimit].reduce(shared) { $0 &* 31 &+ $1 }
    }

    /// The lower of the limit of the cgroup and the memory of the host, in bytes.
    private static var shared: UInt64 {
        let host = UInt64(clamping: sysconf(Int32(_SC_PHYS_PAGES))) &* UInt64(clamping: sysconf(Int32(_SC_PAGESIZE)))
        let cgroup = lowestLimit(ofCgroups: lines(of: "/proc/self/cgroup"), under: "/sys/fs/cgroup")
        return host > 0 ? min(host, cgroup) : cgroup
    }

    /// Returns the lowest memory limit of these cgroups and their parents, in bytes; `UInt64.max` if there is none.
    /// - Parameter cgroups: Lines such as `0::/a/b` for cgroup v2, and `4:memory:/a/b` for cgroup v1.
    static func lowestLimit(ofCgroups cgroups: [String], under root: String) -> UInt64 {
        limits(ofCgroups: cgroups, under: root).map(\.bytes).min() ?? .max
    }

    private typealias CgroupLimit = (folder: String, bytes: UInt64, isVersion2: Bool)

    private static func limits(ofCgroups cgroups: [String], under root: String) -> [CgroupLimit] {
        var found: [CgroupLimit] = []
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
                let folder = "\(mount)/\(names.prefix(depth).joined(separator: "/"))"
                guard let text = lines(of: "\(folder)/\(file)").first, let limit = UInt64(text) else { continue }
                found.append((folder, limit, controller.isEmpty))
            }
        }
        return found
    }

    /// Adds the numbers of some keys, in a file whose lines begin with a key and a number.
    private static func sum(of keys: [Substring], in path: String) -> UInt64 {
        var total: UInt64 = 0
        for line in lines(of: path) where keys.contains(where: { line.utf8.starts(with: $0.utf8) }) {
            let words = line.split(whereSeparator: \.isWhitespace)
            if words.count > 1, keys.contains(words[0]) { total &+= UInt64(words[1]) ?? 0 }
        }
        return total
    }

    /// Returns the lines of a small file; none if it cannot be read.
    private static func lines(of path: String) -> [String] {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return [] }
        defer { close(file) }
        // These files are polled, and most hold one number. A buffer of this size is on the stack.
        var bytes: [UInt8] = []
        withUnsafeTemporaryAllocation(byteCount: 1024, alignment: 1) { buffer in
            while case let count = read(file, buffer.baseAddress, buffer.count), count > 0 {
                bytes += buffer.prefix(count)
            }
        }
        return bytes.split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) }
    }
}
