/// A state that the state machine keeps in memory.
///
/// Each command takes effect at once and is never undone, so nothing waits for a commit and nothing is tried again.
/// Reads and restorations work on copies of the state machine.
final class MemoryState: StateKind {
    func afterCommit(_ answer: @escaping @Sendable () -> Void) { answer() }
    func sendAnswers() {}
    func requireCommit(for reason: EndOfBatch) {}
    func throwIfBatchIsUndone(by error: any Error) {}
    func syncIfThereIsRoom() {}

    var isPostponed: Bool { false }
    func cancelRetries() {}

    var isUnconfirmed: Bool { false }

    func run<Machine: StateMachine>(_ read: MachineRead, on machine: Machine, _ proof: ReadProof) {
        read.end(withOwn: machine, proof)
    }

    func batchApplied(to machine: some StateMachine, _ streams: StreamHub) { streams.batchApplied(to: machine) }

    func beginRestoration(
        of snapshot: Snapshot, into machine: some StateMachine, crashes: CrashCounter, request: ApplyRequest
    ) -> Restoration {
        MachineRestoration(snapshot, machine, crashes: crashes)
    }

    func install<Machine: StateMachine>(_ restoration: Restoration, in machine: inout Machine) -> FrameworkState {
        (restoration as? MachineRestoration<Machine>)?.exchange(with: &machine)
        return FrameworkState(at: restoration.snapshot, restoration.sessions)
    }
}
