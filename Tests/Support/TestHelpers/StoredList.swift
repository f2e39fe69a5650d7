public import RaftCore
import Synchronization

/// The disk of a ``StoredList``, in memory. It outlives the state machine.
public final class ListDisk: Sendable {
    /// The state of one commit.
    public struct Content: Hashable, Sendable {
        public var numbers: [Int] = []
        public var records: [Int64: [UInt8]] = [:]
    }

    /// A call that can be made to fail.
    public enum Call: Sendable { case apply, commit, sync, waitForSync, install }

    public struct State: Sendable {
        public var committed = Content()
        /// The content that a power cut leaves.
        public var synced = Content()
        /// The error of each call of this kind, until it is removed.
        public var errors: [Call: any Error] = [:]
        /// The keys of the records that the last commit has changed.
        public var changedKeys: [Int64] = []
        public var rollbacks = 0
        public var snapshots = 0
        public var isOpen = false
        /// Whether the state machine makes copies. Only those can be read then.
        public var makesCopies = false
        public var copies = 0
        /// The last copy, while anything keeps it.
        public weak var lastCopy: StoredList?
        public var progress: UInt64 = 0
        /// The free space on the disk; nil to have the disk of the log measured.
        public var space: DiskSpace?
        /// The bytes that `releaseSpace` gives back.
        public var releasable = 0
        /// Called by the closure of `sync`, before anything is durable.
        public var whileSyncing: @Sendable () -> Void = {}
        /// Whether the first number is corrupt, so that queries and views fail. An install repairs it.
        public var isRotten = false
        /// The corruption that was found.
        public var corruption: String?
    }

    private let state = Mutex(State())

    public init() {}

    public var now: State { state.withLock { $0 } }
    public var numbers: [Int] { now.committed.numbers }

    public func change<Value: Sendable>(_ body: (inout State) throws -> Value) rethrows -> Value {
        try state.withLock { try body(&$0) }
    }

    public func fail(_ call: Call, with error: (any Error)?) { change { $0.errors[call] = error } }
    public func put(_ content: Content) {
        change {
            $0.committed = content
            $0.synced = content
        }
    }
    public func cutPower() { change { $0.committed = $0.synced } }

    fileprivate func checkNumbers() throws {
        guard now.isRotten else { return }
        change { $0.corruption = "a wrong checksum" }
        throw StorageError(.corrupt, "a wrong checksum")
    }

    fileprivate func check(_ call: Call) throws {
        if let error = now.errors[call] { throw error }
    }
}

/// A list of numbers on a ``ListDisk``. A command appends one, and returns their count.
///
/// It refuses negative numbers. At ``poison`` it fails, after it has changed its transaction.
public final class StoredList: SpaceAwareStateMachine, StateSalvager {
    public struct Poisoned: Error {}

    public static let poison = 666
    public static let name = "StoredList"

    private let disk: ListDisk
    /// The numbers of the open transaction.
    private let added = Mutex<[Int]>([])

    public init(_ disk: ListDisk = ListDisk()) { self.disk = disk }

    public func apply(_ number: Int, at entry: EntryPosition) throws -> Int {
        guard number >= 0 else { throw CommandRefused("\(number) is negative") }
        let count = added.withLock { added in
            added.append(number)
            return added.count
        }
        if number == Self.poison { throw Poisoned() }
        try disk.check(.apply)
        return disk.numbers.count + count
    }

    public func withReader<Value>(_ body: ([Int]) throws -> Value) throws -> Value {
        guard !disk.now.makesCopies else { throw StorageError(.misuse, "the original is read") }
        try disk.checkNumbers()
        return try body(disk.numbers)
    }

    public func copy() -> StoredList? {
        guard disk.now.makesCopies else { return nil }
        let copy = StoredList()
        copy.disk.put(disk.now.committed)
        disk.change { state in
            state.copies += 1
            state.lastCopy = copy
        }
        return copy
    }

    public var health: StateHealth { StateHealth(corruption: disk.now.corruption, progress: disk.now.progress) }

    /// Returns the numbers from a position on.
    public func answer(_ first: Int) throws -> [Int] { try withReader { Array($0.dropFirst(first)) } }

    public func open() -> [StateRecord] {
        disk.change { state in
            state.isOpen = true
            return state.committed.records.map { StateRecord(key: $0.key, value: $0.value) }
        }
    }

    public func commit(_ changes: [StateRecord]) throws {
        try disk.check(.commit)
        let numbers = added.withLock { added in
            defer { added = [] }
            return added
        }
        disk.change { state in
            state.committed.numbers += numbers
            for change in changes { state.committed.records[change.key] = change.value.isEmpty ? nil : change.value }
            state.changedKeys = changes.map(\.key)
        }
    }

    public func rollback() {
        added.withLock { $0 = [] }
        disk.change { $0.rollbacks += 1 }
    }

    public func sync() throws -> @Sendable () throws -> Void {
        try disk.check(.sync)
        return { [disk] in
            disk.now.whileSyncing()
            try disk.check(.waitForSync)
            disk.change { $0.synced = $0.committed }
        }
    }

    public func snapshot() -> (any SnapshotView)? {
        disk.change { $0.snapshots += 1 }
        return View(numbers: disk.numbers, disk: disk)
    }

    public func salvagedState() -> (view: any SnapshotView, losses: [String]) {
        (View(numbers: Array(disk.numbers.dropFirst()), disk: nil), ["the first number is lost"])
    }

    public func install(_ source: SnapshotSource, records: [StateRecord]) throws {
        let numbers: [Int] = try source.decode()
        try disk.check(.install)
        let records = Dictionary(uniqueKeysWithValues: records.map { ($0.key, $0.value) })
        disk.change {
            $0.committed = ListDisk.Content(numbers: numbers, records: records)
            $0.isRotten = false
            $0.corruption = nil
        }
    }

    /// Pretends that 0 frees space, and that a number from 1,000 on writes as many bytes.
    public static func traits(of number: Int) -> CommandTraits {
        CommandTraits(freesSpace: number == 0, maximumGrowth: number >= 1000 ? number : 0)
    }

    public func measureDisk() -> DiskSpace? { disk.now.space }

    public func releaseSpace() {
        disk.change { state in
            let bytes = exchange(&state.releasable, with: 0)
            state.space?.available += bytes
        }
    }

    public func makeTemporary() -> StoredList { StoredList() }

    public func close() { disk.change { $0.isOpen = false } }

    private struct View: SnapshotView {
        let numbers: [Int]
        let disk: ListDisk?
        var hasReproducibleDigest: Bool { true }

        func write(to sink: SnapshotSink) throws {
            try disk?.checkNumbers()
            try sink.encode(numbers)
        }
    }
}
