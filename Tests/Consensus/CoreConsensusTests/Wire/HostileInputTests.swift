@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import TestHelpers
import Testing

/// Tests that any input leads to a value or an error, and never to a trap (rules V15, L13, D3 and N2).
@Suite("Bytes from outside")
struct HostileInputTests {
    /// Each format with its decoder and a valid example.
    static let formats: [(name: String, bytes: [UInt8], read: @Sendable (UnsafeRawBufferPointer) throws -> Void)] = {
        var formats: [(String, [UInt8], @Sendable (UnsafeRawBufferPointer) throws -> Void)] = []
        for message in Samples.messages {
            formats.append((message.name, Samples.encode(message), { _ = try MessageCodec.decode($0) }))
        }
        formats.append(
            ("Traced", MessageCodec.encode(Samples.tracedHeartbeat).head, { _ = try MessageCodec.decode($0) }))
        formats.append(("HardState", Samples.hardState.encoded(), { _ = try HardState(decoding: $0) }))
        if let payload = try? Samples.configuration() {
            formats.append(("Configuration", MembershipCodec.encode(payload), { _ = try MembershipCodec.decode($0) }))
        }
        formats.append(
            (
                "Entries", Samples.entries.withUnsafeBytes { [UInt8]($0) },
                { _ = try EntryBatch(verifying: [UInt8]($0), firstIndex: 5, count: 2) }
            ))
        return formats
    }()

    @Test("Messages with missing or additional bytes are refused", arguments: formats.indices)
    func lengths(_ number: Int) {
        let format = Self.formats[number]
        // The last fields of a heartbeat are optional, so without all of them it is another valid message.
        let bare = Samples.encode(
            .heartbeat(Heartbeat(term: 3, attempt: 6, previous: LogID(term: 2, index: 4), leaderCommit: 1, round: 9)))
        for count in 0..<format.bytes.count where !format.bytes.prefix(count).elementsEqual(bare) {
            #expect(throws: (any Error).self, "\(format.name) cut to \(count)") {
                try format.bytes.prefix(count).withUnsafeBytes { try format.read($0) }
            }
        }
        #expect(throws: (any Error).self) { try (format.bytes + [0]).withUnsafeBytes { try format.read($0) } }
    }

    @Test(
        "A message with a flipped bit is refused or read as another message, and never traps",
        arguments: formats.indices)
    func bitFlips(_ number: Int) {
        let format = Self.formats[number]
        var random = RandomNumbers(seed: UInt64(number))
        for position in format.bytes.indices {
            for bit in 0..<8 {
                var bytes = format.bytes
                bytes[position] ^= 1 << bit
                try? bytes.withUnsafeBytes { try format.read($0) }
            }
        }
        for _ in 0..<(isProving ? 2000 : 200) {
            var bytes = format.bytes
            for _ in 0...random.next(in: 0...6) {
                bytes[Int(random.next(in: 0...UInt64(bytes.count - 1)))] = UInt8(truncatingIfNeeded: random.next())
            }
            bytes.removeLast(Int(random.next(in: 0...UInt64(bytes.count / 2))))
            try? bytes.withUnsafeBytes { try format.read($0) }
        }
    }

    @Test("Every flipped bit of an entry or a hard state is detected (D3)")
    func checksums() {
        for format in Self.formats where ["Entries", "HardState"].contains(format.name) {
            for position in format.bytes.indices {
                for bit in 0..<8 {
                    var bytes = format.bytes
                    bytes[position] ^= 1 << bit
                    #expect(throws: (any Error).self, "\(format.name), byte \(position)") {
                        try bytes.withUnsafeBytes { try format.read($0) }
                    }
                }
            }
        }
    }

    @Test("Terms and indices of 2^62 and above are refused, and lower ones are accepted (V15)")
    func bounds() throws {
        for (value, isLegal) in [(maximumWireValue, false), (UInt64.max, false), (maximumWireValue - 1, true)] {
            let messages: [Message] = [
                .voteRequest(VoteRequest(term: Term(value), round: 1, isPreVote: false, last: .zero)),
                .voteRequest(
                    VoteRequest(term: 1, round: 1, isPreVote: false, last: LogID(term: Term(value), index: 1))),
                .voteRequest(
                    VoteRequest(term: 1, round: 1, isPreVote: false, last: LogID(term: 1, index: LogIndex(value)))),
                .voteReply(VoteReply(term: 1, askedTerm: Term(value), round: 1, isPreVote: true, isGranted: true)),
                .appendReply(AppendReply(term: 1, attempt: 1, sequence: 1, outcome: .matched(LogIndex(value)))),
                .heartbeat(
                    Heartbeat(term: 1, attempt: 1, previous: .zero, leaderCommit: LogIndex(value), round: .max)),
                .heartbeatReply(
                    HeartbeatReply(
                        term: 1, attempt: 1, round: 1, hasMatch: true, accepted: LogIndex(value), matched: 0)),
            ]
            for message in messages {
                let bytes = Samples.encode(message)
                let read = try? bytes.withUnsafeBytes { try MessageCodec.decode($0) }
                #expect((read != nil) == isLegal, "\(message)")
            }
        }
    }

    @Test("An entry with any flag needs a newer release (L13)", arguments: [1, 2] as [UInt8])
    func entryFlags(_ flags: UInt8) {
        var bytes = Samples.commands(1, from: 1).withUnsafeBytes { [UInt8]($0) }
        bytes[2] = flags
        let error = #expect(throws: StorageError.self) {
            try bytes.withUnsafeBytes { try EntryBatch.checkMeaning(.command, of: $0) }
        }
        #expect(error?.code == .tooNew)
    }

    @Test("A count that is too large for the message is refused before memory is reserved (V15)")
    func hugeCounts() {
        let bytes = Samples.entries.withUnsafeBytes { [UInt8]($0) }
        for count in [Int.max, 1 << 40, 3, 1, 0, -1] {
            #expect(throws: StorageError.self) { try EntryBatch(verifying: bytes, firstIndex: 5, count: count) }
        }
    }

    @Test(
        "An entry of a newer format is reported as such, not as corruption (L13)",
        arguments: [(Samples.messages[3], 3), (.forwardedCommands(Samples.forwarded), 0)] as [(Message, Term)])
    func futureFormat(_ message: Message, _ term: Term) throws {
        var bytes = Samples.encode(message)
        let entries = try #require(message.entries)
        bytes[bytes.count - entries.byteCount] = 2
        #expect(throws: FutureMessage(term: term, reason: "\(StorageError.unknownVersion(2))")) {
            try bytes.withUnsafeBytes { try MessageCodec.decode($0) }
        }
    }
}
