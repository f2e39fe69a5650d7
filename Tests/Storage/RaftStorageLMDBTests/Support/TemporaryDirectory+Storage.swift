import Glibc
import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform
import RaftTracing
import TestHelpers
import Testing

@testable import RaftStorageLMDB

/// The storages in a temporary directory.
extension TemporaryDirectory {
    /// The node's data directory, which does not exist at first.
    var data: String { path + "/node/1" }
    var environment: String { data + "/raft.mdb" }

    static let context = StorageContext(node: 1, clusterName: "test")

    /// Returns options with small limits, so that tests are fast and reach them. Without a write-ahead log, so that
    /// each commit is in `raft.mdb`.
    static func options(_ change: (inout LMDBOptions) -> Void = { _ in }) -> LMDBOptions {
        var options = LMDBOptions()
        options.initialMapSize = 1 << 20
        options.reserve = 1 << 18
        options.writeAheadLogBytes = 0
        change(&options)
        return options
    }

    func open(
        _ options: LMDBOptions = TemporaryDirectory.options(), context: StorageContext = TemporaryDirectory.context,
        tracer: RaftTracer? = nil
    ) throws -> any LogStorage {
        try StorageProvider.lmdb(at: data, tracer: tracer, options: options).open(context)
    }

    /// Returns the data that a new process would read.
    func recovered(_ options: LMDBOptions = TemporaryDirectory.options()) throws
        -> RecoveredLog
    {
        let storage = try open(options)
        defer { storage.close() }
        return try storage.recover()
    }

    func exists(_ name: String) -> Bool { access(data + "/" + name, F_OK) == 0 }

    func bytes() throws -> [UInt8] {
        let file = try StorageFile(opening: environment, O_RDONLY)
        var bytes = [UInt8](repeating: 0, count: Int(try file.size()))
        _ = try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: 0) }
        return bytes
    }

    /// Replaces the LMDB file with `bytes`.
    func replace(with bytes: [UInt8]) throws {
        let file = try StorageFile(opening: environment, O_RDWR | O_CREAT | O_TRUNC)
        try bytes.withUnsafeBytes { try file.write($0, at: 0) }
    }
}

extension LogStorage {
    /// The store for the bodies of snapshots.
    var bodies: any SnapshotStore {
        get throws { try #require(snapshots) }
    }
}

let member = Member(id: 1, incarnation: 5)

/// Returns `count` commands of `term`, beginning at `first`. Each has `size` bytes that depend on its index and term.
func commands(_ first: LogIndex, _ count: Int, term: Term = 1, size: Int = 40) -> EntryBatch {
    var builder = EntryBatchBuilder(firstIndex: first)
    for position in 0..<count {
        let mark = UInt8(truncatingIfNeeded: (first + position).rawValue &* 31 &+ term.rawValue)
        builder.append(.command, term: term, payload: [UInt8](repeating: mark, count: size))
    }
    return builder.finish()
}

func hardState(_ term: Term, commitHint: LogIndex = 0) -> HardState {
    HardState(
        cluster: ClusterID(high: 1, low: 2), member: member, startCounter: 3, term: term, votedFor: member,
        commitHint: commitHint, largestPromise: 7)
}

/// Returns the `StorageError` that `body` throws.
func storageError(_ body: () throws -> Void) -> StorageError? {
    do {
        try body()
        return nil
    } catch {
        return error as? StorageError
    }
}
