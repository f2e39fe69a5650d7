import RaftMembership
import RaftTracing

/// Detects components of a cluster that work, but too slowly (rule P10).
///
/// `check` runs about once a second. A component counts as slow after three checks that found it slow, and as recovered
/// after five consecutive checks that did not. So a single delay causes neither a warning nor a leadership transfer.
struct SlownessDetector {
    enum Part: Hashable {
        case disk, stateMachine
        /// The timers of this node.
        case host
        /// The time until a voter answers.
        case roundTrip(NodeID)
        /// The time until a follower has the committed entries.
        case follower(NodeID)
    }

    /// A component that became slow or recovered, with its latency in nanoseconds.
    struct Finding: Equatable {
        var part: Part
        var time: UInt64
        var isSlow: Bool
    }

    /// A component that was found slow in one of its last five checks.
    private struct Suspect {
        let part: Part
        var time: UInt64 = 0
        var slowChecks = 0
        /// The number of checks since the last one that found it slow.
        var soundChecks = 0
        var nextWarning = Instant.origin

        var isSlow: Bool { slowChecks >= 3 }
    }

    private static let second: UInt64 = 1_000_000_000

    private(set) var nextCheck = Instant.origin
    private var suspects: [Suspect] = []
    /// The times of the parts since the last check.
    private var times: [(part: Part, time: UInt64)] = []
    private var timerDelay: UInt64 = 0
    private var lastWrite = (time: UInt64(0), at: Instant.origin)
    /// The bytes of all written entries at the last check.
    private var writtenBytes: UInt64 = 0
    private var applying = Lag()

    /// Records by how many nanoseconds a timer was late.
    mutating func recordTimerDelay(late delay: UInt64) { timerDelay = max(timerDelay, delay) }

    /// Records the time until a peer answered. The shortest one counts, because a lost message makes one look longer.
    mutating func answered(by peer: NodeID, after time: UInt64) {
        if let known = times.firstIndex(where: { $0.part == .roundTrip(peer) }) {
            times[known].time = min(times[known].time, time)
        } else {
            times.append((.roundTrip(peer), time))
        }
    }

    /// Judges the time since the last check, and returns the findings to report. A warning is repeated every ten
    /// minutes.
    /// - Parameter bytes: The size of all entries that were written since the start.
    mutating func check(
        _ engine: RaftEngine, _ latencies: LatencyTracker, bytes: UInt64, at now: Instant
    ) -> [Finding] {
        nextCheck = now + Self.second
        measureDisk(engine, latencies.writes.sinceLastMark, bytes: bytes, at: now)
        measureStateMachine(engine, latencies.applications.sinceLastMark, at: now)
        measurePeers(engine, at: now)
        times.append((.host, timerDelay))
        defer {
            times = []
            timerDelay = 0
        }
        for (part, time) in times where time > Self.limit(of: part, engine.options) {
            if !suspects.contains(where: { $0.part == part }) { suspects.append(Suspect(part: part)) }
        }
        let findings = suspects.indices.compactMap { judge($0, engine.options, at: now) }
        suspects.removeAll { $0.soundChecks >= 5 }
        return findings
    }

    /// Writes the result of the last check into the report that this node sends to its leader.
    func report(in fitness: inout Fitness, at now: Instant) {
        let hasSlowDisk = isSlow(.disk)
        // One late write must not count for ever on a node that has nothing more to write.
        let writeTime = hasSlowDisk || now - lastWrite.at < 2 * Self.second ? lastWrite.time : 0
        fitness.writeMicroseconds = UInt32(clamping: writeTime / 1000)
        fitness.hasSlowDisk = hasSlowDisk
        fitness.isDelayed = isSlow(.stateMachine) || isSlow(.host) || applying.waited(at: now) > 0
    }

    /// A voter whose answers take too long for the election timeout; nil if there is none.
    var distantVoter: (id: NodeID, time: UInt64)? {
        for suspect in suspects where suspect.isSlow {
            if case .roundTrip(let id) = suspect.part { return (id, suspect.time) }
        }
        return nil
    }

    private func isSlow(_ part: Part) -> Bool { suspects.contains { $0.part == part && $0.isSlow } }

    /// Returns the longest time in nanoseconds that is not slow.
    private static func limit(of part: Part, _ options: EngineOptions) -> UInt64 {
        switch part {
        case .disk: options.slowWrite
        case .stateMachine: 2 * options.slowWrite
        case .host: options.electionTimeout.lowerBound
        case .roundTrip: options.longRoundTrip
        case .follower: options.successionDelay
        }
    }

    private mutating func judge(_ position: Int, _ options: EngineOptions, at now: Instant) -> Finding? {
        var suspect = suspects[position]
        defer { suspects[position] = suspect }
        let time = times.first { $0.part == suspect.part }?.time
        if let time, time > Self.limit(of: suspect.part, options) {
            suspect.time = time
            suspect.soundChecks = 0
            suspect.slowChecks += 1
            guard suspect.isSlow, now >= suspect.nextWarning else { return nil }
            suspect.nextWarning = now + 600 * Self.second
            return Finding(part: suspect.part, time: time, isSlow: true)
        }
        // Only a fast write shows that a disk has recovered.
        if time == nil, suspect.part == .disk, suspect.soundChecks == 0 { return nil }
        suspect.soundChecks += 1
        // Pulses are rarer than checks, so the last check of an idle disk usually has no write of its own.
        let latest = suspect.part == .disk ? lastWrite.time : time
        guard suspect.soundChecks == 5, suspect.isSlow, let time = latest else { return nil }
        return Finding(part: suspect.part, time: time, isSlow: false)
    }

    private mutating func measureDisk(_ engine: RaftEngine, _ writes: Durations.Sum, bytes: UInt64, at now: Instant) {
        let time: UInt64
        if writes.count > 0 {
            // Each mebibyte counts as another write. A leader writes larger batches than its followers, which must not
            // make its disk look slower.
            time = writes.total / (writes.count + (bytes &- writtenBytes) >> 20)
            writtenBytes = bytes
        } else if let oldest = engine.times.writes.first, now - oldest.submitted > engine.options.slowWrite {
            time = now - oldest.submitted
        } else {
            return
        }
        lastWrite = (time, now)
        times.append((.disk, time))
    }

    private mutating func measureStateMachine(_ engine: RaftEngine, _ applied: Durations.Sum, at now: Instant) {
        applying.update(reached: engine.appliedIndex, next: engine.applySubmitted, at: now)
        // A halt has its own report, and a large snapshot takes long to restore.
        guard engine.halt == nil, engine.appliedIndex >= engine.newestSnapshot else { return }
        times.append((.stateMachine, max(applied.mean ?? 0, applying.waited(at: now))))
    }

    private mutating func measurePeers(_ engine: RaftEngine, at now: Instant) {
        // Elections do not wait for learners.
        times.removeAll { if case .roundTrip(let id) = $0.part { !engine.membership.isVoter(id) } else { false } }
        for (slot, peer) in engine.progress.enumerated()
        where slot != engine.ownSlot && peer.mode == .replicate && engine.isResponsive(slot) {
            times.append((.follower(peer.member.id), peer.times.lag.waited(at: now)))
        }
    }
}

extension SlownessDetector.Finding {
    /// Returns the explanation and the advice for answers of a voter that take `time` nanoseconds.
    static func describeRoundTrip(to peer: NodeID, of time: UInt64, _ options: EngineOptions) -> String {
        let advised = (time / 10_000_000 + 1) * 100
        return "answers of node \(peer) take \(time / 1_000_000) ms, too long for an election timeout of "
            + "\(options.electionTimeout.lowerBound / 1_000_000) ms: check the network and that node, or set "
            + "raft.election to \(advised)ms..\(2 * advised)ms on all nodes"
    }

    /// Reports the finding to the operator.
    func trace(to tracer: RaftTracer, on host: NodeHost, _ options: EngineOptions) {
        let node = host.node
        let time = "\(self.time / 1_000_000) ms"
        guard isSlow else {
            let part =
                switch self.part {
                case .disk: "the disk of node \(node)"
                case .stateMachine: "the state machine of node \(node)"
                case .host: "the host of node \(node)"
                case .roundTrip(let peer): "the link to node \(peer)"
                case .follower(let peer): "node \(peer)"
                }
            return tracer.notice(.slownessResolved, "\(part) is no longer slow")
        }
        switch self.part {
        case .disk:
            let path = host.storage.log.place?.path ?? "its data directory"
            tracer.warning(
                .diskSlow,
                "the disk of node \(node) is slow: a write takes \(time); check the device of \(path), or "
                    + "raise raft.diskStall if this is normal for it")
        case .stateMachine:
            tracer.warning(
                .nodeSlow,
                "the state machine of node \(node) is slow: committed entries wait \(time) until they are applied; "
                    + "check its processor and disk, or send fewer commands", fields: [.peer(node.rawValue)])
        case .host:
            tracer.warning(
                .nodeSlow,
                "node \(node) runs \(time) late: its host is overloaded or pauses, or its state machine blocks it; "
                    + "give it more CPU time, or raise raft.election on all nodes",
                fields: [.peer(node.rawValue)])
        case .roundTrip(let peer):
            tracer.warning(
                .linkSlow, Self.describeRoundTrip(to: peer, of: self.time, options), fields: [.peer(peer.rawValue)])
        case .follower(let peer):
            tracer.warning(
                .nodeSlow,
                "node \(peer) lacks entries that were committed \(time) ago: unless it has just started, check its "
                    + "disk and the network to it", fields: [.peer(peer.rawValue)])
        }
    }
}
