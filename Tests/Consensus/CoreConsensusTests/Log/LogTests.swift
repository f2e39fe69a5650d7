import CRaftChecksum
import RaftCore
import RaftMembership
import Testing

@testable import CoreTestHelpers

/// Tests the values that form a log (rules L4, L12, D3 and L13).
@Suite("Log values")
struct LogTests {
    static func id(_ index: LogIndex, _ term: Term) -> LogID { LogID(term: term, index: index) }

    @Test("The term of a compacted entry, or of one past the end, is nil and never 0 (L4)")
    func missingTerms() {
        var terms = TermRuns(base: Self.id(10, 3))
        terms.append(term: 4, count: 2)
        #expect(terms.term(at: 9) == nil && terms.term(at: 0) == nil && terms.term(at: 13) == nil)
        #expect(terms.term(at: 10) == 3 && terms.term(at: 12) == 4)
    }

    @Test("An empty log has the last index and term of its base, also after all entries were removed (L12)")
    func emptyLog() {
        var terms = TermRuns(base: Self.id(10, 3))
        #expect(terms.last == Self.id(10, 3))
        terms.append(term: 4, count: 5)
        terms.truncate(after: 10)
        #expect(terms.last == Self.id(10, 3) && terms.runs.isEmpty)
    }

    @Test(
        "Runs of terms agree with a plain list after random appends and truncations (L4, L12)",
        arguments: 1...20 as ClosedRange<UInt64>)
    func runsMatchList(_ seed: UInt64) {
        var random = RandomNumbers(seed: seed)
        let base = LogIndex(random.next(in: 0...5))
        var runs = TermRuns(base: LogID(term: Term(base.rawValue == 0 ? 0 : 1), index: base))
        var list: [Term] = []
        for _ in 0..<200 {
            if random.next(in: 0...3) == 0 {
                let kept = Int(random.next(in: 0...UInt64(list.count)))
                list.removeLast(list.count - kept)
                runs.truncate(after: base + kept)
            } else {
                let term = Term((list.last?.rawValue ?? 1) + random.next(in: 0...1))
                let count = Int(random.next(in: 1...4))
                list += [Term](repeating: term, count: count)
                runs.append(term: term, count: count)
            }
            #expect(runs.last.index == base + list.count && runs.last.term == list.last ?? runs.base.term)
            for (offset, term) in list.enumerated() { #expect(runs.term(at: base + (offset + 1)) == term) }
            let asked = Term(random.next(in: 0...20))
            let expected = list.lastIndex { $0 <= asked }.map { base + ($0 + 1) } ?? base
            #expect(runs.lastIndex(withTermAtMost: asked) == expected)
        }
    }

    @Test(
        "Slices, prefixes and joined batches have the same entries as those of a plain list",
        arguments: 1...20 as ClosedRange<UInt64>)
    func batches(_ seed: UInt64) throws {
        var random = RandomNumbers(seed: seed)
        let whole = Samples.batch([Term](repeating: 2, count: 20), from: 5, size: Int(random.next(in: 0...9)))
        for _ in 0..<50 {
            let first = LogIndex(random.next(in: 5...24))
            let slice = whole.slice(
                from: first, maxCount: Int(random.next(in: 1...25)), maxBytes: Int(random.next(in: 0...900)))
            #expect(slice.firstIndex == first && slice.count >= 1)
            let rest = whole.slice(from: slice.lastIndex.next)
            let joined = EntryBatch.joining([whole.slice(from: first)].filter { !$0.isEmpty })
            #expect(joined == EntryBatch.joining(rest.isEmpty ? [slice] : [slice, rest]))
            #expect(whole.prefix(through: first).count == first - 4)
            let bytes = slice.withUnsafeBytes { [UInt8]($0) }
            #expect(try EntryBatch(verifying: bytes, firstIndex: first, count: slice.count) == slice)
        }
        #expect(whole.slice(from: 25).isEmpty && whole.prefix(through: 4).isEmpty)
    }

    @Test("A slice stays within its byte limit, but has at least one entry")
    func sliceBytes() {
        let batch = Samples.batch([1, 1, 1, 1], size: 8)
        #expect(
            [0, 39, 40, 79, 80, 119, 160].map { batch.slice(from: 1, maxBytes: $0).count } == [1, 1, 1, 1, 2, 2, 4])
    }

    @Test("Recovery finds gaps, decreasing terms and corruption, and reports the first problem (D3, L7)")
    func recovery() throws {
        func recover(_ entries: [EntryBatch]) throws -> RecoveredLog {
            var recovery = LogRecovery()
            for entry in entries { try entry.withUnsafeBytes { try recovery.visit($0) } }
            return recovery.finish(hardState: nil)
        }
        let two = Samples.batch([2, 2])
        let entries = [two.slice(from: 1, maxCount: 1), two.slice(from: 2, maxCount: 1)]
        #expect(try recover(entries).corruption == nil)
        #expect(try recover([entries[1]]).corruption?.firstIndex == 1)
        #expect(try recover([entries[0], entries[0]]).fault?.contains("log entry 2") == true)
        let falling = try recover([entries[0], Samples.batch([1], from: 2), Samples.batch([2], from: 3)])
        #expect(falling.terms.last.index == 1 && falling.corruption?.spans.map(\.term) == [nil, 2])
        #expect(falling.corruption?.last == LogID(term: 2, index: 3))
    }

    @Test("An entry of a newer release is refused, even between corrupt entries (L13)", arguments: [false, true])
    func future(isBehindCorruption: Bool) throws {
        var recovery = LogRecovery()
        if isBehindCorruption { try recovery.visitMissing() }
        var builder = EntryBatchBuilder(firstIndex: isBehindCorruption ? 2 : 1)
        builder.append(EntryKind(rawValue: 9), term: 1, payload: [])
        let error = #expect(throws: StorageError.self) {
            try builder.finish().withUnsafeBytes { try recovery.visit($0) }
        }
        #expect(error?.code == .tooNew)
    }

    @Test("A log that does not end where the storage says is corrupt at its end, or is refused (D3)")
    func vouchedEnd() throws {
        let entries = Samples.batch([1, 2, 2])
        func recover(last: LogID) throws -> RecoveredLog {
            var recovery = LogRecovery()
            for position in 0..<entries.count {
                try entries.withUnsafeBytes(ofEntryAt: position) { try recovery.visit($0) }
            }
            return try recovery.finish(hardState: nil, last: last)
        }
        #expect(try recover(last: LogID(term: 2, index: 3)).corruption == nil)
        let short = try recover(last: LogID(term: 4, index: 6))
        #expect(short.terms.last.index == 3 && short.corruption?.last == LogID(term: 4, index: 6))
        for other in [LogID(term: 3, index: 3), LogID(term: 1, index: 1)] {
            #expect(throws: StorageError.self) { try recover(last: other) }
        }
    }

    @Test("CRC-32C has the published values, with hardware and with tables, at every length and alignment (D3)")
    func checksum() {
        let check = Array("123456789".utf8)
        #expect(raft_crc32c(0, check, check.count) == 0xE306_9283)
        #expect(raft_crc32c_portable(0, check, check.count) == 0xE306_9283)
        var random = RandomNumbers(seed: 1)
        let bytes = (0..<10_000).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        bytes.withUnsafeBytes { raw in
            guard let base = raw.baseAddress else { return }
            // From 3,072 bytes on, blocks are summed side by side.
            for length in Array(0...300) + [3071, 3072, 3073, 6143, 6144, 9300] {
                let offset = length % 17
                let seed = UInt32(truncatingIfNeeded: random.next())
                let hardware = raft_crc32c(seed, base + offset, length)
                #expect(hardware == raft_crc32c_portable(seed, base + offset, length))
                let cut = Int(random.next(in: 0...UInt64(length)))
                #expect(
                    hardware == raft_crc32c(raft_crc32c(seed, base + offset, cut), base + offset + cut, length - cut))
            }
        }
    }
}
