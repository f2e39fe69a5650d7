import Glibc
import RaftCore
import RaftMembership

/// A mistake in a durable state machine.
enum DurableMachineFault: CaseIterable, Sendable {
    case nothingWhenNew, recordForgotten, indexOfNextEntry, writtenWhenApplied, countForgotten, restoredAtOnce
    case writtenInPlace, indexInAnotherFile, fileNotSynced, nameNotSynced, failedSyncIgnored
}

/// A state machine that adds numbers and keeps the total in a file. It has every property, except for its mistake.
///
/// Each transaction writes a new file, syncs it, and gives it the name of the old one.
struct FileTotal: DurableStateMachine {
    private(set) var total = 0
    private var count = 0
    private var recovered = DurableState.initial
    private var isNew = true
    private let directory: String
    private let fault: DurableMachineFault?

    init(in directory: String, fault: DurableMachineFault? = nil) throws {
        self.directory = directory
        self.fault = fault
        guard access("\(directory)/state", F_OK) == 0 else { return }
        isNew = false
        let bytes = try ToyFile("\(directory)/state", O_RDONLY).readAll()
        guard bytes.count >= 24, bytes.count == 24 + Int(bytes.number(at: 0)) else {
            throw StorageError(.damaged, "\(directory)/state is incomplete")
        }
        recovered = DurableState(applied: LogIndex(bytes.number(at: 8)), record: Array(bytes[24...]))
        total = Int(bytes.number(at: 16) >> 32)
        count = fault == .countForgotten ? 0 : Int(bytes.number(at: 16) & 0xFFFF_FFFF)
        if fault == .recordForgotten { recovered.record = [] }
        if fault == .indexInAnotherFile {
            recovered.applied = LogIndex(try ToyFile("\(directory)/index", O_RDONLY).readAll().number(at: 0))
        }
    }

    /// Returns the total and the number of commands.
    mutating func apply(_ amount: UInt8) throws -> [Int] {
        total += Int(amount)
        count += 1
        if fault == .writtenWhenApplied { try write(recovered) }
        return [total, count]
    }

    func recoverDurableState() throws -> DurableState? { fault == .nothingWhenNew && isNew ? nil : recovered }

    mutating func makeDurable(_ state: DurableState) throws {
        recovered = state
        if fault == .indexInAnotherFile {
            var index: [UInt8] = []
            index.appendNumber(state.applied.rawValue)
            try replace("index", with: index)
        }
        try write(state)
    }

    private func write(_ state: DurableState) throws {
        var bytes: [UInt8] = []
        bytes.appendNumber(UInt64(state.record.count))
        bytes.appendNumber(fault == .indexOfNextEntry ? state.applied.next.rawValue : state.applied.rawValue)
        bytes.appendNumber(UInt64(total) << 32 | UInt64(count))
        try replace("state", with: bytes + state.record)
    }

    private func replace(_ name: String, with bytes: [UInt8]) throws {
        let path = "\(directory)/\(name)"
        let isInPlace = fault == .writtenInPlace
        let file = try ToyFile(isInPlace ? path : "\(path).new", O_RDWR | O_CREAT | O_TRUNC)
        try file.write(bytes, at: 0)
        switch fault {
        case .fileNotSynced: break
        case .failedSyncIgnored: try? file.sync()
        default: try file.sync()
        }
        guard isInPlace || rename("\(path).new", path) == 0 else {
            throw StorageError(.io, "\(path).new cannot be renamed: error \(errno)")
        }
        if fault != .nameNotSynced { try ToyFile(directory, O_RDONLY | O_DIRECTORY).sync() }
    }

    // MARK: Snapshots

    private struct View: SnapshotView {
        let total: Int
        let count: Int

        func write(to sink: SnapshotSink) throws {
            try sink.write(Int64(total))
            try sink.write(Int64(count))
        }
    }

    func snapshot() -> (any SnapshotView)? { View(total: total, count: count) }

    mutating func restore(from source: SnapshotSource) throws {
        total = Int(try source.read(Int64.self))
        count = Int(try source.read(Int64.self))
        if fault == .restoredAtOnce { try write(recovered) }
    }
}
