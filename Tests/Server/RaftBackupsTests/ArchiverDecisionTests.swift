import RaftClient
import RaftCore
import RaftMembership
import Synchronization
import Testing

@testable import RaftBackups
@testable import ClientTestHelpers
@testable import RaftService

@Suite("The decisions of an archiver")
struct ArchiverDecisionTests {
    /// An archiver that has the entries up to 5 from the leader of term 2.
    private struct Scene {
        var follower = LogFollower(last: Samples.entries(5..<6, term: 2), next: 6)

        /// Lets a leader answer until the archiver does something else than to ask again.
        mutating func step(
            term: Term, run: UInt64 = 1, log: Range<UInt64>, commit: LogIndex, bytes: Int = 5
        ) throws -> LogFollower.Step {
            for _ in 1...3 {
                var page = LogPage(cluster: Samples.cluster, term: term, run: run)
                page.purgedIndex = LogIndex(log.lowerBound - 1)
                page.lastIndex = LogIndex(log.upperBound - 1)
                page.commitIndex = commit
                if follower.wanted > page.purgedIndex {
                    page.entries = Samples.entries(log, term: 2, bytes: bytes).prefix(through: commit).slice(
                        from: follower.wanted)
                }
                let step = try follower.handle(page, end: LogID(term: 2, index: 5))
                if step != .ask { return step }
            }
            return .ask
        }

        /// Lets the first leader answer with new entries of these kinds.
        mutating func fetch(_ kinds: [EntryKind], retained: UInt64 = 1000, end: LogIndex = 5) throws -> LogFollower.Step
        {
            var page = LogPage(cluster: Samples.cluster, term: 2, run: 1)
            page.entries = Self.entries(kinds, from: follower.wanted)
            page.commitIndex = follower.lastFetched + kinds.count
            page.lastIndex = page.commitIndex
            page.retained = retained
            return try follower.handle(page, end: LogID(term: 2, index: end))
        }

        static func entries(_ kinds: [EntryKind], from first: LogIndex = 6) -> EntryBatch {
            var builder = EntryBatchBuilder(firstIndex: first)
            for kind in kinds {
                builder.append(kind, term: 2, payload: [])
            }
            return builder.finish()
        }

        init() throws {
            let first = try step(term: 2, log: 1..<6, commit: 5)
            #expect(first == .store(.empty, from: 6))
        }
    }

    @Test("It waits while a deposed leader answers, or a new one does not know its commit index")
    func leaders() throws {
        var scene = try Scene()
        #expect(try scene.step(term: 1, log: 1..<4, commit: 3) == .wait)
        #expect(try scene.step(term: 3, log: 1..<8, commit: 4) == .wait)
        #expect(try scene.step(term: 3, log: 1..<9, commit: 7) == .store(Samples.entries(6..<8, term: 2), from: 6))
    }

    @Test("Pulses are stored with the next other entry (H5)")
    func pulses() throws {
        var scene = try Scene()
        for kinds in [[EntryKind.pulse], [], [.pulse]] {
            #expect(try scene.fetch(kinds) == .store(.empty, from: 6))
        }
        #expect(scene.follower.lastFetched == 7)
        #expect(try scene.fetch([.command]) == .store(Scene.entries([.pulse, .pulse, .command]), from: 6))
        #expect(try scene.fetch([]) == .store(.empty, from: 9))
    }

    @Test("Pulses are stored when a full backup follows them (H5)")
    func pulsesBeforeBackup() throws {
        var scene = try Scene()
        _ = try scene.fetch([.pulse])
        #expect(try scene.fetch([], end: 6) == .store(Scene.entries([.pulse]), from: 6))
    }

    @Test("Pulses are stored before the log could purge them (H5)", arguments: [(10, 5), (1_000_000, 256)])
    func manyPulses(retained: Int, count: Int) throws {
        var scene = try Scene()
        let waiting = [EntryKind](repeating: .pulse, count: count - 1)
        #expect(try scene.fetch(waiting, retained: UInt64(retained)) == .store(.empty, from: 6))
        let all = Scene.entries(waiting + [.pulse])
        #expect(try scene.fetch([.pulse], retained: UInt64(retained)) == .store(all, from: 6))
    }

    @Test("A gap includes the pulses that have waited (H5)")
    func gapAfterPulses() throws {
        var scene = try Scene()
        _ = try scene.fetch([.pulse])
        #expect(try scene.step(term: 3, log: 9..<11, commit: 10) == .gap(6...8))
        #expect(try scene.step(term: 3, log: 9..<11, commit: 10) == .store(Samples.entries(9..<11, term: 2), from: 9))
    }

    @Test("It reports a gap, and goes on")
    func gap() throws {
        var scene = try Scene()
        #expect(try scene.step(term: 3, log: 9..<11, commit: 10) == .gap(6...8))
        #expect(try scene.step(term: 3, log: 9..<11, commit: 10) == .store(Samples.entries(9..<11, term: 2), from: 9))
    }

    @Test("It stops at another last entry, also if the term is the same")
    func otherEntry() throws {
        var scene = try Scene()
        #expect(throws: ArchiverError.self) { try scene.step(term: 2, run: 2, log: 1..<9, commit: 8, bytes: 6) }
    }

    @Test("It stops at a shorter log that stays, or that grows past the archive", arguments: [false, true])
    func shorterLog(grows: Bool) throws {
        var scene = try Scene()
        for _ in 1...(grows ? 1 : LogFollower.maximumAnswersBehind) {
            #expect(try scene.step(term: 3, log: 1..<4, commit: 3) == .wait)
        }
        #expect(throws: ArchiverError.self) {
            try scene.step(term: 3, log: grows ? 8..<9 : 1..<4, commit: grows ? 8 : 3)
        }
    }

    @Test("A full backup follows each period and each switch of the library, but gaps only once in ten minutes (C17)")
    func schedule() {
        var schedule = BackupSchedule(period: 1_000_000)
        #expect(schedule.isDue(at: 0))
        schedule.recordBackup(10, taken: 100)
        schedule.recordGap(through: 10)
        #expect([99, 100, 1_000_099, 1_000_100].map(schedule.isDue) == [true, false, false, true])
        schedule.recordGap(through: 11)
        #expect(schedule.isDue(at: 200))
        schedule.recordBackup(20, taken: 200)
        schedule.recordGap(through: 21)
        #expect([600_199, 600_200].map(schedule.isDue) == [false, true])
        schedule.recordSwitches(in: Samples.librarySwitch(at: 22))
        #expect(schedule.isDue(at: 300))
        schedule.recordFailure(at: 300)
        schedule.recordFailure(at: 1300)
        #expect([3299, 3300].map(schedule.isDue) == [false, true])
    }

    @Test("A verdict on a state makes one backup due (H4)")
    func verdict() throws {
        var membership = try Membership(
            members: [.init(member: Member(id: 1, incarnation: 1), addresses: [])], voters: [1])
        membership.audit.record(.init(on: 1, foundAt: 9))
        let payload = ConfigurationPayload(cluster: ClusterID(high: 1, low: 1), membership: membership)
        var schedule = BackupSchedule(period: 1_000_000)
        for index: LogIndex in [11, 21] {
            schedule.recordBackup(index.previous, taken: 100)
            var builder = EntryBatchBuilder(firstIndex: index)
            builder.append(.configuration, term: 1, payload: MembershipCodec.encode(payload))
            schedule.recordVerdicts(in: builder.finish())
            #expect(schedule.isDue(at: 700_000) == (index == 11))
        }
    }

    @Test("Only an intact backup makes entries restorable, and only up to the next gap")
    func reach() {
        var schedule = BackupSchedule(period: 1000)
        #expect(!schedule.reachesEnd && schedule.backupIndex == .zero)
        schedule.recordBackup(10, taken: 1)
        #expect(schedule.reachesEnd)
        schedule.recordGap(through: 11)
        #expect(!schedule.reachesEnd && schedule.backupIndex == 10)
    }

    @Test("The leader counts a time as archived only when the archive can restore all entries from before it")
    func progress() {
        let progress = ArchiveProgress()
        let reports: [(restorable: LogIndex, commit: LogIndex)] = [(1, 5), (3, 7), (5, 9), (8, 9), (9, 9), (99, 9)]
        let times = reports.enumerated().map { time, item in
            let report = ReportArchive(cluster: Samples.cluster, stored: item.commit, restorable: item.restorable)
            progress.record(report, term: 1, commitIndex: item.commit, timeOfDay: UInt64(time))
            return progress.restorableTime
        }
        #expect(times == [nil, nil, 0, 0, 4, 4] && progress.restorableIndex == 9)
    }

    @Test("Other members retain the log for the archiver for a minute, and then report that it has stopped")
    func passedOn() {
        let seconds = Mutex(0)
        let progress = ArchiveProgress { .seconds(seconds.withLock { $0 }) }
        let status = ArchiverStatus(ReportArchive(cluster: Samples.cluster, stored: 7), term: 2, number: 5)
        var known: [String] = []
        for time in [0, 59, 60, 600] {
            seconds.withLock { $0 = time }
            progress.merge(status)
            progress.merge(ArchiverStatus(ReportArchive(cluster: Samples.cluster, stored: 1), term: 1, number: 9))
            known.append("\(progress.storedIndex ?? .zero) \(progress.status?.report.failure == nil)")
        }
        #expect(known == ["7 true", "7 true", "0 false", "0 false"])
    }

    @Test("The warning of a stopped archiver reaches a restarted member, and lasts until the archiver is retired")
    func retired() throws {
        let seconds = Mutex(0)
        let leader = ArchiveProgress { .seconds(seconds.withLock { $0 }) }
        let restarted = ArchiveProgress { .seconds(seconds.withLock { $0 }) }
        var report = ReportArchive(cluster: Samples.cluster)
        for isRetired in [nil, true, nil] {
            report.isRetired = isRetired
            leader.record(report, term: 1, commitIndex: 1, timeOfDay: 0)
            seconds.withLock { $0 += 86_400 }
            restarted.merge(try #require(leader.status))
            #expect((restarted.status?.report.failure == nil) == (isRetired == true))
        }
    }
}
