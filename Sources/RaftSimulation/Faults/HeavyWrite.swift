import RaftCore
import RaftMembership
import RaftTesting

/// A command that exceeds its budget, in a run that simulates disk space (rule C21).
///
/// It is encoded as a write to a register that no client uses. Every fourth one exceeds the larger budget too.
struct HeavyWrite {
    enum Stage: UInt8, CaseIterable { case proposed = 90, enlarged, prepared }

    /// The disk space that it takes, which is also the worst case of the larger budget.
    static let growth = 16 << 10
    /// The upper half of each value, by which the commands of other state machines are not mistaken for one.
    private static let marker: UInt64 = 0x4845_4156

    let id: UInt32
    var stage = Stage.proposed

    var exceedsBudget: Bool { stage == .proposed || stage == .enlarged && id.isMultiple(of: 4) }

    var traits: CommandTraits {
        CommandTraits(maximumGrowth: stage == .enlarged ? Self.growth : 0, needsWriteLock: stage != .proposed)
    }

    func encoded(as stage: Stage) -> [UInt8] {
        var bytes: [UInt8] = []
        RegisterMachine.encodeCommand(.write(key: stage.rawValue, value: Self.marker << 32 | UInt64(id)), into: &bytes)
        return bytes
    }
}

extension HeavyWrite {
    /// Decodes a command; nil if it is no heavy write.
    init?(_ bytes: some Collection<UInt8>) {
        guard let stage = bytes.dropFirst().first.flatMap(Stage.init),
            case .write(_, let value?) = try? Array(bytes).withUnsafeBytes(RegisterMachine.decodeCommand),
            value >> 32 == Self.marker
        else { return nil }
        self.init(id: UInt32(truncatingIfNeeded: value), stage: stage)
    }

    /// Decodes the first entry of a batch; nil if it is no heavy write.
    init?(in entry: EntryBatch) {
        guard entry.kind(at: 0) == .command, let write = entry.withPayload(at: 0, { HeavyWrite($0) }) else {
            return nil
        }
        self = write
    }
}

// Only the release of a run that simulates disk space says that it has heavy commands.
extension SimulatedStore: HeavyCommandStateMachine {
    static func traits(of command: Machine.Command) -> CommandTraits {
        heavyWrite(command)?.traits ?? Machine.traits(of: command)
    }

    static func enlargingBudget(of command: Machine.Command) -> Machine.Command? { convert(command, to: .enlarged) }

    func prepare(heavy command: Machine.Command, availableBytes: Int) -> (command: Machine.Command, writtenBytes: Int) {
        if let write = Self.heavyWrite(command) { process.cluster.maybeCrash(process, duringTrialOf: write) }
        return (Self.convert(command, to: .prepared) ?? command, HeavyWrite.growth)
    }

    static func heavyWrite(_ command: Machine.Command) -> HeavyWrite? {
        (try? Machine.encoded(command)).flatMap { HeavyWrite($0) }
    }

    private static func convert(_ command: Machine.Command, to stage: HeavyWrite.Stage) -> Machine.Command? {
        try? heavyWrite(command)?.encoded(as: stage).withUnsafeBytes { try Machine.decodeCommand($0) }
    }
}

/// The heavy writes of a run.
struct HeavyWriteOracle {
    var lastID: UInt32 = 0
    /// The entry at which each write has taken effect; zero if its caller was told that it never will.
    var outcomes: [UInt32: LogIndex] = [:]
    /// The entries with the larger budget that the leader of each term has appended.
    var enlarged: [Term: [LogIndex]] = [:]
    /// The nodes that have died during the trial of each write, with the time of that.
    var deaths: [UInt32: [(node: SimulatedNode, at: Instant)]] = [:]
}

extension ClusterCore {
    /// Proposes waves of heavy writes. Sometimes the leader is lost among them, so that the next one gets them again.
    func strikeWithHeavyWrites(_ fault: PlannedFault, at node: SimulatedNode) {
        var random = SeededRandom(seed: fault.salt, of: .stateFaults)
        for wave in 0..<UInt64(3) {
            world.after(wave * fault.span / 100) { [unowned self] in sendHeavyWrites(to: node) }
        }
        guard random.chance(200) else { return }
        world.after(random.next(in: 0...50_000_000)) { [unowned self] in
            if !areFaultsOver, let leader = nodes.first(where: \.isLeader) { crash(leader, restartAfter: fault.span) }
        }
    }

    func maybeCrash(_ process: SimulatedProcess, duringTrialOf write: HeavyWrite) {
        guard !areFaultsOver, !process.isDead, process.machineRandom.chance(30) else { return }
        world.coverage.add(.crashInTrial)
        properties.heavyWrites.deaths[write.id, default: []].append((process.node, world.now))
        crash(process.node, restartAfter: process.machineRandom.next(in: 0...100_000_000))
    }

    /// Proposes several heavy writes at once, and checks their outcomes.
    private func sendHeavyWrites(to node: SimulatedNode) {
        guard !areFaultsOver, let process = node.process, process.hasBegun else { return }
        for _ in 0..<3 {
            properties.heavyWrites.lastID += 1
            let write = HeavyWrite(id: properties.heavyWrites.lastID)
            properties.times.timerCommands.formUnion(HeavyWrite.Stage.allCases.map(write.encoded))
            process.propose?(write.encoded(as: .proposed)) { [unowned self] error in
                if error?.refusal(as: SwitchingLibrary.self) != nil {
                    properties.checkOutcome(of: write, at: .zero)
                } else if error?.outcome == .rejected {
                    properties.checkOutcome(of: write, at: .zero)
                    if error?.code == .refused { properties.checkRejection(of: write) }
                } else if error?.outcome != .unknown, properties.heavyWrites.outcomes[write.id] == nil {
                    world.fail("C21", "heavy write \(write.id) has completed, but no node has applied it")
                }
            }
        }
    }
}

extension SafetyProperties {
    /// Checks that a write takes effect once, whatever its budget, and never if it was rejected.
    /// - Parameter index: The entry at which a node applies it; zero for a rejection.
    func checkOutcome(of write: HeavyWrite, at index: LogIndex) {
        if index > .zero {
            world.coverage.add(write.stage == .enlarged ? .appliedWithLargerBudget : .appliedAfterTrial)
        }
        guard let other = heavyWrites.outcomes.updateValue(index, forKey: write.id), other != index else { return }
        fail("C21", "heavy write \(write.id) takes effect at \(other) and at \(index), where 0 is a rejection")
    }

    /// Checks that a write is rejected as dangerous only by a node that has died during its trial, and has led since.
    func checkRejection(of write: HeavyWrite) {
        world.coverage.add(.rejectedAfterCrash)
        guard !heavyWrites.deaths[write.id, default: []].contains(where: { $0.node.leadingSince > $0.at }) else {
            return
        }
        fail("C21", "heavy write \(write.id) is rejected as dangerous, but its leader has not died during its trial")
    }

    /// Checks that a leader's last entry has the larger budget only if its followers have reported the space for it.
    func checkLargerBudget(_ engine: RaftEngine) {
        let index = engine.log.last.index
        guard let entry = engine.log.cachedEntries(from: index, maxCount: 1), HeavyWrite(in: entry)?.stage == .enlarged
        else { return }
        heavyWrites.enlarged[engine.term, default: []].append(index)
        for (slot, peer) in engine.progress.enumerated() where peer.member != engine.member {
            guard engine.membership.isVoter(peer.member), engine.isResponsive(slot), !peer.isDiskFull,
                !peer.isHalted
            else { continue }
            let count = heavyWrites.enlarged[engine.term, default: []].count { $0 > peer.space.index }
            if peer.space.bytes == .max || count * HeavyWrite.growth > peer.space.bytes {
                fail("C21", "entry \(index) has the larger budget, but \(peer.member.id) has not reported the space")
            }
        }
    }
}
