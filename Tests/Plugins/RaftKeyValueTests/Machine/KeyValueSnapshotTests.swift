import RaftCore
import RaftKeyValue
import TestHelpers
import Testing

@Suite("Snapshots of the key-value state machine")
struct KeyValueSnapshotTests {
    private var store: DrivenMachine

    /// Makes a state that has every part of the format.
    init() throws {
        store = try DrivenMachine(segmentBytes: 100)
        try store.apply(.grant(1, timeToLive: .seconds(5)))
        for size in [1, 257, 2] { try store.put(1, size: size, lease: 1) }
        try store.put(2)
        try store.apply(.delete(key: DrivenMachine.key(2)))
        try store.apply(.compact(3))
    }

    private func numbers(_ numbers: Int64...) -> [UInt8] {
        numbers.flatMap { number in withUnsafeBytes(of: number.littleEndian) { Array($0) } }
    }

    @Test("A snapshot has the documented bytes (S1)")
    func bytes() throws {
        var store = try DrivenMachine(KeyValueLimits(sizeBytes: 900, historyAge: .nanoseconds(160), historyBytes: 800))
        try store.apply(.grant(5, timeToLive: .seconds(2)))
        try store.apply(.put(key: [97], value: [98], lease: 5))
        let parts: [[UInt8]] = [
            [6, 0], numbers(900, 160, 800, 3 << 19, 128), numbers(1, 2, 10),
            numbers(2, 0), numbers(1, 1, 2), numbers(0, 1, 5, 2_000_000_000, 2_000_000_000),
            numbers(1), [1, 0, 84, 0, 1, 97], numbers(2, 0, 5), [1, 0, 0, 0], numbers(0, 0, 0, 0, 0, 0, 0), [98],
            numbers(0),
        ]
        #expect(try store.snapshotBytes() == Array(parts.joined()))
    }

    @Test("A snapshot of a newer release is reported as such (L13)")
    mutating func newer() throws {
        let bytes = try [7] + store.snapshotBytes().dropFirst()
        #expect(#expect(throws: StorageError.self) { try store.reload(from: bytes) }?.code == .tooNew)
        #expect(store.machine.count == 0)
    }

    @Test("A snapshot with missing or additional bytes is reported as corrupt (V15)")
    mutating func length() throws {
        let bytes = try store.snapshotBytes()
        for wrong in stride(from: 0, to: bytes.count, by: 3).map({ Array(bytes[..<$0]) }) + [bytes + [0]] {
            #expect(#expect(throws: StorageError.self) { try store.reload(from: wrong) }?.code == .corrupt)
        }
    }

    @Test("A corrupt snapshot is refused, or gives a state machine that works without a trap (N2)")
    func corruption() throws {
        let bytes = try store.snapshotBytes()
        var refused = 0
        for place in bytes.indices where bytes[place] != 7 {
            for flip: UInt8 in isProving ? [1, 2, 4, 0x7F, 0x80, 0xFF] : [place % 2 == 0 ? 2 : 0x80] {
                var store = store
                var corrupt = bytes
                corrupt[place] ^= flip
                guard (try? store.reload(from: corrupt)) != nil else {
                    refused += 1
                    continue
                }
                _ = try? store.machine.range(RangeRequest(.all, revision: 3))
                try? store.put(1)
                try store.wait(.seconds(10_000))
                store.machine.beginNewCluster(timeSince1970: .zero)
                _ = try? store.snapshotBytes()
            }
        }
        #expect(refused > 100)
    }
}
