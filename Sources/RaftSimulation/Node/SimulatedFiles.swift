import RaftCore
import RaftTesting

/// The files of one simulated node, for a custom storage. Data that was written but not synced is wholly or partly lost
/// when the process crashes. The process may crash before any call. File names are durable at once.
///
/// Unchecked, because a simulation is confined to one thread.
public final class SimulatedFiles: @unchecked Sendable {
    fileprivate enum Change {
        case write([UInt8], at: Int)
        case truncate(to: Int)
    }

    fileprivate struct File {
        var synced: [UInt8] = []
        /// Changes since the last sync.
        var changes: [Change] = []
        var content: [UInt8] = []
    }

    /// The contents of the disk.
    struct State {
        fileprivate var files: [String: File]

        init() { files = [:] }
        fileprivate init(_ files: [String: File]) { self.files = files }
    }

    private var files: [String: File] = [:]
    /// The number of changing calls that remain before the process crashes.
    private var callsLeft: Int?
    private var failsNextSync = false

    init() {}

    // MARK: What a storage does

    /// Returns all bytes of a file, or none if it does not exist.
    public func read(_ name: String) -> [UInt8] { files[name]?.content ?? [] }

    /// Writes into a file from `offset` on. Creates the file if needed and fills a gap with zeros.
    /// - Throws: `StorageError` if the process crashes here. Every later call throws too.
    public func write(_ bytes: [UInt8], to name: String, at offset: Int) throws {
        try change(name, .write(bytes, at: offset))
    }

    /// Removes everything after the first `size` bytes.
    public func truncate(_ name: String, to size: Int) throws { try change(name, .truncate(to: size)) }

    /// Makes the written data of a file durable.
    /// - Throws: `StorageError` if the process crashes here or the disk fails. A failing disk loses what was written
    ///   since the last sync (rule D2).
    public func sync(_ name: String) throws {
        try passCall()
        guard var file = files.removeValue(forKey: name) else { return }
        if failsNextSync {
            failsNextSync = false
            // The page cache shows data that the disk does not have.
            file.changes = []
            files[name] = file
            throw StorageError(.io, "the sync of \(name) failed: Input/output error")
        }
        for change in file.changes { Self.apply(change, to: &file.synced) }
        file.changes = []
        files[name] = file
    }

    /// Replaces a file with another in one atomic step.
    public func rename(_ name: String, to other: String) throws {
        try passCall()
        files[other] = files.removeValue(forKey: name)
    }

    private func change(_ name: String, _ change: Change) throws {
        try passCall()
        Self.apply(change, to: &files[name, default: File()].content)
        files[name]?.changes.append(change)
    }

    private func passCall() throws {
        guard let left = callsLeft else { return }
        guard left > 0 else { throw StorageError(.io, "the process is dead") }
        callsLeft = left - 1
    }

    private static func apply(_ change: Change, to content: inout [UInt8]) {
        switch change {
        case .write(let bytes, let offset):
            let missing = offset + bytes.count - content.count
            if missing > 0 { content += [UInt8](repeating: 0, count: missing) }
            content.replaceSubrange(offset..<offset + bytes.count, with: bytes)
        case .truncate(let size): content.removeLast(max(0, content.count - size))
        }
    }

    // MARK: What happens to it

    func die(afterCalls count: Int) { callsLeft = count }

    func failNextSync() { failsNextSync = true }

    /// Crashes the process. Of each file, a part of the unsynced writes remains, and the last of them is torn.
    func end(using random: inout SeededRandom) {
        callsLeft = nil
        failsNextSync = false
        for name in files.keys.sorted() {
            guard var file = files[name] else { continue }
            file.content = file.synced
            if !file.changes.isEmpty {
                let kept = random.index(below: file.changes.count + 1)
                for change in file.changes.prefix(kept) { Self.apply(change, to: &file.content) }
                if kept < file.changes.count, case .write(let bytes, let offset) = file.changes[kept] {
                    let torn = random.index(below: bytes.count + 1)
                    if torn > 0 { Self.apply(.write(Array(bytes.prefix(torn)), at: offset), to: &file.content) }
                }
            }
            file.synced = file.content
            file.changes = []
            files[name] = file
        }
    }

    /// The contents as a backup would find them.
    var state: State {
        get { State(files) }
        set { files = newValue.files }
    }
}
