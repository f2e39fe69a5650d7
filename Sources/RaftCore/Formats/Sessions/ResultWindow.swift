package import RaftMembership

/// The result of a command, retained until the client has received it.
package struct SessionResult: Hashable, Sendable {
    package enum Outcome: Hashable, Sendable {
        /// The state machine's encoded output.
        case output([UInt8])
        /// The state machine refused the command (rule C7), for this reason and with this encoded value.
        case refused(String, value: [UInt8]? = nil)
        /// The command was applied, but its output could not be encoded, for this reason.
        case lost(String)
        /// The command was not applied, because the memory for idempotency keys is full (rule W12).
        case keysFull
        /// The command was not applied, because its idempotency key belongs to the entry at `index`.
        case keyReused
        /// The leader has rejected the heavy command, with one of `ControlCommand.rejectionCodes` (rule C21).
        case rejected(RaftError.Code, String)
    }

    package var serial: UInt64
    /// The index of the command in the log.
    package var index: LogIndex
    package var outcome: Outcome

    /// The size that counts towards the limit of the session.
    var size: Int {
        switch outcome {
        case .output(let bytes): bytes.count
        case .refused(let text, let value): text.utf8.count + (value?.count ?? 0)
        case .lost(let text), .rejected(_, let text): text.utf8.count
        case .keysFull, .keyReused: 0
        }
    }

    /// Replaces an output with the notice that the command was applied.
    mutating func dropOutput() {
        if case .output = outcome { outcome = .lost("it exceeds the limit for results") }
    }

    /// The approximate memory that a result needs in addition to its bytes.
    static let overhead = 128
    /// The largest size of the encoded value of a refusal.
    static var maximumRefusalValueBytes: Int { 1024 }
}

/// The reason why a command of a session is not executed.
package enum SessionRefusal: Hashable, Sendable {
    /// The session is not open, or no longer.
    case expired
    /// The client has declared that it does not wait for this serial.
    case answered
    /// The session has reached its limit for results.
    case full
}

/// The decision on a command of a session.
package enum SessionVerdict: Hashable, Sendable {
    /// Apply the command, and record its result.
    case execute
    /// The command was applied before, with this result.
    case repeated(SessionResult)
    case refused(SessionRefusal)
}

/// The results that one session retains, so that it can answer a retried command without executing it again (D§6.3).
///
/// The sender numbers its commands, and acknowledges with each the results it no longer needs. The sessions of clients
/// and of members differ only in how they begin and end, and in their limits.
struct ResultWindow: Sendable {
    /// The lowest serial that the sender still waits for. Commands below it are not executed.
    private var lowestUnanswered: UInt64 = 1
    /// The results from `lowestUnanswered` on, in the order of their serials.
    private(set) var results: [SessionResult] = []
    /// The sum of the sizes of the results.
    private(set) var bytes = 0

    /// The approximate memory that the results need.
    var memory: Int { bytes + results.count * SessionResult.overhead }

    /// Returns whether the command with this serial is new, repeated or too old.
    func verdict(on serial: UInt64) -> SessionVerdict {
        if serial < lowestUnanswered { return .refused(.answered) }
        guard let known = results.last(where: { $0.serial <= serial }), known.serial == serial else { return .execute }
        return .repeated(known)
    }

    /// Stores the result of an executed command.
    /// - Parameter keepsOutput: Whether there is capacity for an output. If not, a retried command learns only that it
    ///   was applied.
    mutating func add(_ result: SessionResult, keepsOutput: Bool) {
        var result = result
        if !keepsOutput { result.dropOutput() }
        let place = results.lastIndex { $0.serial < result.serial }.map { $0 + 1 } ?? 0
        if place < results.count, results[place].serial == result.serial { bytes -= results.remove(at: place).size }
        results.insert(result, at: place)
        bytes += result.size
    }

    /// Drops the results below `serial`. Their commands are never executed again.
    mutating func dropResults(below serial: UInt64) {
        guard serial > lowestUnanswered else { return }
        lowestUnanswered = serial
        var dropped = 0
        while dropped < results.count, results[dropped].serial < serial {
            bytes -= results[dropped].size
            dropped += 1
        }
        results.removeFirst(dropped)
    }

    func recount(into recount: inout Recount) {
        recount.compare("bytes of results in a session", bytes, with: results.reduce(0) { $0 + $1.size })
    }
}

// In a snapshot: the lowest serial without a result (8) and the number of results (4). Then each result: serial (8),
// index in the log (8), kind (1: 0 output, 1 refused, 2 lost, 3 refused with a value, 4 keys full, 5 key reused,
// 6 to 8 rejected), length (4) and bytes. Kind 3 then has the length (4) and the bytes of the value.
extension ResultWindow {
    func encode(to writer: inout ByteWriter) {
        writer.write(lowestUnanswered)
        writer.write(UInt32(clamping: results.count))
        SessionResult.encode(results, size: bytes, to: &writer)
    }

    init(from reader: inout ByteReader) throws(WireError) {
        let start = reader.offset
        lowestUnanswered = try reader.readBounded()
        guard lowestUnanswered > 0 else { throw .outOfBounds(start) }
        for _ in 0..<(try reader.read(UInt32.self)) {
            let result = try SessionResult(from: &reader)
            guard result.serial >= lowestUnanswered, result.serial > results.last?.serial ?? 0 else {
                throw .outOfBounds(start)
            }
            results.append(result)
            bytes += result.size
        }
    }
}

extension SessionResult {
    /// The maximum number of bytes that an encoded result has beside its `size`.
    static let longestHead = 25

    /// - Parameter size: The sum of the sizes of the results.
    static func encode(_ results: some Collection<SessionResult>, size: Int, to writer: inout ByteWriter) {
        // An on-disk state does this at each commit, and appending each number to an array would take much longer.
        withUnsafeTemporaryAllocation(byteCount: size + results.count * longestHead, alignment: 1) { memory in
            var raw = RawByteWriter(memory)
            for result in results { result.encode(to: &raw) }
            writer.write(UnsafeRawBufferPointer(rebasing: memory[..<raw.count]))
        }
    }

    private func encode(to writer: inout RawByteWriter) {
        writer.write(serial)
        writer.write(index.rawValue)
        switch outcome {
        case .output(let bytes):
            writer.write(UInt8(0))
            writer.writeBlock(bytes)
        case .refused(let text, let value):
            writer.write(UInt8(value == nil ? 1 : 3))
            writer.writeBlock(Array(text.utf8))
            if let value { writer.writeBlock(value) }
        case .lost(let text):
            writer.write(UInt8(2))
            writer.writeBlock(Array(text.utf8))
        case .keysFull, .keyReused:
            writer.write(UInt8(outcome == .keysFull ? 4 : 5))
            writer.writeBlock([])
        case .rejected(let code, let text):
            writer.write(UInt8(6 + ControlCommand.position(ofRejection: code)))
            writer.writeBlock(Array(text.utf8))
        }
    }

    init(from reader: inout ByteReader) throws(WireError) {
        serial = try reader.readBounded()
        index = LogIndex(try reader.readBounded())
        let kind: UInt8 = try reader.read()
        let limit = reader.remaining
        let bytes = try reader.readBlock(limit: limit)
        switch kind {
        case 0: outcome = .output(bytes)
        case 1: outcome = .refused(String(decoding: bytes, as: UTF8.self))
        case 2: outcome = .lost(String(decoding: bytes, as: UTF8.self))
        case 3:
            let value = try reader.readBlock(limit: Self.maximumRefusalValueBytes)
            outcome = .refused(String(decoding: bytes, as: UTF8.self), value: value)
        case 4: outcome = .keysFull
        case 5: outcome = .keyReused
        case 6...8:
            outcome = .rejected(ControlCommand.rejectionCodes[Int(kind) - 6], String(decoding: bytes, as: UTF8.self))
        default: throw .outOfBounds(reader.offset)
        }
    }
}
