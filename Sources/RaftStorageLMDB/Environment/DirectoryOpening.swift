import RaftCore
import RaftFiles
import RaftPlatform
import RaftTracing

/// Opens the environment in a data directory, after checking or repairing it.
struct DirectoryOpening {
    let directory: DataDirectory
    let options: LMDBOptions
    let tracer: RaftTracer
    let progressed: @Sendable () -> Void

    /// Opens the environment. The directory must be locked.
    /// - Parameter salvaging: Whether to accept corrupt entries after a failed write.
    func open(salvaging: Bool) throws -> LMDBEnvironment {
        try WriteAheadLog.checkFormat(at: directory.writeAheadLog)
        try directory.remove(directory.fresh)
        try directory.remove(directory.repair)
        // LMDB would follow links here.
        try StorageFile.checkPlain(directory.environment)
        if try !directory.exists(directory.environment) {
            if let loss = try directory.lossOfEnvironment() { throw StorageError(.corrupt, loss) }
            try create()
            try directory.remove(directory.dirtyFlag)
        } else {
            // The previous process may have died after it renamed the environment but before it synced the name.
            do {
                try directory.synchronize()
            } catch {
                // A failed sync like any other (rule D2): the next start puts a copy under that name.
                try? directory.markDirty()
                throw error
            }
        }
        let dirty = try directory.exists(directory.dirtyFlag)
        // A dirty environment is never written to. It is copied, and the copy is verified.
        let used = dirty ? try repair(salvaging: salvaging) : try inspect(directory.environment, settling: true)
        return try openEnvironment(directory.environment, .readWrite, used: used)
    }

    /// Checks the format of the environment, reads its records, and opens the table of entries.
    func state(in environment: LMDBEnvironment) throws -> LogState {
        // Handles of tables stay valid only if their transaction commits, so this is a write transaction without
        // writes.
        try environment.write { transaction in
            let reader = try EnvironmentReader(transaction, path: environment.path)
            try reader.checkFormat()
            try reader.checkKeys()
            return try reader.state()
        }
    }

    /// Creates an environment under a temporary name first, so that a file called `raft.mdb` is always complete.
    private func create() throws {
        try StorageFile(opening: directory.fresh, O_RDWR | O_CREAT).disableCopyOnWrite()
        try directory.translating {
            let environment = try openEnvironment(directory.fresh, .readWrite, used: 0)
            try environment.write { transaction in
                try transaction.put(Schema.encodedVersion, as: Schema.format, in: transaction.openMain())
            }
        }
        try StorageFile(opening: directory.fresh, O_RDWR).synchronize()
        try directory.install(directory.fresh)
    }

    /// Verifies every page with plain reads, before LMDB maps the file.
    /// - Parameter settling: Whether to call `PageFile.settleMetaPages`.
    /// - Returns: The number of bytes in use.
    private func inspect(_ path: String, settling: Bool) throws -> Int {
        let file = try PageFile(opening: path)
        if settling {
            do {
                try file.settleMetaPages()
            } catch {
                // A failed sync like any other (rule D2). If the flag cannot be written either, the next start settles
                // again.
                try? directory.markDirty()
                throw error
            }
        }
        let used = Int(file.usedBytes)
        let corruption = PageVerifier.verify(file, progressed: progressed)
        guard let first = corruption.first else { return used }
        let more = corruption.count > 1 ? " (and \(corruption.count - 1) more)" : ""
        throw StorageError(
            .corrupt,
            "\(path) is corrupt: \(first)\(more); the command `inspect \(directory.path)` lists all corruption")
    }

    /// Replaces the environment with a verified copy. After a failed write or sync the page cache proves nothing (rule
    /// D2), so the copy is written to a new file, verified with every page and checksum, synced, and renamed.
    private func repair(salvaging: Bool) throws -> Int {
        do {
            return try copyAndInstall(salvaging: salvaging)
        } catch {
            // The file would take space that the next start needs.
            try? directory.remove(directory.repair)
            throw error
        }
    }

    private func copyAndInstall(salvaging: Bool) throws -> Int {
        let flag = "an earlier write to \(directory.path) failed"
        try PageFile(opening: directory.environment).copy(to: directory.repair, progressed: progressed)
        let used = try inspect(directory.repair, settling: false)
        var isIntact = true
        try directory.translating {
            let copy = try openEnvironment(directory.repair, .readOnly, used: used)
            try copy.read { transaction in
                let reader = try EnvironmentReader(transaction, path: copy.path)
                try reader.checkFormat()
                try reader.checkKeys()
                let found = try reader.recover(progressed: progressed)
                // An entry that is in doubt only because of its predecessor is readable, and is not corruption of the
                // copy.
                guard let fault = found.fault, found.corruption?.isReadable != true else { return }
                isIntact = false
                guard salvaging else { throw StorageError(.corrupt, "\(flag), and the copy is corrupt: \(fault)") }
            }
        }
        if let error = options.faults?(.repair) { throw StorageError(system: error, "sync", directory.repair) }
        try directory.install(directory.repair)
        // The flag stays, so that no node starts until a new cluster has removed the corrupt entries.
        guard isIntact else { return used }
        try directory.remove(directory.dirtyFlag)
        try directory.synchronize()
        tracer.notice(
            .storageRepaired, "\(flag): copied the environment, and verified every checksum of the copy",
            fields: [.path(directory.path)])
        return used
    }

    /// Copies the live data of an open environment to a new file, and opens that. It has a temporary name, and must be
    /// renamed to `raft.mdb`.
    func compact(_ environment: LMDBEnvironment) throws -> LMDBEnvironment {
        let file = try StorageFile(opening: directory.fresh, O_RDWR | O_CREAT | O_TRUNC)
        file.disableCopyOnWrite()
        try directory.translating { try environment.copy(to: file.number) }
        try file.synchronize()
        let pages = try PageFile(opening: directory.fresh)
        let used = Int(pages.usedBytes)
        if let corruption = PageVerifier.verify(pages).first {
            throw StorageError(.corrupt, "the copy of \(environment.path) is not usable: \(corruption)")
        }
        return try openEnvironment(directory.environment, at: directory.fresh, .readWrite, used: used)
    }

    /// - Parameter present: The present path of a file that will be renamed to `path`; nil if it has that name.
    private func openEnvironment(
        _ path: String, at present: String? = nil, _ access: LMDBEnvironment.Access, used: Int
    ) throws -> LMDBEnvironment {
        do {
            // Adds space beyond the reserve, so that the first commit does not have to grow the map.
            let wanted = max(options.initialMapSize, used + used / 4 + (1 << 20) + options.reserve)
            return try LMDBEnvironment(
                path: path, at: present, access: access, mapSize: max(used, min(wanted, options.maximumMapSize)))
        } catch {
            throw error.storageError(path)
        }
    }
}
