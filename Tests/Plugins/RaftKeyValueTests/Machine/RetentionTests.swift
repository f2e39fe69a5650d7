import RaftCore
import Testing

@testable import RaftKeyValue

@Suite("The limits of the key-value state machine")
struct RetentionTests {
    @Test("History stays for its age, is compacted a little later, and then the store stops to write (K4)")
    func age() throws {
        var store = try DrivenMachine()
        #expect(store.machine.nextTimer == nil)
        for minute in 0..<150 {
            try store.put(0)
            // The put of minute m has the revision m + 2. A period has less than four minutes.
            let compacted = max(1, store.machine.compactedRevision)
            #expect(compacted <= max(1, minute - 60 + 2) && compacted >= minute - 64 + 2)
            try store.wait(.seconds(60))
        }
        #expect(try store.wait(.seconds(100_000)) <= 17)
        #expect(store.machine.nextTimer == nil && store.machine.status.historyBytes == 0)
        #expect(store.machine.compactedRevision == store.machine.revision)
    }

    @Test("Without a rule the history stays, and a new age applies to it")
    func newAge() throws {
        var store = try DrivenMachine(KeyValueLimits(historyAge: .zero, historyBytes: 0))
        for _ in 1...3 { try store.put(0) }
        #expect(try store.wait(.seconds(100_000)) == 0)
        try store.apply(.setLimits(KeyValueLimits(historyAge: .seconds(10))))
        #expect(try store.wait(.seconds(9)) == 0)
        #expect(try store.wait(.seconds(1)) == 1 && store.machine.compactedRevision == 4)
    }

    @Test("Frequent changes of the limits leave a bounded number of periods")
    func periods() throws {
        var store = try DrivenMachine()
        for _ in 1...100 {
            try store.put(0)
            try store.apply(.setLimits(KeyValueLimits()))
        }
        #expect(store.machine.retention.periods.count == Retention.maximumPeriods)
    }

    @Test("Puts keep the history at its size without a tick, whatever their own size is")
    func historySize() throws {
        var store = try DrivenMachine(KeyValueLimits(historyAge: .zero, historyBytes: 50_000))
        for number in 1...1500 {
            try store.put(number % 10, size: number % 700 == 0 ? 20_000 : 1)
            try #require(store.machine.status.historyBytes <= 50_000 && store.machine.nextTimer == nil)
        }
        #expect(store.machine.status.historyBytes > 29_000)
    }

    @Test("A compaction takes effect at once, and ticks free its memory in steps (K4)")
    func steps() throws {
        var store = try DrivenMachine()
        for number in 0..<3000 { try store.put(number) }
        try store.apply(.delete(DeleteRequest(.all)))
        try store.put(0)
        try store.apply(.compact(store.machine.revision))
        #expect(store.machine.compactedRevision == 3003 && store.machine.status.historyBytes > 0)
        try store.reload()
        #expect(try store.wait(.seconds(1)) == 5)
        #expect(store.machine.status.bytes == KeyValueLimits.versionOverhead + 3)
        // Tombstones and changes are gone too.
        #expect(try store.snapshotBytes().count < 300)
    }

    @Test("A full store refuses puts and grants, and takes them again after a delete")
    func full() throws {
        var store = try DrivenMachine(KeyValueLimits(sizeBytes: 100_000, historyAge: .zero, historyBytes: 0))
        // History alone never fills it.
        for _ in 1...30 { try store.put(0, size: 10_000) }
        for number in 1...9 { try store.put(number, size: 10_000) }
        try store.wait(.seconds(1))
        #expect(store.machine.status.isOverLimit)
        #expect(store.refusal(of: .put(key: [1], value: [])) == .storeFull)
        #expect(store.refusal(of: .grant(nil, timeToLive: .seconds(5))) == .storeFull)
        #expect(store.refusal(of: .compareAndSet(key: [1], expected: nil, new: [])) == .storeFull)
        #expect(store.refusal(of: .compareAndSet(key: [1], expected: [1], new: [])) == nil)

        // The deleted values are history of the newest revision, which no compaction removes.
        try store.apply(.delete(DeleteRequest(.all)))
        try store.wait(.seconds(1))
        #expect(!store.machine.status.isOverLimit && store.refusal(of: .put(key: [1], value: [])) == nil)
    }

    @Test("The history that a store keeps at its limit does not keep it full")
    func nearlyFull() throws {
        var store = try DrivenMachine(KeyValueLimits(sizeBytes: 100_000, historyAge: .zero, historyBytes: 0))
        try store.put(0, size: 98_000)
        for _ in 1...200 { try store.put(1) }
        let status = store.machine.status
        #expect(status.bytes > 100_000 && status.historyBytes <= 100_000 / 16 && !status.isOverLimit)
    }
}
