#if os(Linux)
import RaftPlatform

/// The processes that this process has started, directly or not. It must adopt orphans, or they would escape.
enum Descendants {
    /// The present children of this process.
    static var children: Set<pid_t> { Set(childrenByParent()[getpid()] ?? []) }

    /// Sends a signal to all descendants. One that begins meanwhile may be missed.
    /// - Parameter spared: The children that are left alone, with their descendants.
    /// - Returns: Whether it has found a process.
    @discardableResult
    static func signal(_ number: CInt, sparing spared: Set<pid_t> = []) -> Bool {
        let children = childrenByParent()
        var left = (children[getpid()] ?? []).filter { !spared.contains($0) }
        // The list is not of one moment, so it could have a cycle.
        var seen: Set<pid_t> = [getpid()]
        while let process = left.popLast() {
            guard seen.insert(process).inserted else { continue }
            kill(process, number)
            left += children[process] ?? []
        }
        return seen.count > 1
    }

    /// Collects the children that have exited, and passes each with its exit code to `ended`.
    /// - Returns: Whether a child is left.
    static func collect(_ ended: (pid_t, _ code: Int32) -> Void = { _, _ in }) -> Bool {
        while true {
            var status: CInt = 0
            let child = waitpid(-1, &status, WNOHANG)
            guard child > 0 else { return child == 0 }
            ended(child, exitCode(of: status))
        }
    }

    /// Returns the exit code of a process as a shell does: 128 plus the number of a signal that has terminated it.
    static func exitCode(of status: CInt) -> Int32 { status & 0x7F == 0 ? (status >> 8) & 0xFF : 128 + (status & 0x7F) }

    private static func childrenByParent() -> [pid_t: [pid_t]] {
        guard let directory = opendir("/proc") else { return [:] }
        defer { closedir(directory) }
        var children: [pid_t: [pid_t]] = [:]
        while let entry = readdir(directory) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) {
                String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
            }
            if let process = pid_t(name), let parent = parent(of: process) {
                children[parent, default: []].append(process)
            }
        }
        return children
    }

    private static func parent(of process: pid_t) -> pid_t? {
        let file = open("/proc/\(process)/stat", O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: 256)
        let count = read(file, &bytes, 256)
        let line = bytes.prefix(max(0, count))
        // The line is `ID (NAME) STATE PARENT …`, and a name may contain any character.
        guard let end = line.lastIndex(of: UInt8(ascii: ")")) else { return nil }
        let fields = line[end...].split(separator: UInt8(ascii: " "))
        return fields.count > 2 ? pid_t(String(decoding: fields[2], as: UTF8.self)) : nil
    }
}
#endif
