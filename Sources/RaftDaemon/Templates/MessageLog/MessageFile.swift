import RaftCore
import RaftFiles
import Synchronization

/// The messages of one commit: a prefix of the file. That never changes, so reads and snapshots need no copy of it.
public struct Messages: SnapshotView {
    /// The number of messages.
    public let count: Int
    /// The size of the prefix, in bytes.
    let size: Int
    let file: MessageFile

    /// Returns up to `limit` messages, from the number `first` on.
    public func read(from first: Int, limit: Int) throws -> [String] {
        guard first >= 0, limit >= 0 else { throw CommandRefused("a number or a limit must not be negative") }
        guard first < count else { return [] }
        var messages: [String] = []
        try file.read(first..<first + min(limit, count - first)) { _, message in
            messages.append(String(decoding: message, as: UTF8.self))
        }
        return messages
    }

    /// Writes the number of messages (8 bytes), and their frames. Each is verified, so corruption reaches no member.
    public func write(to sink: SnapshotSink) throws {
        try sink.write(Int64(count))
        try file.read(0..<count) { number, message in try sink.write(MessageFile.frame(message, number: number)) }
    }

    /// True, because the bytes do not depend on where batches have ended.
    public var hasReproducibleDigest: Bool { true }
}

/// An append-only file of messages. One thread at a time appends, while any number of others read.
///
/// Each message is a *frame*: its length (4 bytes), the CRC-32C of its number and content (4), and the content in
/// UTF-8. Numbers are little-endian.
final class MessageFile: Sendable {
    static let prefix = "messages-"
    static let maximumMessageBytes = 64 << 10

    /// The number in the file's name. Each snapshot gets a file with another one.
    let id: UInt64
    let path: String
    private let file: File
    /// The offset of each message, and then the end of the last one. It only grows.
    private let offsets = Mutex([0])
    private let firstCorruption = Mutex<String?>(nil)

    static func name(of id: UInt64) -> String { "\(prefix)\(id)" }

    init(creating id: UInt64, in folder: String) throws {
        self.id = id
        path = "\(folder)/\(Self.name(of: id))"
        file = try File(creating: path)
    }

    /// Opens an existing file. Call ``recover(size:progressed:)`` next.
    init(opening id: UInt64, in folder: String) throws {
        self.id = id
        path = "\(folder)/\(Self.name(of: id))"
        file = try File(opening: path, isWritable: true)
    }

    /// All messages so far.
    var messages: Messages { offsets.withLock { Messages(count: $0.count - 1, size: $0[$0.count - 1], file: self) } }

    /// The first corruption that a read has found.
    var corruption: String? { firstCorruption.withLock { $0 } }

    // MARK: Writing

    /// Appends messages, without an fsync. If it throws, none of them counts, and the next call overwrites their bytes.
    func append(_ batch: [[UInt8]]) throws {
        let before = messages
        var bytes: [UInt8] = []
        var ends: [Int] = []
        for (number, message) in zip(before.count..., batch) {
            bytes += Self.frame(message, number: number)
            ends.append(before.size + bytes.count)
        }
        try bytes.withUnsafeBytes { try file.write($0, at: before.size) }
        offsets.withLock { [ends] in $0 += ends }
    }

    /// Fills an empty file with the messages of a snapshot, a megabyte at a time.
    func restore(from source: SnapshotSource, progressed: () -> Void) throws {
        let count: Int64 = try source.read()
        while source.remaining > 0 {
            let before = messages
            let rest = source.remaining - min(source.remaining, 1 << 20)
            var batch: [[UInt8]] = []
            while source.remaining > rest {
                batch.append(try Self.readFrame(number: before.count + batch.count, from: source))
            }
            try append(batch)
            // Otherwise the final fsync would write the whole file at once, and delay those of Raft's log.
            try file.writeBack(before.size..<messages.size)
            progressed()
        }
        guard messages.count == count else {
            throw StorageError(.corrupt, "the snapshot has \(messages.count) messages instead of \(count)")
        }
    }

    func sync() throws { try file.sync(dataOnly: true) }

    // MARK: Reading

    /// Verifies and indexes the messages in the first `size` bytes, and then truncates the torn tail after them.
    func recover(size: Int, progressed: () -> Void) throws {
        let source = makeSource(0..<size)
        while source.remaining > 0 {
            _ = try readMessage(number: messages.count, from: source)
            let end = size - Int(source.remaining)
            offsets.withLock { $0.append(end) }
            progressed()
        }
        try file.truncate(to: size)
    }

    /// Passes the messages with these numbers to `visit`, in order.
    func read(_ numbers: Range<Int>, visit: (_ number: Int, _ message: [UInt8]) throws -> Void) throws {
        let source = makeSource(offsets.withLock { $0[numbers.lowerBound]..<$0[numbers.upperBound] })
        for number in numbers {
            try visit(number, readMessage(number: number, from: source))
        }
    }

    /// Returns a buffered reader of a part of the file. It throws the code `corrupt` if the file ends early.
    private func makeSource(_ range: Range<Int>) -> SnapshotSource {
        var offset = range.lowerBound
        return SnapshotSource(count: UInt64(range.count)) { [file] limit in
            var bytes = [UInt8](repeating: 0, count: limit)
            let count = try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: offset) }
            offset += count
            bytes.removeLast(limit - count)
            return bytes
        }
    }

    /// Reads the next frame of the file, and remembers corruption, so that the node replaces the state.
    private func readMessage(number: Int, from source: SnapshotSource) throws -> [UInt8] {
        do {
            return try Self.readFrame(number: number, from: source)
        } catch let error as StorageError where error.code == .corrupt {
            let corruption = "message \(number) in \(path) is incomplete or has a wrong checksum"
            firstCorruption.withLock { $0 = $0 ?? corruption }
            throw StorageError(.corrupt, corruption)
        }
    }

    // MARK: Frames

    static func frame(_ message: [UInt8], number: Int) -> [UInt8] {
        var writer = ByteWriter(capacity: 8 + message.count)
        writer.write(UInt32(message.count))
        writer.write(checksum(of: message, number: number))
        writer.write(message)
        return writer.bytes
    }

    private static func readFrame(number: Int, from source: SnapshotSource) throws -> [UInt8] {
        let length = Int(try source.read(UInt32.self))
        let expected = try source.read(UInt32.self)
        // A corrupt length must not allocate gigabytes.
        guard length <= maximumMessageBytes else { throw StorageError(.corrupt, "message \(number) is too long") }
        let message = try source.read(length)
        guard checksum(of: message, number: number) == expected else {
            throw StorageError(.corrupt, "message \(number) has a wrong checksum")
        }
        return message
    }

    /// Covers the number too, so that neither zeros nor a frame from another place pass as this message.
    private static func checksum(of message: [UInt8], number: Int) -> UInt32 {
        let seed = withUnsafeBytes(of: Int64(number).littleEndian) { CRC32C.checksum($0) }
        return CRC32C.checksum(message, after: seed)
    }
}
