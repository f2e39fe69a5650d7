import RaftPlatform

/// Measurements of basic operations of this host.
enum MachineProbes {
    /// Returns the seconds that it takes to wake a thread that waits in `read`: half of a round trip between two
    /// threads.
    static func wakeUp(seconds: Double) throws(BenchError) -> Double {
        var there: [Int32] = [-1, -1]
        var back: [Int32] = [-1, -1]
        defer { for end in there + back { close(end) } }
        guard pipe(&there) == 0, pipe(&back) == 0 else {
            throw BenchError("cannot create a pipe: \(String(cString: strerror(errno)))")
        }
        let thereIn = there[0]
        let thereOut = there[1]
        let backIn = back[0]
        let backOut = back[1]
        @Sendable func send(_ byte: UInt8, to pipe: Int32) -> Bool {
            var byte = byte
            return write(pipe, &byte, 1) == 1
        }
        @Sendable func receive(from pipe: Int32) -> UInt8 {
            var byte: UInt8 = 0
            return read(pipe, &byte, 1) == 1 ? byte : 0
        }
        let round = ProbeThreads.pingPong(
            seconds: seconds,
            request: { send(1, to: thereOut) && receive(from: backIn) == 1 },
            respond: { while receive(from: thereIn) == 1, send(1, to: backOut) {} },
            finish: { _ = send(0, to: thereOut) })
        guard let round else { throw BenchError("the time to wake a thread could not be measured") }
        return round / 2
    }

    /// Returns the bytes per second that one core can copy, in blocks of a mebibyte.
    static func copyRate(seconds: Double) -> Double {
        let size = 1 << 20
        var source = [UInt8](repeating: 1, count: size)
        var target = [UInt8](repeating: 0, count: size)
        let start = MonotonicClock.nanoseconds()
        let end = start + UInt64(seconds * 1e9)
        var copied = 0
        while MonotonicClock.nanoseconds() < end {
            target.withUnsafeMutableBytes { to in source.withUnsafeBytes { to.copyMemory(from: $0) } }
            // Each copy depends on the one before, so that the compiler cannot remove any.
            source[copied % size] &+= target[(copied + 1) % size]
            copied += size
        }
        return Double(copied) / (Double(MonotonicClock.nanoseconds() - start) / 1e9)
    }
}
