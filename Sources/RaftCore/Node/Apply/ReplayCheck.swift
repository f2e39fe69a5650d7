import RaftCoding
import RaftMembership
import RaftTracing
import Synchronization

/// Verifies that a new program replays the log to the state that the previous program had (rule C20).
///
/// A node writes its state to a checkpoint at a clean shutdown. If another program starts next, it restores the
/// checkpoint beside the replayed state, and compares their digests. It computes both itself, so only the meaning of
/// the data counts, and not its format.
///
/// The checkpoint has the magic number `RCKP` (4 bytes), the format (4, value 1), the program (8), the cluster (16),
/// the last applied index (8), the version of the state machine (4), the state, and a CRC32C of all that (4).
final class ReplayCheck: Sendable {
    /// The checkpoint of another program, which the replay has to reach.
    final class Checkpoint: Sendable {
        let index: LogIndex
        fileprivate let version: Int
        fileprivate let reader: any SnapshotReader
        fileprivate let size: UInt64

        fileprivate init(index: LogIndex, version: Int, reader: any SnapshotReader, size: UInt64) {
            self.index = index
            self.version = version
            self.reader = reader
            self.size = size
        }
    }

    private static let magic: UInt32 = 0x504B_4352
    private static let headerBytes = 44
    private static let overtaken = "a snapshot has replaced the entries before the checkpoint"
    fileprivate static let override =
        "only if that is intended, start with `RaftOptions.verifiesReplay` or raft.verifyReplay off"

    let shutdown: ShutdownClock
    /// The checkpoint that this start must verify, until the applier takes it. It keeps the file open.
    private let pending: Mutex<Checkpoint?>
    private let file: any CheckpointFile
    private let program: UInt64
    /// The last entry that was known to be committed at the start. A checkpoint before it would verify too little.
    private let endOfReplay: LogIndex
    private let environment: any RuntimeEnvironment
    private let tracer: RaftTracer

    /// Opens the checkpoint, and removes it unless it must be verified. Blocks for as long as the disk does.
    /// - Parameters:
    ///   - machine: The type and version of the state machine, which also tell programs apart.
    ///   - isNewProgram: Whether another executable has used the data last.
    init(
        _ file: any CheckpointFile, of machine: String, after recovered: RecoveredLog, isNewProgram: Bool,
        in environment: any RuntimeEnvironment, tracer: RaftTracer
    ) {
        self.file = file
        self.environment = environment
        self.tracer = tracer
        shutdown = ShutdownClock(clock: environment.readClock)
        program = file.program ^ Array(machine.utf8).withUnsafeBytes(XXH64.hash)
        let start = recovered.snapshot?.last.index ?? .zero
        endOfReplay = recovered.hardState?.commitHint ?? .zero
        var pending: Checkpoint?
        do {
            if let (reader, size) = try file.open() {
                pending = try Self.read(from: reader, size: size, of: recovered.hardState?.cluster, unlessBy: program)
            } else if isNewProgram, endOfReplay > start {
                tracer.warnOfUnverifiedReplay(
                    "the previous program has left no checkpoint, as after a crash or a rollback")
            }
        } catch {
            tracer.warnOfUnverifiedReplay("the checkpoint cannot be read: \(error)")
        }
        if let pending, pending.index < start { tracer.warnOfUnverifiedReplay(Self.overtaken) }
        // A snapshot has the state of the previous program, so nothing up to there is replayed.
        if pending?.index ?? .zero <= start {
            pending = nil
            file.remove()
        }
        self.pending = Mutex(pending)
    }

    /// Returns the checkpoint that this start must verify; nil if there is none, and at later calls.
    func removePending() -> Checkpoint? { pending.withLock { $0.take() } }

    /// Returns nil for the checkpoint of another cluster, or of this program.
    private static func read(
        from reader: any SnapshotReader, size: UInt64, of cluster: ClusterID?, unlessBy program: UInt64
    ) throws -> Checkpoint? {
        try reader.read(at: 0, count: headerBytes).withUnsafeBytes { bytes in
            var header = ByteReader(bytes)
            guard size >= headerBytes + 4, try header.read() == magic, try header.read(UInt32.self) == 1 else {
                throw StorageError(.corrupt, "it has no valid header")
            }
            guard try header.read() != program, try ClusterID(high: header.read(), low: header.read()) == cluster else {
                return nil
            }
            let checkpoint = Checkpoint(
                index: LogIndex(try header.readBounded()), version: Int(try header.read(UInt32.self)), reader: reader,
                size: size)
            var checksum: UInt32 = 0
            for offset in stride(from: 0, to: size - 4, by: 1 << 20) {
                let piece = try reader.read(at: offset, count: Int(min(1 << 20, size - 4 - offset)))
                checksum = piece.withUnsafeBytes { CRC32C.checksum($0, after: checksum) }
            }
            guard try reader.read(at: size - 4, count: 4) == withUnsafeBytes(of: checksum.littleEndian, Array.init)
            else { throw StorageError(.corrupt, "it is corrupt") }
            return checkpoint
        }
    }

    // MARK: The start

    /// Compares a replayed state with the checkpoint, on another thread.
    /// - Parameter completion: Receives the reason to halt; nil if the state machine may continue.
    func verify<Machine: StateMachine>(
        _ replayed: Machine, with checkpoint: Checkpoint, completion: @escaping @Sendable (String?) -> Void
    ) {
        runOnOwnThread { [self] in
            let reason = difference(between: replayed, and: checkpoint)
            if reason == nil { file.remove() }
            completion(reason.map { "\($0); \(Self.override)" })
        }
    }

    private func difference<Machine: StateMachine>(between replayed: Machine, and checkpoint: Checkpoint) -> String? {
        let subject = "the state that the previous release had at entry \(checkpoint.index)"
        let progress = ProgressLog(
            .replayCheck, "the program has changed, so its replay of the log is compared with \(subject)",
            at: checkpoint.index, tracer: tracer, clock: environment.readClock)
        do {
            guard let view = try replayed.snapshot() else { return nil }
            let digest = try view.digest(version: checkpoint.version) { _ in
                progress.update("step 1 of 3, computing the digest of the replayed state")
            }
            var restored = replayed
            var offset = UInt64(Self.headerBytes)
            let size = checkpoint.size - 4 - offset
            let source = SnapshotSource(count: size, version: checkpoint.version) { count in
                let bytes = try checkpoint.reader.read(at: offset, count: count)
                offset += UInt64(bytes.count)
                return bytes
            }
            source.onProgress = { progress.update("step 2 of 3, restoring the checkpoint", remaining: $0, of: size) }
            try restored.restore(from: source)
            let expected = try restored.snapshot()?.digest(version: checkpoint.version) { _ in
                progress.update("step 3 of 3, computing the digest of the checkpoint")
            }
            if expected == digest {
                progress.finish("verified that the replay leads to \(subject)")
                return nil
            }
            guard view.hasReproducibleDigest else {
                tracer.warnOfUnverifiedReplay(
                    "the digest of the state machine \(Machine.name) is not reproducible: see `hasReproducibleDigest`")
                return nil
            }
            return "replaying the log with this release does not lead to \(subject), so `apply` has changed without "
                + "a new `version`, or is not deterministic"
        } catch let error as BinaryCodingError {
            return error.reasonToHalt(at: subject)
        } catch {
            return "\(subject) cannot be restored: \(error)"
        }
    }

    /// Removes a checkpoint that the replay will not reach, because a snapshot has replaced the state.
    func discard() {
        tracer.warnOfUnverifiedReplay(Self.overtaken)
        runOnOwnThread { [file] in file.remove() }
    }

    // MARK: The shutdown

    /// Writes the checkpoint on another thread. Calls `completion` once, at the latest at the checkpoint's deadline.
    func save(_ view: any SnapshotView, at state: FrameworkState, completion: @escaping @Sendable () -> Void) {
        guard let cluster = state.cluster, state.last.index >= endOfReplay else { return completion() }
        shutdown.beginCheckpoint()
        // The thread may hang, so the timeout itself must warn: the process exits next.
        let timeout = MovableTimeout(in: environment) { [shutdown] in
            shutdown.checkpointDeadline ?? .origin
        } expire: { [self] in
            warnOfMissingCheckpoint(shutdown.timeoutReason ?? "its disk is too slow")
            completion()
        }
        runOnOwnThread { [self] in
            let progress = ProgressLog(
                .replayCheckpoint, "writing the checkpoint of the state at entry \(state.last.index)",
                at: state.last.index, tracer: tracer, clock: environment.readClock)
            let result = Result { try write(view, at: state, of: cluster) }
            guard timeout.cancel() else { return }
            shutdown.endCheckpoint()
            switch result {
            case .success: progress.finish("wrote the checkpoint")
            case .failure(let error): warnOfMissingCheckpoint("\(error)")
            }
            completion()
        }
    }

    /// Warns if a shutdown has timed out before the checkpoint could begin.
    func shutdownTimedOut() {
        guard shutdown.checkpointDeadline == nil else { return }
        warnOfMissingCheckpoint("the node did not stop in time, because its state machine or its disk is busy")
    }

    private func warnOfMissingCheckpoint(_ reason: String) {
        tracer.warning(
            .replayUnverified,
            "the checkpoint was not written, so another release cannot verify its replay: \(reason)",
            fields: [.reason(reason)])
    }

    private func write(_ view: any SnapshotView, at state: FrameworkState, of cluster: ClusterID) throws {
        let checkDeadline = { [shutdown] in
            if let reason = shutdown.timeoutReason { throw StorageError(.io, reason) }
        }
        shutdown.beginDiskCall(size: 0)
        try file.write { append in
            shutdown.endDiskCall()
            try withoutActuallyEscaping(append) { append in
                var checksum: UInt32 = 0
                var size: UInt64 = 0
                let sink = SnapshotSink(version: state.version) { [shutdown] bytes in
                    try checkDeadline()
                    checksum = CRC32C.checksum(bytes, after: checksum)
                    size += UInt64(bytes.count)
                    shutdown.beginDiskCall(size: size)
                    try append(bytes)
                    shutdown.endDiskCall()
                }
                sink.onYield = checkDeadline
                try sink.write(Self.magic)
                try sink.write(UInt32(1))
                for number in [program, cluster.high, cluster.low, state.last.index.rawValue] { try sink.write(number) }
                try sink.write(UInt32(clamping: state.version))
                try view.write(to: sink)
                try sink.flush()
                // This call lasts until the file is durable.
                shutdown.beginDiskCall(size: size)
                try withUnsafeBytes(of: checksum.littleEndian, append)
            }
        }
    }

    private func runOnOwnThread(_ work: @escaping @Sendable () -> Void) {
        let queue = environment.makeQueue(for: .snapshot)
        queue.schedule(
            ClosureJob {
                work()
                queue.stop()
            })
    }
}

extension RaftTracer {
    fileprivate func warnOfUnverifiedReplay(_ reason: String) {
        warning(
            .replayUnverified,
            "the program has changed, and its replay of the log is not verified, because \(reason); compare the "
                + "members with raftctl verify before you upgrade the next one",
            fields: [.reason(reason)])
    }
}

// Holds the applier at the checkpoint until the replay is verified.
extension Applier {
    /// Begins the check. `rest` and all later requests wait for its result.
    func verifyReplay(with checkpoint: ReplayCheck.Checkpoint, before rest: ApplyRequest) {
        state.waitsFor = .replayCheck
        state.held = [rest]
        let work = StateMachineWork.restoring(checkpoint.index)
        guard work != barrier else {
            let reason = "the replay check crashed \(CrashCounter.limit) times, or was killed for lack of memory"
            return report(.apply(.replayChecked(reasonToHalt: "\(reason); \(ReplayCheck.override)")))
        }
        crashes.begin(work)
        replayCheck?.verify(machine, with: checkpoint) { [report] in report(.apply(.replayChecked(reasonToHalt: $0))) }
    }

    /// Continues after the check, or halts.
    func finishReplayCheck(reasonToHalt: String?) {
        crashes.end()
        state.endWait(for: .replayCheck)
        state.replayFailure = reasonToHalt
        guard let reasonToHalt else {
            state.checkpoint = nil
            return
        }
        reportApplied(through: state.applied)
        halt(before: state.applied.next, reasonToHalt, cause: .replay)
    }

    /// Writes the checkpoint for the next start, unless the state is in doubt, and then calls `completion`.
    func saveCheckpoint(then completion: @escaping @Sendable () -> Void) {
        guard let replayCheck, state.checkpoint == nil, state.condition == .working, state.waitsFor != .restoration,
            let view = try? machine.snapshot()
        else { return completion() }
        replayCheck.save(view, at: state.replicated, completion: completion)
    }
}
