import Foundation

/// The sizes of the files in the data directory of a node with the state machine `sql`, in bytes.
struct DatabaseFileSizes: Hashable, Sendable {
    /// The file of the database.
    var database = 0
    /// Raft's log and its write-ahead log.
    var log = 0
    /// Copies of the database that are written, sent, received or installed.
    var copies = 0
    /// All other files, such as SQLite's write-ahead log.
    var other = 0

    /// The size of all files but the log, relative to that of the database.
    var overhead: Double { Double(database + copies + other) / Double(database) }

    init(files: [(name: String, bytes: Int)]) {
        for (name, bytes) in files {
            switch name {
            case "state.sqlite": database += bytes
            case "raft.mdb", "raft.journal": log += bytes
            case "state.sqlite-recv", "state.sqlite-copy", "state.sqlite-new": copies += bytes
            case _ where name.hasPrefix("snapshot-"): copies += bytes
            default: other += bytes
            }
        }
    }

    /// Reads the sizes in a directory. A file that is removed meanwhile does not count.
    init(in directory: String) {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
        self.init(
            files: names.map { name in
                var status = stat()
                return (name, stat("\(directory)/\(name)", &status) == 0 ? status.st_size : 0)
            })
    }
}
