import RaftCore
import RaftPlatform
import Synchronization

/// A file of records. After a crash, each record is either complete or missing.
///
/// ```swift
/// let file = try RecordFile(at: "data/log") { record in … }  // called for each record, in order
/// try file.append(bytes)                                     // durable when it returns
/// ```
///
/// A crash may tear the last record if its `append` had not returned; the record is then dropped. Any other difference
/// from what was written is corruption, and the file is not opened. Opening reads the whole file into memory, so use it
/// for files no larger than a log between two snapshots.
///
/// After any error except `full` and `rejected`, nothing more is written, and every call throws that error (rule D2).
///
/// The file begins with a page of 4,096 bytes: `SRRF`, version (4 bytes, 1), CRC-32C of both (4), the file's length
/// after the last `append` that returned (8), CRC-32C of that length (4), zeros. Each record has the length of its
/// content (8 bytes), CRC-32C of length and content (4), and the content. Numbers are little-endian.
public final class RecordFile: Sendable {
    private struct State {
        /// The open file, or nil once closed.
        var file: OpenFile?
        /// The offset of the next record.
        var end: UInt64
        /// The error that every call throws after a failure.
        var failure: StorageError?
    }

    /// The header has its own page, because it is overwritten in place.
    private static let headerSize = 4096
    private static let magic = [UInt8]("SRRF".utf8)
    private static let version: UInt32 = 1
    /// The offset of the file's length in the header.
    private static let endOffset = 12
    /// The number of bytes of a record before its content.
    private static let frameSize = 12

    private let path: String
    private let state: Mutex<State>

    /// Opens the file, or creates it.
    /// - Parameters:
    ///   - path: The path of the file. Only one process may use it at a time.
    ///   - visit: Called for each record, oldest first.
    /// - Throws: `StorageError` code `corrupt` if a record is not what was written, or the error that `visit` throws.
    public init(at path: String, visit: (UnsafeRawBufferPointer) throws -> Void) throws {
        self.path = path
        let directory = DataDirectory(DataDirectory.parent(of: path))
        if try directory.exists(path) {
            state = Mutex(try Self.reopen(path, visit))
            // The previous process may have died while it created a file, or before it synced the name of this one.
            try directory.remove(path + ".new")
            try directory.synchronize()
        } else {
            state = Mutex(try Self.create(path, []))
        }
    }

    /// The size of all records in the file, in bytes.
    public var size: Int { state.withLock { Int($0.end) - Self.headerSize } }

    /// Adds a record at the end. It is durable when this returns.
    /// - Throws: `StorageError` code `full` if the disk is full; a later call may succeed. Any other error is final.
    public func append(_ record: [UInt8]) throws {
        let bytes = Self.frame(UInt64(record.count), record)
        try state.withLock { state in
            let file = try usable(state)
            do {
                try bytes.withUnsafeBytes { try file.descriptor.write($0, at: state.end) }
            } catch let error as StorageError where error.code == .full {
                // Removes the part of the record that may have been written.
                do { try file.descriptor.resize(to: state.end) } catch { throw fail(&state, error) }
                throw error
            } catch {
                throw fail(&state, error)
            }
            do { try file.descriptor.synchronizeData() } catch { throw fail(&state, error) }
            state.end += UInt64(bytes.count)
            Self.writeEndOffset(state.end, in: file)
        }
    }

    /// Replaces all records. After a crash, either all old or all new ones are there.
    /// - Throws: `StorageError`. With code `full` the disk has too little space for the new file, and with `rejected`
    ///   it cannot be opened: the old file stays in use. After any other error, the file must not be used again.
    public func replace(with records: some Sequence<[UInt8]>) throws {
        try state.withLock { state in
            _ = try usable(state)
            do {
                state = try Self.create(path, records)
            } catch let error as StorageError where error.code == .full || error.code == .rejected {
                throw error
            } catch {
                throw fail(&state, error)
            }
        }
    }

    /// Closes the file.
    public func close() { state.withLock { $0.file = nil } }

    private func usable(_ state: State) throws(StorageError) -> OpenFile {
        if let failure = state.failure { throw failure }
        guard let file = state.file else { throw StorageError(.misuse, "\(path) was closed") }
        return file
    }

    private func fail(_ state: inout State, _ error: any Error) -> StorageError {
        let failure = StorageError(
            .io, "\(error); \(path) accepts no more writes: check the disk, and restart the node")
        state.failure = failure
        return failure
    }

    // MARK: Format

    /// Returns the first bytes of a file, which have the same layout in all versions (rule L13).
    private static func prefix(version: UInt32) -> [UInt8] {
        var writer = ByteWriter(appendingTo: magic)
        writer.write(version)
        writer.write(CRC32C.checksum(writer.bytes))
        return writer.bytes
    }

    private static func create(_ path: String, _ records: some Sequence<[UInt8]>) throws -> State {
        var end = UInt64(headerSize)
        let file = try StorageFile.replacing(path) { file in
            for record in records {
                let bytes = frame(UInt64(record.count), record)
                try bytes.withUnsafeBytes { try file.write($0, at: end) }
                end += UInt64(bytes.count)
            }
            var header = prefix(version: version) + frame(end)
            header += [UInt8](repeating: 0, count: headerSize - header.count)
            try header.withUnsafeBytes { try file.write($0, at: 0) }
        }
        return State(file: OpenFile(file), end: end)
    }

    /// Visits all records, and makes them durable.
    private static func reopen(_ path: String, _ visit: (UnsafeRawBufferPointer) throws -> Void) throws -> State {
        let file = try StorageFile(opening: path, O_RDWR)
        let size = try file.sizeToLoad()
        let bytes = try [UInt8](unsafeUninitializedCapacity: size) { buffer, count in
            count = try file.read(into: UnsafeMutableRawBufferPointer(buffer), at: 0)
        }
        let found = bytes.dropFirst(magic.count).prefix(4).reversed().reduce(UInt32(0)) { $0 << 8 | UInt32($1) }
        if found > version, bytes.starts(with: prefix(version: found)) {
            throw StorageError.laterFormat(of: path, version: Int(found), known: Int(version))
        }
        guard bytes.count >= headerSize, bytes.starts(with: prefix(version: version)) else {
            throw corrupt(path, "it has no valid header")
        }
        var end = headerSize
        try bytes.withUnsafeBytes { bytes in
            while let record = content(of: bytes, at: end) {
                try visit(record)
                end += frameSize + record.count
            }
            let known = max(knownEnd(bytes), headerSize)
            guard end >= known else { throw corrupt(path, "the record at byte \(end) is corrupt") }
            // The previous process may have failed to sync these bytes. The system still returns them, but only bytes
            // that are written again reach the disk with the next sync (rule D2).
            try file.write(UnsafeRawBufferPointer(rebasing: bytes[known..<end]), at: UInt64(known))
        }
        try file.resize(to: UInt64(end))
        try file.synchronize()
        let state = State(file: OpenFile(file), end: UInt64(end))
        if let file = state.file { writeEndOffset(state.end, in: file) }
        return state
    }

    /// Writes the file's length into the header after a sync. It is not synced itself and may fail: with a smaller
    /// length, corruption in the last record looks like one that a crash has torn.
    private static func writeEndOffset(_ end: UInt64, in file: OpenFile) {
        try? frame(end).withUnsafeBytes { try file.descriptor.write($0, at: UInt64(endOffset)) }
    }

    private static func corrupt(_ path: String, _ why: String) -> StorageError {
        StorageError(.corrupt, "\(path) is corrupt: \(why)")
    }

    /// Returns the file's length after the last `append` that returned, or 0 if a crash tore that header.
    private static func knownEnd(_ bytes: UnsafeRawBufferPointer) -> Int {
        let frame = UnsafeRawBufferPointer(rebasing: bytes[endOffset..<endOffset + frameSize])
        return isIntact(frame) ? Int(clamping: number(frame)) : 0
    }

    /// Returns the content of the record at `offset`, or nil if it is missing or incomplete.
    private static func content(of bytes: UnsafeRawBufferPointer, at offset: Int) -> UnsafeRawBufferPointer? {
        let rest = UnsafeRawBufferPointer(rebasing: bytes[offset...])
        guard rest.count >= frameSize, number(rest) <= UInt64(rest.count - frameSize) else { return nil }
        let frame = UnsafeRawBufferPointer(rebasing: rest[..<(frameSize + Int(number(rest)))])
        return isIntact(frame) ? UnsafeRawBufferPointer(rebasing: frame[frameSize...]) : nil
    }

    /// Returns a number, a checksum, and the content.
    private static func frame(_ number: UInt64, _ content: [UInt8] = []) -> [UInt8] {
        var writer = ByteWriter(capacity: frameSize + content.count)
        writer.write(number)
        writer.write(UInt32(0))
        writer.write(content)
        writer.writeChecksum(at: 8)
        return writer.bytes
    }

    private static func number(_ frame: UnsafeRawBufferPointer) -> UInt64 {
        UInt64(littleEndian: frame.loadUnaligned(as: UInt64.self))
    }

    private static func isIntact(_ frame: UnsafeRawBufferPointer) -> Bool {
        var reader = ByteReader(frame)
        return (try? reader.readRaw(8)) != nil && (try? reader.readChecksum()) == true
    }
}
