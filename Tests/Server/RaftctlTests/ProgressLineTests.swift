import RaftCore
import RaftMembership
import Testing

@testable import ClientTestHelpers
@testable import raftctl

@Suite("The line that shows progress on a terminal")
final class ProgressLineTests {
    private var time = Duration.seconds(500)
    private var drawn: [String] = []
    private lazy var line = ProgressLine(now: { [unowned self] in time }, draw: { [unowned self] in drawn.append($0) })

    @Test("It has bytes at once, and the time that is left after a second")
    func estimate() {
        for (milliseconds, mebibytes) in [(0, 0), (500, 5), (500, 10), (299_000, 3000), (500, 40_960)] {
            time += .milliseconds(milliseconds)
            line.show("writing", UInt64(mebibytes) << 20, of: 40 << 30)
        }
        #expect(
            drawn == [
                "writing: 0%, 0 B of 40.0 GiB", "writing: 0%, 5.0 MiB of 40.0 GiB",
                "writing: 0%, 10.0 MiB of 40.0 GiB, 1h 8m left", "writing: 7%, 2.9 GiB of 40.0 GiB, 1h 3m left",
                "writing: 100%, 40.0 GiB of 40.0 GiB",
            ])
    }

    @Test("It is drawn ten times a second, and erased once")
    func rate() {
        line.clear()
        for done in 0..<1000 as Range<UInt64> {
            line.show("writing", done, of: 1000)
            time += .milliseconds(1)
        }
        #expect(drawn.count == 10)
        line.clear()
        line.clear()
        #expect(drawn.dropFirst(10) == [""])
    }

    @Test("A total that grows prolongs the time, and there is none while the gap does not shrink")
    func growing() {
        for (done, total) in [(0, 1000), (100, 1100), (1100, 1900)] as [(UInt64, UInt64)] {
            line.show("log", done, of: total, in: .entries)
            time += .seconds(10)
        }
        #expect(drawn.suffix(2) == ["log: 9%, 100 of 1100 entries", "log: 57%, 1100 of 1900 entries, 1m 20s left"])
    }

    @Test("The speed of an earlier attempt or activity does not count", arguments: [("first", 10), ("second", 60)])
    func restart(name: String, done: UInt64) {
        line.show("first", 0, of: 100)
        time += .seconds(1000)
        line.show("first", 50, of: 100)
        line.show(name, done, of: 100)
        time += .seconds(1)
        line.show(name, done + 10, of: 100)
        #expect(drawn.last?.hasSuffix(", \((90 - done) / 10)s left") == true)
    }

    @Test("No number that a node reports ends the program")
    func extremes() {
        line.show("empty", 5, of: 0)
        line.show("huge", 0, of: .max)
        time += .seconds(1)
        line.show("huge", 1, of: .max)
        #expect(drawn.first == "empty: 100%, 0 B of 0 B")
        #expect(drawn.last == "huge: 0%, 1 B of 16777215.9 TiB, more than a day left")
    }

    @Test("A new member is shown with its snapshot, and then with the log")
    func member() {
        var leader = Samples.status
        leader.lastIndex = 200
        line.show(catchUpOf: 4, leader: nil)
        for (state, bytes) in [("probe", nil), ("snapshot", 1536), ("snapshot", 2048), ("lagging", nil)] {
            leader.peers = [RaftStatus.Peer(id: 4, matchIndex: 150, state: state)]
            leader.peers[0].snapshot = bytes.map { .init(index: 150, bytes: 2048, acknowledgedBytes: UInt64($0)) }
            line.show(catchUpOf: 4, leader: leader)
        }
        #expect(
            drawn == [
                "waiting for node 4", "waiting for node 4, whose state is probe",
                "node 4 receives a snapshot: 75%, 1.5 KiB of 2.0 KiB", "node 4 installs the snapshot",
                "node 4 receives the log: 75%, 150 of 200 entries",
            ])
    }
}
