@testable import RaftCore
import RaftMembership
import Synchronization

/// A file of peers that outlives a `DriverBench`, and fails if the test wants it.
final class MemoryPeerFile: PeerFile {
    struct State {
        var written: [UInt8] = []
        var synced: [UInt8] = []
        var isFull = false
    }
    let state = Mutex(State())

    func read() -> [UInt8] { state.withLock { $0.written } }
    func write(_ bytes: [UInt8]) throws {
        try state.withLock { state in
            if state.isFull { throw StorageError(.full, "no space") }
            state.written = bytes
        }
    }
    func synchronize() { state.withLock { $0.synced = $0.written } }
    func losePower() { state.withLock { $0.written = $0.synced } }
}

extension DriverBench {
    /// Reaches a run of a peer, whose log ended at `logEnd` when it started.
    func reach(_ peer: UInt64, start: UInt64, nonce: UInt64? = nil, logEnd: LogIndex?) {
        var run = ProcessRun(startCounter: start, nonce: nonce ?? start, term: 1)
        run.logEnd = logEnd
        driver.host.reached(TestEngine.member(peer), processRun: run)
        settle()
    }

    /// Lets time pass, and runs what is due by then.
    func pass(milliseconds: UInt64) {
        environment.set(environment.now() + milliseconds * 1_000_000)
        driver.mailbox.post(.beat)
        settle()
    }

    /// Gets a report that a peer has made just now, or at `madeAt`.
    func report(
        of peer: UInt64, start: UInt64, applied: LogIndex = .zero, stores: Bool = false, leads term: Term? = nil,
        madeAt: Instant? = nil
    ) {
        pass(milliseconds: 1)
        let now = environment.now()
        var report = StandingReport(
            sent: .init(start: MemberRun.start(counter: start, random: 0), time: now),
            standing: Standing(of: NodeID(peer), stores: stores), appliedIndex: applied)
        report.echo = StandingReport.Stamp(start: engine.startID, time: madeAt ?? now)
        report.leading = term.map {
            StandingReport.Leading(term: $0, lastIndex: applied, commitIndex: applied, assessment: Assessment())
        }
        receive(.standing(report), from: peer)
        settle()
    }
}
