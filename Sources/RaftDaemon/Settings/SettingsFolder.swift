import RaftPlatform

/// The folder of a configuration file. Relative paths in settings start there, and not in the working directory.
struct SettingsFolder: Sendable {
    /// The absolute path; nil if the configuration comes from a pipe.
    private let path: String?

    /// - Parameter file: The path of the configuration file. For a symbolic link, the folder of the link counts,
    ///   because Kubernetes mounts every file as a link.
    init(of file: String) {
        let folder = file.lastIndex(of: "/").map { String(file[...$0]) } ?? ""
        if ["/dev/stdin", "/dev/fd/", "/proc/"].contains(where: { file.hasPrefix($0) }) {
            path = nil
        } else if folder.hasPrefix("/") {
            path = folder
        } else {
            path = Self.workingDirectory().map { $0 + "/" + folder }
        }
    }

    /// Returns `path` as an absolute path; nil if it is relative and the configuration comes from a pipe.
    func resolve(_ path: String) -> String? {
        guard !path.hasPrefix("/") else { return path }
        guard let folder = self.path else { return nil }
        return "/" + (folder + "/" + path).split(separator: "/").filter { $0 != "." }.joined(separator: "/")
    }

    private static func workingDirectory() -> String? {
        guard let path = getcwd(nil, 0) else { return nil }
        defer { free(path) }
        return String(cString: path)
    }
}
