import NIOCore
import NIOEmbedded
import Testing

@testable import RaftClient

@Suite("The timers of a client")
struct SharedTimersTests {
    @Test("Timers of one millisecond run in order and never early, except those that were cancelled")
    func sharedSlot() {
        let loop = EmbeddedEventLoop()
        let timers = SharedTimers(on: loop)
        var ran: [Int] = []
        var all: [SharedTimers.Timer] = []
        for number in 0..<4 {
            all.append(
                timers.schedule(in: .microseconds(1100 + number)) {
                    ran.append(number)
                    all[2].cancel()
                })
        }
        all[0].cancel()
        all[0].cancel()
        loop.advanceTime(by: .microseconds(1099))
        #expect(ran.isEmpty)
        loop.advanceTime(by: .microseconds(901))
        #expect(ran == [1, 3])
    }

    @Test("A millisecond whose timers were all cancelled can be used again")
    func reusedSlot() {
        let loop = EmbeddedEventLoop()
        let timers = SharedTimers(on: loop)
        var ran: [Int] = []
        timers.schedule(in: .seconds(1)) { ran.append(1) }.cancel()
        _ = timers.schedule(in: .seconds(1)) { ran.append(2) }
        loop.advanceTime(by: .seconds(1))
        #expect(ran == [2])
    }
}
