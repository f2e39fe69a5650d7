import NIOCore
import RaftCore
import RaftMembership
import Testing

@testable import RaftTransportUnix

@Suite("Round trips of a write on a connection that is mostly idle")
struct RoundTripTests {
    /// A sender on a path with a delay and unlimited bandwidth, in simulated time.
    private struct Path {
        private let roundTrip: TimeAmount
        private var queue = OutboundQueue(urgentBytes: 1 << 20, bulkBytes: 64 << 20)
        private var now = NIODeadline.uptimeNanoseconds(0)

        init(roundTrip: TimeAmount) { self.roundTrip = roundTrip }

        var windowSize: Int { queue.window?.size ?? 0 }

        /// Sends one entry after a pause, and returns the number of round trips until all of it is acknowledged.
        @discardableResult
        mutating func write(kibibytes: Int, after pause: TimeAmount) throws -> Int {
            let member = Member(id: 1, incarnation: 1)
            _ = queue.append(Samples.entries(from: member, to: member, sequence: 1, size: kibibytes << 10))
            now = now + pause
            var trips = 0
            while !queue.isEmpty, trips < 100 {
                var buffer = ByteBuffer()
                _ = queue.drain(into: &buffer, limit: .max) { [now] in now }
                now = now + roundTrip
                trips += 1
                for number in try Self.checkpoints(in: buffer) {
                    queue.window?.confirm(number, at: now)
                }
            }
            return trips
        }

        private static func checkpoints(in buffer: ByteBuffer) throws -> [UInt64] {
            var decoder = FrameDecoder(maximumLength: FrameLayout.maximumLength)
            decoder.append(buffer)
            var numbers: [UInt64] = []
            while try decoder.next({ kind, body -> Void in
                if kind == .checkpoint { numbers.append(body.loadUnaligned(as: UInt64.self)) }
            }) != nil {}
            return numbers
        }
    }

    @Test(
        "After a pause, 12 KiB take one round trip, whatever was sent before (P6)",
        arguments: [1, 30, 400] as [Int64], [1, 6, 12, 100, 1000])
    func smallWrite(milliseconds: Int64, earlierKibibytes: Int) throws {
        var path = Path(roundTrip: .milliseconds(milliseconds))
        try path.write(kibibytes: earlierKibibytes, after: .zero)
        let trips = try path.write(kibibytes: 12, after: .seconds(2))
        #expect(trips == 1)
    }

    @Test(
        "After a pause on a long path, the window doubles in each round trip (P6)",
        arguments: [(30, 1), (64, 2), (256, 4)])
    func largeWrite(kibibytes: Int, limit: Int) throws {
        var path = Path(roundTrip: .milliseconds(100))
        try path.write(kibibytes: 1, after: .zero)
        let trips = try path.write(kibibytes: kibibytes, after: .seconds(2))
        #expect(trips <= limit)
    }

    @Test("The idle time between writes does not keep the window small (P6)")
    func repeatedWrites() throws {
        var path = Path(roundTrip: .milliseconds(30))
        for _ in 0..<10 {
            try path.write(kibibytes: 64, after: .milliseconds(500))
        }
        let trips = try path.write(kibibytes: 64, after: .milliseconds(500))
        #expect(trips == 1)
    }

    @Test("Short bursts, which a traffic shaper lets pass at any speed, do not grow the window (P6)")
    func shortBursts() throws {
        var path = Path(roundTrip: .microseconds(100))
        let initial = path.windowSize
        for _ in 0..<100 {
            try path.write(kibibytes: 5, after: .milliseconds(50))
        }
        #expect(path.windowSize == initial)
    }
}
