import RaftClient
import RaftCore
import RaftMembership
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

    @Test("The leader counts a time as archived only when the archiver has all entries from before it")
    func progress() {
        var progress = OfferedEntries.Progress()
        let requests: [(archived: LogIndex, commit: LogIndex)] = [(1, 5), (3, 7), (5, 9), (8, 9), (9, 9), (99, 9)]
        let times = requests.enumerated().map { time, request in
            progress.record(request.archived, of: request.commit, at: UInt64(time))
            return progress.time
        }
        #expect(times == [nil, nil, 0, 0, 4, 4] && progress.index == 9)
        #expect([3, 4, 10_003, 10_004].map(progress.activeIndex) == [nil, 9, 9, nil])
    }
}
