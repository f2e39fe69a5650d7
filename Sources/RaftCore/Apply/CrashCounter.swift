package import RaftMembership
import Synchronization

/// The work of a state machine on one entry of the log.
package struct MachineWork: Hashable, Sendable, CustomStringConvertible {
    /// The index of the entry, with the highest bit set for a snapshot.
    fileprivate let number: UInt64

    /// Applying this entry.
    package static func applying(_ index: LogIndex) -> MachineWork { MachineWork(number: index.rawValue) }
    /// Restoring the snapshot that ends with this entry.
    package static func restoring(_ index: LogIndex) -> MachineWork {
        MachineWork(number: index.rawValue | snapshotBit)
    }

    // Indices are smaller (rule V15).
    private static var snapshotBit: UInt64 { 1 << 63 }

    package var index: LogIndex { LogIndex(number & ~Self.snapshotBit) }
    package var description: String {
        number & Self.snapshotBit == 0 ? "applied entry \(index)" : "restored the snapshot at entry \(index)"
    }
    /// The reason for a state machine that halts before this work.
    var reasonToHalt: String {
        "the process crashed \(CrashCounter.limit) times while the state machine \(self), or was killed for lack of "
            + "memory"
    }
}

/// Counts the processes that ended while the state machine did the same work, so that the state machine can halt before
/// it (rule C12).
///
/// The counter is in memory that outlives the process, such as a mapped file. It has five numbers: the present work, or
/// 0; the work during which processes have ended; how many have; the program that they ran; and their memory limits.
///
/// `@unchecked Sendable`: the numbers are atomic, and `lastCrash` changes only before the node starts.
package final class CrashCounter: @unchecked Sendable {
    /// The size of the memory in bytes.
    package static let size = 40
    /// The number of crashes after which the state machine halts.
    package static let limit: UInt64 = 3

    private let numbers: UnsafeMutablePointer<Atomic<UInt64>>
    private let release: () -> Void
    /// The work during which the last process has ended; nil if the state machine did none.
    package private(set) var lastCrash: MachineWork?

    /// Creates a counter in existing memory.
    /// - Parameters:
    ///   - memory: `size` bytes, aligned to 8. They are zero in a new counter.
    ///   - release: Frees the memory. Called when the counter is not used any more.
    package init(_ memory: UnsafeMutableRawPointer, release: @escaping () -> Void) {
        numbers = memory.bindMemory(to: Atomic<UInt64>.self, capacity: CrashCounter.size / 8)
        self.release = release
    }

    /// Creates a counter in memory that is lost with the process.
    package convenience init() {
        let memory = UnsafeMutableRawPointer.allocate(byteCount: CrashCounter.size, alignment: 8)
        memory.initializeMemory(as: UInt8.self, repeating: 0, count: CrashCounter.size)
        self.init(memory) { memory.deallocate() }
    }

    deinit { release() }

    // MARK: The state machine's work

    /// Records the work that begins. Called for every entry, so it only writes to memory.
    func begin(_ work: MachineWork) { numbers[0].store(work.number, ordering: .relaxed) }

    /// Records that the state machine has finished its work.
    func end() { numbers[0].store(0, ordering: .relaxed) }

    /// Forgets the crashes during this work, because it has succeeded now.
    func forgetCrashes(during work: MachineWork) {
        if numbers[1].load(ordering: .relaxed) == work.number { numbers[2].store(0, ordering: .relaxed) }
    }

    /// Lets the next process try the work once more. The cause may have been a lack of memory, and not the work.
    func allowAnotherAttempt() { numbers[2].store(min(count, Self.limit - 1), ordering: .relaxed) }

    // MARK: Starts

    /// Counts the end of the last process, if the state machine was at work then. Crashes of another program do not
    /// count.
    /// - Parameters:
    ///   - program: A number that differs between programs.
    ///   - memoryLimits: A number that changes with the memory that the process may use.
    package func start(program: UInt64, memoryLimits: UInt64 = 0) {
        let hasOtherLimits = numbers[4].exchange(memoryLimits, ordering: .relaxed) != memoryLimits
        defer { if hasOtherLimits { allowAnotherAttempt() } }
        let work = numbers[0].exchange(0, ordering: .relaxed)
        guard numbers[3].exchange(program, ordering: .relaxed) == program else {
            numbers[2].store(0, ordering: .relaxed)
            return
        }
        guard work != 0 else { return }
        let isSame = numbers[1].exchange(work, ordering: .relaxed) == work
        numbers[2].store(isSame ? count + 1 : 1, ordering: .relaxed)
        lastCrash = MachineWork(number: work)
    }

    /// The number of processes that have ended during the same work.
    package var count: UInt64 { numbers[2].load(ordering: .relaxed) }

    /// The work that has ended too many processes, so that the state machine halts before it; nil if there is none.
    package var barrier: MachineWork? {
        count < Self.limit ? nil : MachineWork(number: numbers[1].load(ordering: .relaxed))
    }

    /// Returns a counter with the same numbers in memory of its own, for simulations.
    package func copied() -> CrashCounter {
        let copy = CrashCounter()
        for position in 0..<CrashCounter.size / 8 {
            copy.numbers[position].store(numbers[position].load(ordering: .relaxed), ordering: .relaxed)
        }
        return copy
    }
}
