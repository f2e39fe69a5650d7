import Glibc
import RaftCore
import RaftCrashRecorder
import Testing

@testable import RaftFiles
@testable import RaftTesting

@Suite("Record files")
struct RecordFileTests {
    let place: TestDirectory
    var path: String { place.path + "/records" }

    static let records: [[UInt8]] = [[1, 2, 3], [], [UInt8](repeating: 4, count: 9000), [5]]

    init() throws { place = try TestDirectory() }

    /// Returns the records of the file, and checks that a further record can be appended.
    private func reopened() throws -> [[UInt8]] {
        var found: [[UInt8]] = []
        let file = try RecordFile(at: path) { found.append([UInt8]($0)) }
        try file.append([9])
        file.close()
        var again: [[UInt8]] = []
        try RecordFile(at: path) { again.append([UInt8]($0)) }.close()
        #expect(again == found + [[9]])
        return found
    }

    /// Returns the content of the file after each of `records` was appended.
    private func images() throws -> [[UInt8]] {
        let file = try RecordFile(at: path) { _ in }
        defer { file.close() }
        return try Self.records.map { record in
            try file.append(record)
            return try TestDirectory.bytes(of: path)
        }
    }

    @Test("Records are read back in order (D1)")
    func roundTrip() throws {
        _ = try images()
        #expect(try reopened() == Self.records)
    }

    @Test("After a crash an incomplete last record is removed, and all records before it are kept (L7)")
    func cutOff() throws {
        let images = try images()
        for position in 1..<images.count {
            let before = images[position - 1]
            let after = images[position]
            for length in Set([before.count, before.count + 1, before.count + 11, before.count + 12, after.count - 1]) {
                // The header is the old one, because it is written only after the record is on disk.
                try TestDirectory.write(before + after[before.count..<min(length, after.count - 1)], to: path)
                #expect(try reopened() == Array(Self.records[..<position]), "record \(position) cut to \(length)")
            }
            try TestDirectory.write(before + after[before.count...], to: path)
            #expect(try reopened() == Array(Self.records[...position]))
            // The file system may have extended the file without writing the record.
            try TestDirectory.write(before + [UInt8](repeating: 0, count: after.count - before.count), to: path)
            #expect(try reopened() == Array(Self.records[..<position]))
        }
    }

    @Test("A changed byte is reported as corruption or changes no record (D3)")
    func corruption() throws {
        let whole = try #require(try images().last)
        let places = Array(0..<40) + Array(4090..<4130) + Array((whole.count - 20)..<whole.count)
        for offset in places {
            var spoiled = whole
            spoiled[offset] ^= 4
            try TestDirectory.write(spoiled, to: path)
            let isMeant = offset < 12 || offset >= 4096
            var found: [[UInt8]] = []
            let error = storageError { try RecordFile(at: path) { found.append([UInt8]($0)) }.close() }
            #expect(error?.code == (isMeant ? .corrupt : nil), "byte \(offset)")
            if !isMeant { #expect(found == Self.records, "byte \(offset)") }
        }
        try TestDirectory.write(Array(whole.dropLast()), to: path)
        #expect(storageError { try RecordFile(at: path) { _ in }.close() }?.code == .corrupt)
        try TestDirectory.write([], to: path)
        #expect(storageError { try RecordFile(at: path) { _ in }.close() }?.code == .corrupt)
    }

    @Test("A later format is refused, and its file is not changed (L13)")
    func laterFormat() throws {
        var start = ByteWriter(appendingTo: [UInt8]("SRRF".utf8))
        start.write(UInt32(2))
        start.write(CRC32C.checksum(start.bytes))
        try TestDirectory.write(start.bytes, to: path)
        #expect(storageError { try RecordFile(at: path) { _ in }.close() }?.code == .tooNew)
        #expect(try TestDirectory.bytes(of: path) == start.bytes)
    }

    @Test("All records can be replaced at once, and others appended")
    func replaced() throws {
        _ = try images()
        let file = try RecordFile(at: path) { _ in }
        let before = file.size
        try file.replace(with: [[7], [8, 8]])
        #expect(file.size == 27 && before > 9000)
        try file.append([6])
        file.close()
        #expect(storageError { try file.append([1]) }?.code == .misuse)
        #expect(try reopened() == [[7], [8, 8], [6]])
    }

    @Test("On a full disk no part of a record is kept, and later ones are accepted when there is space (D4)")
    func full() throws {
        let file = try RecordFile(at: path) { _ in }
        try file.append([1])
        let recording = try #require(CrashRecorder.systemCalls.start(place.path))
        defer { recording.stop() }
        for fault in [CallFault.noGrowth, .shortWrite(after: 0)] {
            recording.fail(fault)
            let error = storageError { try file.append([UInt8](repeating: 2, count: 20_000)) }
            #expect(error?.code == .full)
            #expect(storageError { try file.replace(with: [[3]]) }?.code == .full)
            recording.fail(nil)
        }
        try file.append([4])
        file.close()
        #expect(try reopened() == [[1], [4]])
    }

    @Test("If no second file can be opened to replace the records, the old one stays in use")
    func refused() throws {
        let file = try RecordFile(at: path) { _ in }
        try file.append([1])
        let recording = try #require(CrashRecorder.systemCalls.start(place.path))
        // The first call creates the second file.
        recording.fail(.once(after: 0))
        let error = storageError { try file.replace(with: [[2]]) }
        recording.stop()
        #expect(error?.code == .rejected)
        try file.append([3])
        file.close()
        #expect(try reopened() == [[1], [3]])
    }

    @Test(
        "After an I/O error no more records are accepted, because one may be missing on disk (D2)", arguments: [0, 1])
    func failed(call: Int) throws {
        let file = try RecordFile(at: path) { _ in }
        try file.append([1])
        let recording = try #require(CrashRecorder.systemCalls.start(place.path))
        recording.fail(.once(after: call))
        let error = storageError { try file.append([2]) }
        recording.stop()
        #expect(error?.code == .io && error?.message.contains("accepts no more writes") == true)
        #expect(storageError { try file.append([3]) } == error)
        #expect(storageError { try file.replace(with: [[3]]) } == error)
        file.close()
        let found = try reopened()
        #expect(found == [[1]] || found == [[1], [2]])
    }
}
