import NIOCore
import RaftCore
import RaftMembership
import Testing

@testable import RaftTransportUnix

@Suite("Connections over narrow and long paths")
struct NarrowLinkTests {
    /// A sender on a path whose buffer takes any amount of data, in simulated time.
    private struct Path {
        var bytesPerSecond: Int64
        var roundTrip: TimeAmount
        private var queue = OutboundQueue(urgentBytes: 1 << 20, bulkBytes: 64 << 20)
        private var now = NIODeadline.uptimeNanoseconds(0)
        private var busyUntil = NIODeadline.uptimeNanoseconds(0)
        private var receipts: [(number: UInt64, time: NIODeadline)] = []
        private let entries: Envelope

        init(megabits: Int64, roundTrip: TimeAmount) {
            bytesPerSecond = megabits * 125_000
            self.roundTrip = roundTrip
            let member = Member(id: 1, incarnation: 1)
            entries = Samples.entries(from: member, to: member, sequence: 1, size: 1_000_000)
        }

        /// Sends large entries as fast as the window allows.
        /// - Returns: The share of the bandwidth that was used, and the longest wait of a heartbeat.
        mutating func run(seconds: Int64) throws -> (share: Double, wait: TimeAmount) {
            let end = now + .seconds(seconds)
            var total = 0
            var wait = TimeAmount.zero
            while now < end {
                while queue.count < 20 { _ = queue.append(entries) }
                var buffer = ByteBuffer()
                _ = queue.drain(into: &buffer, limit: .max) { [now] in now }
                total += buffer.readableBytes
                try transmit(buffer)
                wait = max(wait, busyUntil - now)
                try #require(!receipts.isEmpty, "the sender waits for a receipt that it has not asked for")
                let receipt = receipts.removeFirst()
                now = max(now, receipt.time)
                queue.window?.confirm(receipt.number, at: now)
            }
            return (Double(total) / Double(seconds * bytesPerSecond), wait)
        }

        /// Sends nothing for some seconds.
        mutating func rest() {
            for receipt in receipts { queue.window?.confirm(receipt.number, at: receipt.time) }
            receipts = []
            now = now + .seconds(3)
        }

        private mutating func transmit(_ buffer: ByteBuffer) throws {
            var decoder = FrameDecoder(maximumLength: FrameLayout.maximumLength)
            decoder.append(buffer)
            while try decoder.next({ kind, body -> Void in
                busyUntil = max(busyUntil, now) + .nanoseconds(Int64(body.count) * 1_000_000_000 / bytesPerSecond)
                if kind == .checkpoint { receipts.append((body.loadUnaligned(as: UInt64.self), busyUntil + roundTrip)) }
            }) != nil {}
        }
    }

    @Test(
        "Large entries use the bandwidth, and a heartbeat waits only briefly behind them (P6)",
        arguments: [(2, 1), (10, 1), (10, 40), (100, 100), (1000, 1)] as [(Int64, Int64)])
    func steady(megabits: Int64, milliseconds: Int64) throws {
        var path = Path(megabits: megabits, roundTrip: .milliseconds(milliseconds))
        let start = try path.run(seconds: 1 + milliseconds / 50)
        let later = try path.run(seconds: 1)
        #expect(max(start.wait, later.wait) < .milliseconds(50 + 2 * milliseconds))
        #expect(later.share > 0.85)
    }

    @Test("The window follows a path that becomes narrower, and one that becomes longer (P6)")
    func changing() throws {
        var path = Path(megabits: 100, roundTrip: .milliseconds(1))
        _ = try path.run(seconds: 1)
        path.bytesPerSecond /= 10
        _ = try path.run(seconds: 1)
        #expect(try path.run(seconds: 1).wait < .milliseconds(50))
        path.roundTrip = .milliseconds(100)
        _ = try path.run(seconds: 5)
        #expect(try path.run(seconds: 2).share > 0.85)
    }

    @Test("A window from a fast path is not used after a pause, in which the path may have become narrow (P6)")
    func afterPause() throws {
        var path = Path(megabits: 200, roundTrip: .milliseconds(1))
        _ = try path.run(seconds: 1)
        path.rest()
        path.bytesPerSecond /= 20
        #expect(try path.run(seconds: 1).wait < .milliseconds(50))
    }

    @Test("A receipt for a checkpoint that was not sent opens no window (N2)")
    func wrongReceipt() {
        var window = SendWindow()
        window.countSent(bytes: window.size)
        let number = window.addCheckpoint(at: .uptimeNanoseconds(1))
        window.confirm(number + 1, at: .uptimeNanoseconds(2))
        #expect(!window.allowsSending)
        window.confirm(number, at: .uptimeNanoseconds(2))
        #expect(window.allowsSending)
    }

    @Test("A checkpoint whose receipt is lost is repeated with a later heartbeat (N2, P4)")
    func lostReceipt() {
        let member = Member(id: 1, incarnation: 1)
        var queue = OutboundQueue(urgentBytes: 1 << 20, bulkBytes: 64 << 20)
        _ = queue.append(Samples.entries(from: member, to: member, sequence: 1, size: 100_000))
        func firstFrame(at milliseconds: UInt64) -> (kind: UInt8?, number: UInt64?) {
            _ = queue.append(Samples.heartbeat(from: member, to: member))
            var buffer = ByteBuffer()
            _ = queue.drain(into: &buffer, limit: .max) { .uptimeNanoseconds(milliseconds * 1_000_000) }
            return (buffer.getInteger(at: 8), buffer.getInteger(at: 9, endianness: .little))
        }
        _ = firstFrame(at: 0)
        #expect(firstFrame(at: 50).kind == FrameKind.envelope.rawValue && !queue.hasFrame)
        let repeated = firstFrame(at: 250)
        #expect(repeated.kind == FrameKind.checkpoint.rawValue)
        queue.window?.confirm(repeated.number ?? 0, at: .uptimeNanoseconds(251_000_000))
        #expect(queue.hasFrame)
    }
}
