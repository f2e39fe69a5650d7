package import RaftMembership
import Synchronization

/// An operation during which a state machine may crash: applying an entry, or restoring a snapshot.
package struct StateMachineWork: Hashable, Sendable, CustomStringConvertible {
    /// The index of the entry, with the highest bit set for a snapshot.
    fileprivate let number: UInt64

    /// Applying this entry.
    package static func applying(_ index: LogIndex) -> StateMachineWork { StateMachineWork(number: index.rawValue) }
    /// Restoring the snapshot that ends with this entry.
    package static func restoring(_ index: LogIndex) -> StateMachineWork {
        StateMachineWork(number: index.rawValue | snapshotBit)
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

/// Detects crash loops: counts the processes that died during the same work of the state machine, so that it can halt
/// before that work (rule C12). It also records the trials of heavy commands during which they died (rule C21).
///
/// The counter is in memory that outlives the process, such as a mapped file.
///
/// `@unchecked Sendable`: the numbers are atomic, and the variables change only before the node starts.
package final class CrashCounter: @unchecked Sendable {
    /// The size of the memory in bytes.
    package static let size = 8 * (Field.allCases.count + trialSlots)
    /// The number of crashes after which the state machine halts.
    package static let limit: UInt64 = 3
    /// The number of crashed trials that are kept. Their fingerprints follow the fields.
    private static let trialSlots = 8

    /// The position of each number in that memory.
    private enum Field: Int, CaseIterable {
        /// The current work, or 0.
        case work
        /// The work during which processes have terminated, and the number of these processes.
        case crashedWork, crashes
        /// The program that they ran, and their memory limits.
        case program, memoryLimits
        case hungEntry
        /// The last entry that this process has applied, and the highest one of all earlier processes.
        case applied, appliedEarlier
        case hasInheritedState, hasPassedProbation
        /// The fingerprint of the heavy command whose trial is running, or 0. A trial runs beside the other work.
        case trial
    }

    private let numbers: UnsafeMutablePointer<Atomic<UInt64>>
    private let release: () -> Void
    /// The work during which the last process has terminated; nil if the state machine did none.
    package private(set) var lastCrash: StateMachineWork?
    /// Whether the last process has run another program.
    private(set) var isNewProgram = false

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

    private subscript(field: Field) -> UInt64 {
        @inline(__always) get { numbers[field.rawValue].load(ordering: .relaxed) }
        @inline(__always) set { numbers[field.rawValue].store(newValue, ordering: .relaxed) }
    }

    // MARK: The state machine's work

    /// Records the work that begins. Called for every entry, so it only writes to memory.
    func begin(_ work: StateMachineWork) { self[.work] = work.number }

    /// Records that the state machine has finished its work.
    func end() { self[.work] = 0 }

    /// Records the end of a batch whose callers may have their results.
    func recordApplied(through index: LogIndex) { self[.applied] = index.rawValue }

    /// The highest entry that an earlier process is known to have applied. The state may not have it now (rule C22).
    var appliedEarlier: LogIndex { LogIndex(self[.appliedEarlier]) }

    /// Forgets the crashes during this work, because it has succeeded now.
    func forgetCrashes(during work: StateMachineWork) {
        if self[.crashedWork] == work.number { self[.crashes] = 0 }
    }

    /// Lets the next process try the work once more. The cause may have been a lack of memory, and not the work.
    func allowAnotherAttempt() { self[.crashes] = min(count, Self.limit - 1) }

    /// Returns the entry that the state machine applies, or else the next one; nil while it restores a snapshot.
    ///
    /// Any thread may call it. The applied index alone would name the first entry of a batch, and not the slow one.
    package func currentEntry(after applied: LogIndex) -> LogIndex? {
        let work = StateMachineWork(number: self[.work])
        return work == .restoring(work.index) ? nil : max(work.index, applied.next)
    }

    /// The last entry at which the node has asked for a restart, because its state machine hung (rule H6).
    package var hungEntry: LogIndex {
        get { StateMachineWork(number: self[.hungEntry]).index }
        set { self[.hungEntry] = newValue.rawValue }
    }

    /// Whether another program has used the data, and no comparison has confirmed the state since (rule H7).
    package var hasInheritedState: Bool {
        get { self[.hasInheritedState] != 0 }
        set { self[.hasInheritedState] = newValue ? 1 : 0 }
    }

    /// Whether this program has agreed in a comparison on this data, so that it needs no further probation (rule H7).
    var hasPassedProbation: Bool {
        get { self[.hasPassedProbation] != 0 }
        set { self[.hasPassedProbation] = newValue ? 1 : 0 }
    }

    // MARK: Trials of heavy commands

    /// The fingerprints of the commands during whose trials earlier processes have died, the latest first.
    private(set) var crashedTrials: [UInt64] {
        get { (0..<Self.trialSlots).map { firstTrialSlot[$0].load(ordering: .relaxed) }.filter { $0 != 0 } }
        set {
            for slot in 0..<Self.trialSlots {
                firstTrialSlot[slot].store(slot < newValue.count ? newValue[slot] : 0, ordering: .relaxed)
            }
        }
    }

    private var firstTrialSlot: UnsafeMutablePointer<Atomic<UInt64>> { numbers + Field.allCases.count }

    func beginTrial(of fingerprint: UInt64) { self[.trial] = fingerprint }

    /// Records that a trial has returned or thrown.
    func endTrial(of fingerprint: UInt64) {
        // A cancelled trial of an earlier leadership may return after the next one has begun.
        _ = numbers[Field.trial.rawValue].compareExchange(expected: fingerprint, desired: 0, ordering: .relaxed)
    }

    /// Forgets the running trial, because the process shuts down cleanly and may exit before the trial returns.
    func abandonTrial() { self[.trial] = 0 }

    /// Forgets a crash during the trial of this command, because the trial has succeeded now.
    func forgetCrashedTrial(of fingerprint: UInt64) { crashedTrials.removeAll { $0 == fingerprint } }

    // MARK: Starts

    /// Counts the last process as crashed, if the state machine was at work then. Crashes of another program do not
    /// count.
    /// - Parameters:
    ///   - program: A number that differs between programs.
    ///   - memoryLimits: A number that changes with the memory that the process may use.
    package func start(program: UInt64, memoryLimits: UInt64 = 0) {
        let hasOtherLimits = exchange(&self[.memoryLimits], with: memoryLimits) != memoryLimits
        defer { if hasOtherLimits { allowAnotherAttempt() } }
        let work = exchange(&self[.work], with: 0)
        let beforeWork = max(StateMachineWork(number: work).index.rawValue, 1) - 1
        self[.appliedEarlier] = max(self[.appliedEarlier], self[.applied], beforeWork)
        let lastProgram = exchange(&self[.program], with: program)
        let trial = exchange(&self[.trial], with: 0)
        if lastProgram != program || hasOtherLimits {
            // Either may be the operator's remedy.
            crashedTrials = []
        } else if trial != 0 {
            crashedTrials = [trial] + crashedTrials.filter { $0 != trial }
        }
        guard lastProgram == program else {
            isNewProgram = lastProgram != 0
            hasInheritedState = isNewProgram
            hasPassedProbation = false
            self[.crashes] = 0
            return
        }
        guard work != 0 else { return }
        let isSame = exchange(&self[.crashedWork], with: work) == work
        self[.crashes] = isSame ? count + 1 : 1
        lastCrash = StateMachineWork(number: work)
    }

    /// The number of processes that have terminated during the same work.
    package var count: UInt64 { self[.crashes] }

    /// The work that has crashed too many processes, so that the state machine halts before it; nil if there is none.
    package var barrier: StateMachineWork? {
        count < Self.limit ? nil : StateMachineWork(number: self[.crashedWork])
    }

    /// Returns a counter with the same numbers in memory of its own, for simulations.
    package func copied() -> CrashCounter {
        let copy = CrashCounter()
        for field in Field.allCases { copy[field] = self[field] }
        copy.crashedTrials = crashedTrials
        return copy
    }
}
