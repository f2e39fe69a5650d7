import RaftCore
import RaftMembership

/// The valid contents of a disk: those before and after each write in progress. Each write is atomic (rule L7).
struct AtomicWrites {
    struct State: Equatable {
        var term = Term.zero
        var votedFor: Member?
        var commitHint = LogIndex.zero
        var last = LogIndex.zero
        var base = LogIndex.zero
        var snapshot = LogIndex.zero

        init(_ image: DiskImage) {
            last = image.last.index
            base = image.base.index
            snapshot = image.snapshot?.last.index ?? .zero
            if let hardState = image.hardState { recordHardState(hardState) }
        }

        mutating func recordHardState(_ hardState: HardState) {
            term = hardState.term
            votedFor = hardState.votedFor
            commitHint = hardState.commitHint
        }
    }

    /// The possible contents, oldest first. The first is on disk.
    private var states: [State]
    /// Whether the disk has rejected a write since the start, so that its contents differ from what was ordered.
    private var hasRejected = false

    /// Creates the state at a start, when no write is in progress.
    init(of image: DiskImage) { states = [State(image)] }

    /// Records that a write was ordered.
    mutating func expect(_ batch: StorageBatch) {
        if !hasRejected { follow(batch) }
    }

    /// Records that a write has begun.
    mutating func writing(_ batch: StorageBatch) {
        if hasRejected { follow(batch) }
    }

    /// Records that an ordered write was rejected or changed (rule D4).
    mutating func rejected(_ image: DiskImage) {
        hasRejected = true
        states = [State(image)]
    }

    private mutating func follow(_ batch: StorageBatch) {
        guard var state = states.last else { return }
        if let index = batch.truncateAfter { state.last = min(state.last, index) }
        if !batch.entries.isEmpty { state.last = batch.entries.lastIndex }
        if let snapshot = batch.snapshot { state.snapshot = snapshot.last.index }
        if let base = batch.purgeThrough {
            state.base = max(state.base, base.index)
            state.last = max(state.last, base.index)
        }
        if let hardState = batch.hardState { state.recordHardState(hardState) }
        states.append(state)
    }

    /// Removes completed writes.
    mutating func wrote(_ image: DiskImage) {
        let now = State(image)
        if let position = states.firstIndex(of: now) { states.removeFirst(position) }
    }

    func holds(_ image: DiskImage) -> Bool { states.contains(State(image)) }
}
