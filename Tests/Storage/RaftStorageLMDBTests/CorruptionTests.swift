import Glibc
import RaftCore
import RaftMembership
import TestHelpers
import Testing

@testable import RaftStorageLMDB

@Suite("Corrupt files are detected, reported and never served")
struct CorruptionTests {
    let place: TemporaryDirectory

    init() throws { place = try TemporaryDirectory() }

    private func filled(_ entries: EntryBatch) throws -> [UInt8] {
        let storage = try place.open()
        try storage.commit([StorageBatch(entries: entries, hardState: hardState(1))])
        storage.close()
        return try place.bytes()
    }

    /// Changes one byte in the middle of an entry, wherever the entry is stored.
    static func spoil(_ bytes: inout [UInt8], entry: LogIndex, _ entries: EntryBatch) throws {
        let wanted = entries.slice(from: entry, maxCount: 1).withUnsafeBytes { [UInt8]($0) }
        try spoil(&bytes, wanted, at: wanted.count - 5)
    }

    static func spoil(_ bytes: inout [UInt8], _ wanted: [UInt8], at offset: Int) throws {
        var places: [Int] = []
        for position in 0..<(bytes.count - wanted.count) where bytes[position] == wanted[0] {
            if bytes[position..<position + wanted.count].elementsEqual(wanted) { places.append(position) }
        }
        #expect(!places.isEmpty)
        for position in places { bytes[position + offset] ^= 0x10 }
    }

    @Test("A changed byte in an entry is reported with its index, at the start and when it is read (D3)")
    func entry() throws {
        let entries = commands(1, 20)
        var bytes = try filled(entries)
        try Self.spoil(&bytes, entry: 13, entries)
        try place.replace(with: bytes)
        let storage = try place.open()
        let recovered = try storage.recover()
        #expect(recovered.terms.last.index == 12 && recovered.corruption?.firstIndex == 13)
        // The last index is stored separately from the entries.
        #expect(recovered.corruption?.last == entries.id(at: 19))
        #expect(recovered.corruption?.description == "entries 13")
        #expect(try storage.entries(in: 1..<13, maxBytes: .max).count == 12)
        #expect(storageError { _ = try storage.entries(in: 1..<14, maxBytes: .max) }?.code == .corrupt)
        storage.close()

        let inspection = try LMDBInspection(directory: place.data)
        #expect(!inspection.isIntact)
        #expect(inspection.log?.corruption.map(\.index) == [13])
        #expect(inspection.log?.entryCount == 19)
    }

    @Test("One commit replaces corrupt entries and removes later ones, even if they cannot be read (D3)")
    func repairAndCut() throws {
        let entries = commands(1, 6)
        var bytes = try filled(entries)
        for index: LogIndex in [4, 5] { try Self.spoil(&bytes, entry: index, entries) }
        try place.replace(with: bytes)
        let storage = try place.open()
        #expect(try storage.recover().corruption?.last?.index == 6)
        let repairs = commands(4, 2, term: 9)
        try storage.commit([StorageBatch(truncateAfter: 5, repairs: repairs, hardState: hardState(9))])
        storage.close()
        let found = try place.recovered()
        #expect(found.terms.last == repairs.id(at: 1) && found.corruption == nil)
    }

    @Test("A truncation after a corrupt entry stops the node, and the next start reports the corruption (D3)")
    func cutBehindCorruption() throws {
        let entries = commands(1, 6)
        var bytes = try filled(entries)
        try Self.spoil(&bytes, entry: 4, entries)
        try place.replace(with: bytes)
        let storage = try place.open()
        let error = storageError { try storage.commit([StorageBatch(truncateAfter: 4)]) }
        #expect(error?.code == .corrupt && error?.message.contains("log entry 4") == true)
        storage.close()
        #expect(!place.exists("DIRTY"))
        #expect(try place.recovered().corruption?.firstIndex == 4)
    }

    @Test("An entry with a changed version byte is corrupt, not of a newer release (D3, L13)")
    func version() throws {
        let entries = commands(1, 6)
        let bytes = try filled(entries)
        for version: UInt8 in [0, 2] {
            var spoilt = bytes
            let wanted = entries.slice(from: 4, maxCount: 1).withUnsafeBytes { [UInt8]($0) }
            for position in 0..<(bytes.count - wanted.count)
            where bytes[position] == wanted[0] && bytes[position..<position + wanted.count].elementsEqual(wanted) {
                spoilt[position] = version
            }
            try place.replace(with: spoilt)
            #expect(try place.recovered().corruption?.description == "entries 4")
        }
    }

    @Test("Corrupt entries are replaced in one transaction, and later entries are kept (D3)")
    func repair() throws {
        let entries = commands(1, 20)
        var bytes = try filled(entries)
        for index in [5, 13, 14, 20] as [LogIndex] { try Self.spoil(&bytes, entry: index, entries) }
        try place.replace(with: bytes)
        let storage = try place.open()
        #expect(try storage.recover().corruption?.description == "entries 5, 13 to 14, 20")
        try storage.commit([StorageBatch(repairs: entries.slice(from: 5, maxCount: 9))])
        #expect(try storage.recover().corruption?.firstIndex == 14)
        try storage.commit([StorageBatch(repairs: entries.slice(from: 14), entries: commands(21, 2))])
        storage.close()
        let whole = try place.recovered()
        #expect(whole.corruption == nil && whole.terms.last.index == 22)
        let again = try place.open()
        #expect(try again.entries(in: 1..<21, maxBytes: .max) == entries)
        again.close()
        #expect(try LMDBInspection(directory: place.data).isIntact)
    }

    @Test("Repairs outside of the log, or with another id for the last entry, are refused (D3)")
    func impossibleRepairs() throws {
        let storage = try place.open()
        defer { storage.close() }
        try storage.commit([StorageBatch(entries: commands(1, 5), hardState: hardState(1))])
        var later = EntryBatchBuilder(firstIndex: 5)
        later.append(.command, term: 9, payload: [])
        for repairs in [commands(5, 2), commands(7, 1), later.finish()] {
            #expect(storageError { try storage.commit([StorageBatch(repairs: repairs)]) }?.code == .misuse)
        }
        #expect(try storage.recover().terms.last.index == 5)
    }

    @Test("A changed byte in the hard state is corruption (D3, M10)")
    func hardStateRecord() throws {
        var bytes = try filled(commands(1, 3))
        try Self.spoil(&bytes, hardState(1).encoded(), at: 40)
        try place.replace(with: bytes)
        let storage = try place.open()
        let error = storageError { _ = try storage.recover() }
        #expect(error?.code == .corrupt)
        #expect(error?.message.contains("hard state") == true)
        storage.close()
        let log = try #require(try LMDBInspection(directory: place.data).log)
        #expect(log.hardState == nil)
        #expect(log.corruption.count == 1)
        #expect(log.entryCount == 3)
    }

    @Test("A shortened file is refused before it is mapped", arguments: [0, 100, 4096, 8192, 12_000])
    func truncated(_ size: Int) throws {
        let bytes = try filled(commands(1, 2000))
        try place.replace(with: [UInt8](bytes[..<size]))
        #expect(storageError { _ = try place.open() }?.code == .corrupt)
        #expect(try LMDBInspection(directory: place.data).corruption.count == 1)
    }

    @Test("A file of another format is refused")
    func garbage() throws {
        _ = try filled(commands(1, 2))
        var dice = RandomNumbers(seed: 1)
        try place.replace(with: (0..<100_000).map { _ in UInt8.random(in: 0...255, using: &dice) })
        let error = storageError { _ = try place.open() }
        #expect(error?.code == .corrupt)
        #expect(error?.message.contains("\n") == false)
        try place.replace(with: [UInt8](repeating: 0, count: 100_000))
        #expect(storageError { _ = try place.open() }?.code == .corrupt)
    }

    @Test("Any used page that is overwritten with zeros is detected, or has no data (D3)")
    func zeroPages() throws {
        let storage = try place.open()
        for round in 0..<8 {
            try storage.commit([StorageBatch(entries: commands(LogIndex(UInt64(round * 60 + 1)), 60, size: 200))])
        }
        try storage.commit([StorageBatch(entries: commands(481, 3, size: 9000))])
        storage.close()
        let before = try place.recovered()
        let bytes = try place.bytes()
        let used = try LMDBInspection(directory: place.data).usedBytes
        for page in stride(from: 0, to: used, by: 4096) {
            var spoiled = bytes
            spoiled.replaceSubrange(page..<page + 4096, with: repeatElement(0, count: 4096))
            try place.replace(with: spoiled)
            do {
                Self.expect(try place.recovered(), toBe: before, "page \(page / 4096)")
            } catch let error as StorageError {
                #expect(error.code == .corrupt)
            }
        }
    }

    @Test("A page with old content, because the disk lost a write, is detected (D3)")
    func lostWrites() throws {
        let storage = try place.open()
        var older: [[UInt8]] = []
        for round in 0..<12 {
            let first = LogIndex(UInt64(round * 9 + 1))
            try storage.commit([
                StorageBatch(entries: commands(first, 9, size: 150), hardState: hardState(Term(UInt64(round))))
            ])
            older.append(try place.bytes())
        }
        storage.close()
        let before = try place.recovered()
        let newest = older.removeLast()
        let used = try LMDBInspection(directory: place.data).usedBytes
        for (age, image) in older.enumerated() {
            // Meta pages are left out: without the newer one, the state is that of the previous commit, which M10
            // detects.
            for page in stride(from: 8192, to: min(used, image.count), by: 4096) {
                guard image[page..<page + 4096] != newest[page..<page + 4096] else { continue }
                var spoiled = newest
                spoiled.replaceSubrange(page..<page + 4096, with: image[page..<page + 4096])
                try place.replace(with: spoiled)
                do {
                    Self.expect(try place.recovered(), toBe: before, "page \(page / 4096) as after commit \(age)")
                } catch let error as StorageError {
                    #expect(error.code == .corrupt)
                }
            }
        }
    }

    /// Checks that the recovered data equals `before`, at least up to the first reported corruption.
    private static func expect(_ found: RecoveredLog, toBe before: RecoveredLog, _ what: String) {
        guard let corruption = found.corruption else {
            #expect(found == before, "\(what)")
            return
        }
        var intact = before.terms
        intact.truncate(after: corruption.firstIndex.previous)
        #expect(found.terms == intact && found.hardState == before.hardState, "\(what)")
        #expect(corruption.last == before.terms.last, "\(what)")
    }

    @Test("Entries of an earlier term after a repaired one do not prevent a snapshot (D3, S2)")
    func leftover() throws {
        let storage = try place.open()
        try storage.commit([
            StorageBatch(entries: commands(1, 2), hardState: hardState(6)),
            StorageBatch(entries: commands(3, 2, term: 3)),
            StorageBatch(entries: commands(5, 1, term: 6)),
        ])
        // There was space on the disk for the repair of entry 3, but not for the cut after it.
        try storage.commit([StorageBatch(repairs: commands(3, 1, term: 5))])
        #expect(throws: StorageError.self) {
            try storage.commit([StorageBatch(purgeThrough: LogID(term: 2, index: 4))])
        }
        storage.close()
        let again = try place.open()
        #expect(try again.recover().terms.last == LogID(term: 5, index: 3))
        try again.commit([StorageBatch(purgeThrough: LogID(term: 5, index: 4))])
        let found = try again.recover()
        again.close()
        #expect(found.terms.base == LogID(term: 5, index: 4) && found.terms.last == LogID(term: 6, index: 5))
    }

    // The transaction number on a meta page has no checksum. If it changes to a lower valid number, the storage returns
    // the complete state of the previous commit. M10 detects this, so this test does not change these bytes.
    @Test(
        "Whatever byte changes, the result is the same data or an error, never a crash (D3)",
        arguments: isProving ? [1, 2, 3] : [1])
    func flips(seed: UInt64) throws {
        let storage = try place.open()
        for round in 0..<20 {
            let first = LogIndex(UInt64(round * 24 + 1))
            try storage.commit([
                StorageBatch(entries: commands(first, 12, size: 150), hardState: hardState(Term(UInt64(round)))),
                StorageBatch(entries: commands(first + 12, 12, size: round % 5 == 0 ? 3000 : 10)),
            ])
        }
        try storage.commit([StorageBatch(purgeThrough: LogID(term: 1, index: 100))])
        storage.close()
        let before = try place.recovered()
        let bytes = try place.bytes()
        let used = try LMDBInspection(directory: place.data).usedBytes
        var dice = RandomNumbers(seed: seed)
        for _ in 0..<(isProving ? 250 : 60) {
            // Changes page headers and nodes more often than values, and meta pages most often.
            let page = Int.random(in: 0..<3, using: &dice) == 0 ? Int.random(in: 0..<2, using: &dice) : nil
            let start = (page ?? Int.random(in: 0..<used / 4096, using: &dice)) * 4096
            let offset = start + Int.random(in: 0..<(Bool.random(using: &dice) ? 160 : 4096), using: &dice)
            if [144, 4096 + 144].contains(where: { ($0..<$0 + 8).contains(offset) }) { continue }
            var spoiled = bytes
            spoiled[offset] ^= 1 << UInt8.random(in: 0..<8, using: &dice)
            try place.replace(with: spoiled)
            do {
                let storage = try place.open()
                defer { storage.close() }
                Self.expect(try storage.recover(), toBe: before, "byte \(offset), seed \(seed)")
                try storage.commit([StorageBatch(truncateAfter: 150, entries: commands(151, 20))])
            } catch let error as StorageError {
                #expect([.corrupt, .tooNew].contains(error.code), "byte \(offset), seed \(seed): \(error)")
            }
        }
    }
}
