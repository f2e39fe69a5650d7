import Glibc
import RaftCore
import RaftMembership
import RaftMemory
import Synchronization

/// A simple, slow storage in two files. It has every property, except for its mistake.
///
/// The file `log` holds the commits. The file `commits` holds a sector of 512 bytes for each of them, which a disk
/// writes whole or not at all: the number of the commit, its place in `log`, and checksums. A commit writes and syncs
/// `log` first, and then `commits`. At start all commits are read into memory, up to a sector that is missing or was
/// not completely written. Bodies of snapshots are files of their own. After a failure the storage refuses every call.
final class ToyStorage: CompleteStorage {
    private struct Files {
        var log: ToyFile
        var commits: ToyFile
        var lock: ToyFile
    }

    private struct State {
        var files: Files?
        var commits = 0
        var logSize = 0
    }

    private let directory: String
    private let fault: ToyFault?
    /// The bytes that commits with entries leave free in each file.
    private let reserve: Int
    private let memory = MemoryStorage()
    private let bodies: ToySnapshots
    private let state: Mutex<State>
    private let failure = Mutex<StorageError?>(nil)
    /// The corruption that was found at start, for mistakes that do not report it then.
    private let corruption = Mutex<StorageError?>(nil)
    private let isCommitting = Atomic(false)
    private static let leaked = Mutex<[ToyFile]>([])

    init(in directory: String, fault: ToyFault? = nil, reserve: Int = 0) throws {
        self.directory = directory
        self.reserve = reserve
        self.fault = fault
        bodies = ToySnapshots(in: directory, fault: fault)
        let lock = try ToyFile(directory + "/lock")
        guard fault == .notLocked || lock.lock() else { throw StorageError(.locked, "\(directory) is in use") }
        if fault == .createdInTwoSteps { try Self.createInTwoSteps(directory + "/format") }
        let files = Files(
            log: try ToyFile(directory + "/log"), commits: try ToyFile(directory + "/commits"), lock: lock)
        if fault != .namesNotSynced { try ToyFile(directory, O_RDONLY | O_DIRECTORY).sync() }
        // A process that was killed may have written data without syncing it. From here on this data counts.
        for file in [files.log, files.commits] where fault != .pageCacheTrusted {
            try fault == .failedSyncTrusted ? file.sync() : file.settle()
        }
        state = Mutex(State(files: files))
        try replay(files)
        try bodies.settle()
        try fault.replayHardState(in: directory, into: memory)
    }

    /// Writes a file in two steps that must be complete.
    private static func createInTwoSteps(_ path: String) throws {
        if access(path, F_OK) == 0 {
            guard try ToyFile(path).readAll() == Array("format 1".utf8) else {
                throw StorageError(.corrupt, "\(path) is not whole")
            }
            return
        }
        let file = try ToyFile(path)
        try file.write(Array("format".utf8), at: 0)
        try file.write(Array(" 1".utf8), at: 6)
        try file.sync()
    }

    private func replay(_ files: Files) throws {
        let checks = fault != .recordsUnchecked
        let sectors = files.commits.readAll()
        let log = files.log.readAll()
        try state.withLock { state in
            while (state.commits + 1) * ToyRecord.sector <= sectors.count {
                let start = state.commits * ToyRecord.sector
                let bytes = Array(sectors[start..<start + ToyRecord.sector])
                if bytes.suffix(8).allSatisfy({ $0 == 0 }) { break }
                let corrupt = StorageError(.corrupt, "\(directory): commit \(state.commits) is corrupt")
                guard let record = ToyRecord(bytes, checks: checks), record.number == state.commits else {
                    throw corrupt
                }
                do {
                    if let body = record.body(in: log, checks: checks) {
                        try remember(ToyCodec.decode(body, checks: checks))
                    } else {
                        guard tellsCorruptionWhenRead,
                            let body = record.body(in: log, checks: false)
                        else { throw corrupt }
                        corruption.withLock { $0 = corrupt }
                        try remember(ToyCodec.decode(body, checks: false))
                    }
                } catch let error as StorageError where error.code == .misuse {
                    // Commits after a corrupt one may not fit.
                    throw corrupt
                }
                state.commits += 1
                state.logSize = record.offset + record.length
            }
        }
    }

    /// Whether corruption is thrown only when entries are read, and not at the start.
    private var tellsCorruptionWhenRead: Bool {
        fault == .corruptionToldWhenRead || access(directory + "/failed", F_OK) == 0
    }

    /// Keeps everything but snapshots in memory.
    private func remember(_ batches: [StorageBatch]) throws {
        try memory.commit(batches.map(\.withoutSnapshot))
        bodies.recordBatches(batches)
    }

    var snapshots: (any SnapshotStore)? { bodies }

    func recover() throws -> RecoveredLog {
        try checkThatReadsAreAllowed()
        var recovered = try memory.recover()
        recovered.snapshot = bodies.snapshot
        return try fault.recovered(recovered)
    }

    private func checkThatReadsAreAllowed() throws {
        if fault != .memoryAheadAfterFailure, let failure = failure.withLock({ $0 }) { throw failure }
    }

    func commit(_ batches: [StorageBatch]) throws {
        if fault != .failureNotFinal, let failure = failure.withLock({ $0 }) { throw failure }
        isCommitting.store(true, ordering: .sequentiallyConsistent)
        defer { isCommitting.store(false, ordering: .sequentiallyConsistent) }
        // Gives the readers time to read during a commit. The outcome does not depend on this time.
        if fault == .missingDuringCommit { usleep(500) }
        let batches = try fault.taken(batches)
        var refusal: StorageError?
        do {
            refusal = try state.withLock { try ensureSpace(for: batches, $0) }
            if refusal == nil { try applyBatches(batches) }
        } catch let error as StorageError where error.code == .full || error.code == .io {
            if fault == .failureSwallowed { return }
            if fault == .corruptionToldWhenReadAfterFailure { _ = try? ToyFile(directory + "/failed") }
            // After a write that failed halfway the storage is not merely full any more.
            failure.withLock { $0 = StorageError(.io, error.message) }
            throw fault == .fullToldAsBroken ? StorageError(.io, error.message) : error
        }
        // Nothing was written, so the storage can go on.
        if let refusal { throw refusal }
    }

    /// Allocates disk space before anything is written.
    /// - Returns: the error with which the batches are refused; nil if there is space.
    private func ensureSpace(for batches: [StorageBatch], _ state: State) throws -> StorageError? {
        guard reserve > 0, let files = state.files else { return nil }
        let bringsEntries = batches.contains { !$0.entries.isEmpty }
        let mayUseLogReserve = batches.contains { batch in
            (0..<batch.entries.count).contains { batch.entries.kind(at: $0) != .command }
        }
        let more = bringsEntries ? mayUseLogReserve ? reserve / 2 : reserve : 0
        do {
            try files.log.extend(to: state.logSize + ToyCodec.encode(batches).count + more)
            try files.commits.extend(to: (state.commits + 1) * ToyRecord.sector + more)
        } catch let error as StorageError where error.code == .full {
            return bringsEntries && fault != .reserveUsedUp ? error : nil
        }
        return nil
    }

    func hasSpace(forEntries bytes: Int) throws -> Bool {
        guard reserve > 0 else { return true }
        return try state.withLock { state in
            do {
                try state.files?.log.extend(to: state.logSize + 2 * bytes + reserve)
                return true
            } catch let error as StorageError where error.code == .full {
                return false
            }
        }
    }

    private func applyBatches(_ batches: [StorageBatch]) throws {
        try bodies.check(batches) { try memory.recover().terms.base.index }
        if fault == .bodyRemovedTooEarly { bodies.removeSuperseded(by: batches) }
        try state.withLock { state in
            // The storage in memory refuses wrong batches, and changes nothing then.
            let known = batches.map(\.withoutSnapshot)
            switch fault {
            case .rejectedInPart:
                for batch in batches {
                    try memory.commit([batch.withoutSnapshot])
                    try write([batch], &state)
                }
            case .batchesApart:
                try memory.commit(known)
                for batch in batches { try write([batch], &state) }
            case .snapshotApart:
                try memory.commit(known)
                try write(known, &state)
                for batch in batches {
                    guard let snapshot = batch.snapshot else { continue }
                    try write([StorageBatch(snapshot: snapshot)], &state)
                }
            case .gapsAccepted where (try? memory.commit(known)) == nil: break
            case .gapsAccepted: try write(batches, &state)
            default:
                try memory.commit(known)
                try write(batches, &state)
            }
        }
        bodies.removeSuperseded(by: batches)
        bodies.recordBatches(batches)
    }

    private func write(_ batches: [StorageBatch], _ state: inout State) throws {
        guard let files = state.files else { throw StorageError(.misuse, "the storage was closed") }
        let batches = try fault.written(batches, number: state.commits, in: directory)
        let body = ToyCodec.encode(batches)
        let sector = ToyRecord(number: state.commits, offset: state.logSize, body: body).encoded
        let place = state.commits * ToyRecord.sector
        func writeLog() throws { try files.log.write(body, at: state.logSize) }
        func writeRecord() throws { try files.commits.write(sector, at: place) }
        switch fault {
        case .neverSynced:
            try writeLog()
            try writeRecord()
        case .syncedTooEarly:
            try files.log.sync()
            try writeLog()
            try writeRecord()
            try files.commits.sync()
        case .recordNotSynced:
            try writeLog()
            try files.log.sync()
            try writeRecord()
        case .recordBeforeBody:
            try writeRecord()
            try files.commits.sync()
            try writeLog()
            try files.log.sync()
        case .recordInTwoWrites:
            try writeLog()
            try files.log.sync()
            try files.commits.write(Array(sector.prefix(40)), at: place)
            try files.commits.write(Array(sector.dropFirst(40)), at: place + 40)
            try files.commits.sync()
        default:
            try writeLog()
            try files.log.sync()
            try writeRecord()
            try files.commits.sync()
        }
        state.commits += 1
        state.logSize += body.count
    }

    func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        if fault == .missingDuringCommit, isCommitting.load(ordering: .sequentiallyConsistent) {
            throw StorageError(.missing, "the index is being written")
        }
        try checkThatReadsAreAllowed()
        if let corruption = corruption.withLock({ $0 }) { throw corruption }
        func read(_ upper: LogIndex, _ limit: Int) throws -> EntryBatch {
            try memory.entries(in: range.lowerBound..<upper, maxBytes: limit)
        }
        switch fault {
        case .pastTheUpperBound: return try read(range.upperBound + 1, maxBytes)
        case .emptyInsteadOfMissing: return (try? read(range.upperBound, maxBytes)) ?? .empty
        case .moreThanMaxBytes: return try read(range.upperBound, min(maxBytes, 1 << 40) + 200)
        case .nothingWhenFirstIsLarge:
            let found = try read(range.upperBound, maxBytes)
            return found.byteCount > maxBytes ? .empty : found
        default: return try read(range.upperBound, maxBytes)
        }
    }

    func close() {
        state.withLock { state in
            if fault == .fileLeftOpen, let file = state.files?.log { Self.leaked.withLock { $0.append(file) } }
            state.files = nil
        }
    }
}

extension StorageBatch {
    fileprivate var withoutSnapshot: StorageBatch {
        var batch = self
        batch.snapshot = nil
        return batch
    }
}
