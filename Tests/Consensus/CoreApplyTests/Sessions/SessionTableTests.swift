import RaftMembership
import Testing

@testable import RaftCore

@Suite("Client sessions depend only on the log (W4)")
struct SessionTableTests {
    static let one = SessionID(index: 1, nonce: 11)

    static func limits(
        timeout: UInt64 = 1_000_000_000, sessions: Int = 10, results: Int = 10, resultBytes: Int = 1000
    ) -> SessionLimits {
        var limits = SessionLimits()
        limits.timeout = timeout
        limits.sessions = sessions
        limits.results = results
        limits.resultBytes = resultBytes
        return limits
    }

    static func call(_ serial: UInt64, lowest: UInt64 = 1, of session: SessionID = one) -> SessionCall {
        SessionCall(session: session, serial: serial, lowestUnanswered: lowest)
    }

    private func table(_ limits: SessionLimits = limits()) -> SessionTable {
        var table = SessionTable()
        _ = table.advance(to: 1)
        _ = table.open(at: 1, nonce: 11, limits)
        return table
    }

    private func run(
        _ call: SessionCall, at index: LogIndex, in table: inout SessionTable, output: [UInt8]? = nil
    ) -> SessionVerdict {
        let verdict = table.begin(call)
        if verdict == .execute {
            let bytes = output ?? [UInt8(truncatingIfNeeded: index.rawValue)]
            table.record(SessionResult(serial: call.serial, index: index, outcome: .output(bytes)), of: call)
        }
        return verdict
    }

    private func result(_ serial: UInt64, _ index: LogIndex) -> SessionVerdict {
        .repeated(
            SessionResult(
                serial: serial, index: index, outcome: .output([UInt8(truncatingIfNeeded: index.rawValue)])))
    }

    @Test("A repeated serial gets the first result, whatever the order of serials (W4)")
    func repeated() {
        var table = table()
        #expect(run(Self.call(3), at: 2, in: &table) == .execute)
        #expect(run(Self.call(1), at: 3, in: &table) == .execute)
        #expect(run(Self.call(2), at: 4, in: &table) == .execute)
        for (serial, index) in [(1, 3), (2, 4), (3, 2)] as [(UInt64, LogIndex)] {
            #expect(run(Self.call(serial), at: 9, in: &table) == result(serial, index))
        }
    }

    @Test("Results that the client has received are dropped, and their commands are not executed again (W4)")
    func acknowledged() {
        var table = table()
        _ = run(Self.call(1), at: 2, in: &table)
        _ = run(Self.call(2), at: 3, in: &table)
        #expect(run(Self.call(3, lowest: 2), at: 4, in: &table) == .execute)
        #expect(table.begin(Self.call(1)) == .refused(.answered))
        #expect(table.begin(Self.call(2)) == result(2, 3))
    }

    @Test("A session keeps a limited number of results and bytes, and refuses more until the client got some (W4)")
    func full() {
        var table = table(Self.limits(results: 2))
        _ = run(Self.call(1), at: 2, in: &table)
        _ = run(Self.call(2), at: 3, in: &table)
        #expect(table.begin(Self.call(3)) == .refused(.full))
        #expect(table.begin(Self.call(2)) == result(2, 3))
        #expect(run(Self.call(3, lowest: 2), at: 5, in: &table) == .execute)

        var bytes = self.table(Self.limits(resultBytes: 10))
        #expect(run(Self.call(1), at: 2, in: &bytes, output: [UInt8](repeating: 0, count: 9)) == .execute)
        #expect(run(Self.call(2), at: 3, in: &bytes, output: [UInt8](repeating: 0, count: 9)) == .execute)
        #expect(bytes.begin(Self.call(3)) == .refused(.full))
        #expect(run(Self.call(3, lowest: 2), at: 4, in: &bytes) == .execute)
    }

    @Test("An unused session expires by the leaders' time, which never decreases; a used one does not (W4)")
    func expiry() {
        var table = table()
        _ = table.open(at: 2, nonce: 22, Self.limits())
        let two = SessionID(index: 2, nonce: 22)
        #expect(table.advance(to: 900_000_001) == 0)
        #expect(run(Self.call(1), at: 3, in: &table) == .execute)
        // The clock of another leader is behind, so the time does not change.
        #expect(table.advance(to: 5) == 0 && table.time == 900_000_001)
        #expect(table.advance(to: 1_000_000_002) == 1)
        #expect(table.begin(Self.call(1, of: two)) == .refused(.expired))
        #expect(table.begin(Self.call(1)) == result(1, 3))
    }

    @Test("If there are too many sessions, the least recently used one expires (W4)")
    func leastRecentlyUsed() {
        var table = table(Self.limits(sessions: 2))
        #expect(table.open(at: 2, nonce: 22, Self.limits(sessions: 2)) == 0)
        _ = table.advance(to: 500_000_000)
        #expect(run(Self.call(1), at: 3, in: &table) == .execute)
        #expect(table.open(at: 4, nonce: 44, Self.limits(sessions: 2)) == 1)
        #expect(table.begin(Self.call(1, of: SessionID(index: 2, nonce: 22))) == .refused(.expired))
        #expect(table.begin(Self.call(1)) == result(1, 3))
        // This leader allows fewer sessions. The next new session removes the extra ones.
        _ = table.advance(to: 600_000_000)
        #expect(table.open(at: 6, nonce: 66, Self.limits(sessions: 1)) == 2 && table.count == 1)
    }

    @Test("New sessions never expire sessions in use: they are refused instead (W4)")
    func manyOpenings() {
        let limits = Self.limits(timeout: 60_000_000, sessions: 10)
        var table = table(limits)
        #expect(run(Self.call(1), at: 2, in: &table) == .execute)
        for index: UInt64 in 3...5000 {
            #expect(table.open(at: LogIndex(index), nonce: 5, limits) == 0)
            #expect(table.isOpen(SessionID(index: LogIndex(index), nonce: 5)) == (index < 12))
        }
        #expect(table.begin(Self.call(1)) == result(1, 2) && table.count == 10)
        // After a sixtieth of the timeout, sessions that were not used can be replaced.
        _ = table.advance(to: 1_000_002)
        #expect(run(Self.call(2), at: 5001, in: &table) == .execute)
        #expect(table.open(at: 5002, nonce: 5, limits) == 1)
        #expect(table.begin(Self.call(1)) == result(1, 2) && table.count == 10)
    }

    @Test("All sessions together keep a limited number of bytes, each still works, and snapshots change nothing (W4)")
    func manyResults() throws {
        let limits = Self.limits(sessions: 400, resultBytes: 1000)
        var table = table(limits)
        for index: UInt64 in 2...400 { _ = table.open(at: LogIndex(index), nonce: 11, limits) }
        let output = [UInt8](repeating: 0, count: 990)
        var verdicts: [SessionVerdict] = []
        for serial: UInt64 in 1...10 {
            var copy = try SessionTable(record: table.encode())
            #expect(copy.memory == table.memory)
            for index: UInt64 in 1...400 {
                let call = Self.call(serial, of: SessionID(index: LogIndex(index), nonce: 11))
                let at = LogIndex(1000 * serial + index)
                verdicts.append(run(call, at: at, in: &table, output: output))
                #expect(run(call, at: at, in: &copy, output: output) == verdicts.last)
            }
            #expect(copy.encode() == table.encode())
        }
        // Without a common limit, the size would be 400 times 1980 bytes.
        #expect(table.encode().count < 100_000)
        #expect(verdicts[..<400].allSatisfy { $0 == .execute } && verdicts.last == .refused(.full))
        // The command counts as applied, although its output was not kept.
        guard case .repeated(let result) = table.begin(Self.call(1, of: SessionID(index: 400, nonce: 11))),
            case .lost = result.outcome
        else {
            Issue.record("the first command of session 400 was not reported as applied without its output")
            return
        }
        // Clients that have received their results can continue.
        for index: UInt64 in 1...400 {
            let call = Self.call(20, lowest: 20, of: SessionID(index: LogIndex(index), nonce: 11))
            #expect(run(call, at: 20_000, in: &table) == .execute)
        }
        for index: UInt64 in 1...400 { table.close(SessionID(index: LogIndex(index), nonce: 11)) }
        #expect(table.memory == 0 && table.count == 0)
    }

    @Test("A session with another nonce, an unknown session and a closed one are refused (W4)")
    func unknown() {
        var table = table()
        #expect(table.begin(Self.call(1, of: SessionID(index: 1, nonce: 12))) == .refused(.expired))
        #expect(table.begin(Self.call(1, of: SessionID(index: 7, nonce: 11))) == .refused(.expired))
        table.close(SessionID(index: 1, nonce: 12))
        #expect(table.count == 1)
        table.close(Self.one)
        #expect(table.begin(Self.call(1)) == .refused(.expired) && table.count == 0)
    }

    @Test(
        "A table that is restored from its record makes the same decisions, and has the same record (W4)",
        arguments: 1...20)
    func record(seed: Int) throws {
        var random = RandomNumbers(seed: UInt64(seed))
        var table = SessionTable()
        #expect(table.encode().isEmpty)
        #expect(try SessionTable(record: []).count == 0)
        var copy: SessionTable?
        var known: [SessionID] = []
        for index in 1...400 {
            let index = LogIndex(UInt64(index))
            let time = index.rawValue * 10_000_000 + random.next(in: 0...50_000_000)
            let expired = table.advance(to: time)
            if let other = copy?.advance(to: time) { #expect(other == expired) }
            if known.isEmpty || random.next(in: 0...9) == 0 {
                let limits = Self.limits(sessions: Int(random.next(in: 2...9)), results: Int(random.next(in: 1...5)))
                let nonce = random.next()
                let made = table.open(at: index, nonce: nonce, limits)
                if let other = copy?.open(at: index, nonce: nonce, limits) { #expect(other == made) }
                known.append(SessionID(index: index, nonce: nonce))
            } else {
                let session = known[Int(random.next(in: 0...UInt64(known.count - 1)))]
                let serial = random.next(in: 1...12)
                let call = Self.call(serial, lowest: random.next(in: 1...serial), of: session)
                let verdict = run(call, at: index, in: &table)
                if copy != nil, var other = copy {
                    #expect(run(call, at: index, in: &other) == verdict)
                    copy = other
                }
            }
            if random.next(in: 0...50) == 0 { copy = try SessionTable(record: table.encode()) }
        }
        let last = try SessionTable(record: table.encode())
        #expect(last.encode() == table.encode())
        #expect(copy == nil || copy?.encode() == table.encode())
    }

    @Test("A shortened or changed record never traps, and every shortened one is refused (V15)")
    func hostile() throws {
        var table = table()
        _ = run(Self.call(1), at: 2, in: &table)
        _ = table.open(at: 3, nonce: 33, Self.limits())
        let bytes = table.encode()
        for count in 1..<bytes.count {
            #expect(throws: StorageError.self) { try SessionTable(record: Array(bytes.prefix(count))) }
        }
        for position in bytes.indices {
            for bit in 0..<8 {
                var corrupt = bytes
                corrupt[position] ^= 1 << UInt8(bit)
                _ = try? SessionTable(record: corrupt)
            }
        }
        var later = bytes
        later[0] = 3
        let error = #expect(throws: StorageError.self) { try SessionTable(record: later) }
        #expect(error?.code == .tooNew)
    }

    @Test("The limits before the first session are the same in every release, because they decide what is kept (W4)")
    func firstLimits() {
        let limits = SessionTable().limits
        #expect(limits.timeout == 3_600_000_000_000 && limits.sessions == 4096)
        #expect(limits.results == 1024 && limits.resultBytes == 1_048_576)
    }

    @Test("Serials increase, and none is given out when the cluster cannot keep more results")
    func serials() {
        var serials = SessionSerials(Self.limits(results: 3))
        #expect(serials.lowestUnanswered == 1)
        #expect(
            [serials.reserveSerial(), serials.reserveSerial(), serials.reserveSerial(), serials.reserveSerial()] == [
                1, 2, 3, nil,
            ])
        serials.end(2)
        #expect(serials.lowestUnanswered == 1 && serials.reserveSerial() == nil)
        serials.end(1)
        #expect(serials.lowestUnanswered == 3)
        #expect([serials.reserveSerial(), serials.reserveSerial(), serials.reserveSerial()] == [4, 5, nil])
        for serial in 3...5 { serials.end(UInt64(serial)) }
        #expect(serials.lowestUnanswered == 6 && serials.reserveSerial() == 6)
    }
}
