import RaftCore
import RaftFiles
import RaftMembership

extension DataDirectory {
    /// Returns the log that a salvaging open would recover, and writes nothing.
    ///
    /// Returns nil for a directory that has the data of another node, needs a repair (rule D2), or cannot be read as a
    /// whole. Opening it then repairs it, or throws the error with the right advice.
    /// - Throws: `StorageError`, with the code `locked` if a node runs on the directory, or `foreign`.
    func previewLog(for context: StorageContext) throws -> RecoveredLog? {
        guard try exists(path) else { return RecoveredLog() }
        let lock = try exists(path + "/LOCK") ? try DirectoryLock(directory: path, for: .inspect) : nil
        defer { withExtendedLifetime(lock) {} }
        do {
            try DirectoryOwner(of: self)?.check(isNode: context.node, of: context.clusterName, in: self)
            guard try exists(environment) else { return try lossOfEnvironment() == nil ? RecoveredLog() : nil }
            guard try !exists(dirtyFlag) else { return nil }
            try WriteAheadLog.checkFormat(at: writeAheadLog)
            let found = try translating { try readLog() }
            return found?.hardState?.member.id ?? context.node == context.node ? found : nil
        } catch let error as StorageError where error.code == .corrupt {
            return nil
        }
    }

    private func readLog() throws -> RecoveredLog? {
        let file = try PageFile(opening: environment)
        let usedBytes = Int(file.usedBytes)
        guard PageVerifier.verify(file).isEmpty else { return nil }
        let opened = try LMDBEnvironment(path: environment, access: .readOnly, mapSize: usedBytes)
        return try opened.read { transaction in
            let reader = try EnvironmentReader(transaction, path: opened.path)
            try reader.checkFormat()
            var content: WriteAheadLogContent?
            if let note = try reader.writeAheadLogMarker(), note.isInUse {
                content = try WriteAheadLogContent(of: writeAheadLog, after: note)
            }
            let record = try reader.record()
            let table = try transaction.open(Schema.entries, creating: false)
            var waiting = PendingChanges(
                LogState(record: record, snapshot: try reader.snapshot(of: record), table: table))
            for batch in content?.batches ?? [] {
                guard (try? waiting.replay(batch, over: reader)) != nil else { return nil }
            }
            var found = try reader.recover(with: waiting)
            found.fault = found.fault.map { "\(opened.path): \($0)" }
            found.lostCommits = content?.corruption
            return found
        }
    }
}

extension PendingChanges {
    /// Adds a commit of the write-ahead log that the environment lacks.
    /// - Throws: `StorageError` if it does not match the stored log.
    mutating func replay(_ batch: StorageBatch, over reader: EnvironmentReader) throws {
        var next = state
        try next.apply(batch) { [table = state.table] index in
            try position(of: index) ?? table.flatMap { try reader.transaction.position(of: index, in: $0) }
        }
        add(batch, of: 1, leadingTo: next)
    }
}
