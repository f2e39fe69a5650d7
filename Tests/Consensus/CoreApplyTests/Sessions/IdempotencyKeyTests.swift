import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("Idempotency keys (W12)", .timeLimit(.minutes(1)))
struct IdempotencyKeyTests {
    private static func call(_ key: String, timeout: UInt64 = 100, capacity: UInt64 = 1 << 20) throws -> KeyedCall {
        var call = KeyedCall(try IdempotencyKey(key), RaftOptions())
        call.timeout = timeout
        call.capacity = capacity
        return call
    }

    /// Returns the output of an attempt, or the code of its error.
    private func attempt(_ amount: Int, _ call: KeyedCall, at time: UInt64, on bench: SessionBench<Adder>) throws
        -> String
    {
        bench.append(.command, EntryExtensions(leaderTime: time, keyed: call), payload: try Adder.encoded(amount))
        let outcomes = DriverBench.Outcomes<Int>()
        let proposal = CallbackProposal<Int>(payload: []) { outcomes.append($0.map(\.output)) }
        bench.apply([Waiter(id: LogID(term: 1, index: LogIndex(UInt64(bench.log.count))), proposal: proposal)])
        return switch try #require(outcomes.results.first) {
        case .success(let total): "\(total)"
        case .failure(let error): "\(error.code)"
        }
    }

    @Test("A retry gets the first output or refusal, and another command is rejected")
    func retry() throws {
        let bench = SessionBench(Adder())
        #expect(try attempt(5, Self.call("a"), at: 1, on: bench) == "5")
        #expect(try attempt(99, Self.call("b"), at: 1, on: bench) == "refused")
        #expect(try attempt(5, Self.call("a"), at: 2, on: bench) == "5")
        #expect(try attempt(99, Self.call("b"), at: 2, on: bench) == "refused")
        #expect(try attempt(6, Self.call("a"), at: 2, on: bench) == "idempotencyKeyReused")
        #expect(try bench.look().applied == 2)
    }

    @Test("Each key lasts for the timeout of its own entry, by the log's time")
    func expiry() throws {
        let bench = SessionBench(Adder())
        #expect(try attempt(1, Self.call("long", timeout: 1000), at: 1, on: bench) == "1")
        #expect(try attempt(1, Self.call("short", timeout: 10), at: 2, on: bench) == "2")
        #expect(try attempt(1, Self.call("short", timeout: 10), at: 12, on: bench) == "2")
        #expect(try attempt(1, Self.call("short", timeout: 10), at: 13, on: bench) == "3")
        #expect(try attempt(1, Self.call("long", timeout: 10), at: 1001, on: bench) == "1")
    }

    @Test("At the capacity new keys are rejected, and none is evicted")
    func capacity() throws {
        let bench = SessionBench(Adder())
        #expect(try attempt(1, Self.call("a", capacity: 300), at: 1, on: bench) == "1")
        #expect(try attempt(1, Self.call("b", capacity: 300), at: 50, on: bench) == "2")
        #expect(try attempt(1, Self.call("c", capacity: 300), at: 60, on: bench) == "overloaded")
        #expect(try attempt(1, Self.call("a", capacity: 300), at: 101, on: bench) == "1")
        #expect(try attempt(1, Self.call("c", capacity: 300), at: 102, on: bench) == "3")
    }

    @Test("The size of outputs never decides whether a command is applied, because releases may differ in it")
    func largeOutputs() throws {
        var table = SessionTable()
        let first = try Self.call("a", capacity: 1000)
        let second = try Self.call("b", capacity: 1000)
        for (index, call) in [first, second].enumerated() {
            #expect(table.keys.answer(to: call, fingerprint: 0) == nil)
            let output = SessionResult.Outcome.output(Array(repeating: 1, count: 990))
            table.record(
                SessionResult(serial: 1, index: LogIndex(UInt64(index + 1)), outcome: output), of: call, fingerprint: 0)
        }
        #expect(table.keys.answer(to: first, fingerprint: 0)?.size == 990)
        #expect(table.keys.answer(to: second, fingerprint: 0)?.outcome == .lost("it exceeds the limit for results"))
    }

    @Test("A forwarded command that was rejected is not applied by a later duplicate (W8)")
    func forwardedDuplicate() throws {
        let bench = SessionBench(Adder())
        #expect(try attempt(1, Self.call("a"), at: 1, on: bench) == "1")
        let run = MemberRun(member: Member(id: 2, incarnation: 1), start: 1)
        for time: UInt64 in [2, 500] {
            let extensions = EntryExtensions(
                leaderTime: time, forwarded: ForwardedCall(run: run, serial: 1, lowestUnanswered: 1),
                keyed: try Self.call("b", capacity: 1))
            bench.append(.command, extensions, payload: try Adder.encoded(7))
        }
        bench.apply()
        #expect(try bench.look().total == 1)
        _ = try SessionTable(record: bench.view().sessions.encode())
    }

    @Test("The records of a state on disk have the same keys as a snapshot, and lose those that expire (C5)")
    func records() throws {
        var table = SessionTable()
        var stored: [Int64: [UInt8]] = [:]
        table.recordChanges()
        for step: UInt64 in 1...30 {
            _ = table.advance(to: step * 10)
            let result = SessionResult(serial: 1, index: LogIndex(step), outcome: .output([UInt8(step)]))
            table.record(result, of: try Self.call("\(step)", timeout: step % 3 * 40), fingerprint: step)
            guard step % 4 == 0 else { continue }
            let changes = table.keys.changedRecords
            for record in changes { stored[record.key] = record.value.isEmpty ? nil : record.value }
            table.keys.markCommitted()
            var head = ByteWriter(capacity: 32)
            table.encodeHead(to: &head)
            let loaded = try head.bytes.withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                return try SessionTable(head: &reader, records: stored.map(StateRecord.init), format: 1)
            }
            #expect(loaded.encode() == table.encode() && loaded.keys.memory == table.keys.memory)
            #expect(try SessionTable(record: table.encode()).allRecords == table.allRecords)
            #expect(stored.count == table.allRecords.count && stored.count < 8)
        }
    }

    @Test("A rollback restores the keys, their order and their memory, also if keys expired and were reused (C13)")
    func rollback() throws {
        func run(_ steps: ClosedRange<UInt64>, on table: inout SessionTable) throws {
            for step in steps {
                _ = table.advance(to: step * 10)
                let call = try Self.call("\(step % 7)", timeout: step % 3 * 40 + step % 2 * 10)
                guard !table.keys.contains(call.key) else { continue }
                let outcome = SessionResult.Outcome.output(Array(repeating: 1, count: Int(step)))
                table.record(
                    SessionResult(serial: 1, index: LogIndex(step), outcome: outcome), of: call, fingerprint: 0)
            }
        }
        var committed = SessionTable()
        try run(1...10, on: &committed)
        committed.keys.markCommitted()
        for last: UInt64 in 11...40 {
            var table = committed
            try run(11...last, on: &table)
            table.keys.rollback()
            #expect(table.keys.allRecords == committed.keys.allRecords)
            #expect(table.keys.memory == committed.keys.memory)
            #expect(table.keys.resultBytes == committed.keys.resultBytes)
            #expect(!table.keys.hasChanges)
        }
    }

    @Test("A retry through any member, and after a failover, gets the first output")
    func failover() async throws {
        let cluster = MemoryCluster()
        let old = await (try await cluster.form()).status().node
        func propose(_ command: Int, on node: Raft<Log>) async throws -> Int {
            try await poll("an answer") { try? await node.propose(command, idempotencyKey: "key \(command)") }
        }
        for id in cluster.ids { #expect(try await propose(7, on: #require(cluster.nodes[id])) == 1) }
        await cluster.stop(old)
        for node in cluster.nodes.values {
            #expect(try await propose(8, on: node) == 2)
            #expect(try await propose(7, on: node) == 1)
        }
        await cluster.stopAll()
    }
}
