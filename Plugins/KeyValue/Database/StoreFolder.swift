import Dispatch
import RaftCore
import RaftFiles
import Synchronization

/// The locked folder of a database: its segments, and the root that names them.
///
/// No file is ever changed. The folder goes from one whole commit to the next when a new root gets its name.
/// Only the saver's queue uses this object.
final class StoreFolder {
    /// The content of a root.
    struct Root {
        /// The state, of which the root has the head and the list of segments.
        var machine: KeyValueMachine
        var records: [Int64: [UInt8]]
    }

    /// The file of a segment. It stays readable after its removal, until the last copy of the store has released it.
    ///
    /// `@unchecked Sendable`: `file` changes only in `deinit`, or before any other thread has this object.
    final class OpenFile: @unchecked Sendable {
        /// The descriptor; nil if the file is missing.
        fileprivate(set) var file: File?
        let path: String
        let report: CorruptionReport
        private let queue: DispatchQueue

        fileprivate init(_ file: File?, path: String, in folder: StoreFolder) {
            self.file = file
            self.path = path
            report = folder.report
            queue = folder.queue
        }

        deinit {
            // Closing a removed file frees its blocks, which can take long. The last reader may be an event loop.
            guard let last = file.take().map(Unmanaged.passRetained) else { return }
            queue.async { last.release() }
        }
    }

    private static var segmentPrefix: String { "segment-" }

    /// The place where files that are opened from now on report corruption.
    var report = CorruptionReport()
    /// The call that writers make after each piece of their work. It may pause them.
    var endStep: () -> Void = {}
    private let path: String
    private let directory: File
    private let queue: DispatchQueue
    private var nextNumber = 1
    /// The segments that the present ``prepare(_:)`` has created.
    private var created: [OpenFile] = []

    private var rootPath: String { path + "/root" }
    private var newRootPath: String { path + "/root.new" }

    /// Locks an existing folder until this object is released.
    init(at path: String, queue: DispatchQueue) throws {
        self.path = path
        self.queue = queue
        directory = try File(opening: path)
        try directory.lock()
        nextNumber = (try segmentNumbers().max() ?? 0) + 1
    }

    private func path(ofSegment number: Int) -> String { "\(path)/\(Self.segmentPrefix)\(number)" }

    private func segmentNumbers() throws -> Set<Int> {
        let names = try File.names(in: path).filter { $0.hasPrefix(Self.segmentPrefix) }
        return Set(
            names.compactMap { Int($0.dropFirst(Self.segmentPrefix.count)) }.filter { (1..<1 << 61).contains($0) })
    }

    /// Returns the places of the segments that another program has deleted, and whose open files are still intact.
    func deletedSegments(of list: SegmentList) throws -> Set<Int> {
        let existing = try segmentNumbers()
        let files = list.segments.map(\.file)
        return Set(files.indices.filter { !files[$0].isCorrupt && !existing.contains(files[$0].layout.number) })
    }

    /// Returns whether another program has deleted the root, an intact segment, or the whole folder.
    func lacksFiles(of list: SegmentList) -> Bool {
        do {
            return try !File.names(in: path).contains("root") || !deletedSegments(of: list).isEmpty
        } catch {
            // The process may only be out of descriptors, and this call needs none.
            return File.diskSpace(at: path) == nil
        }
    }

    // MARK: Reading

    /// Reads the root and opens its segments. The state has no keys until ``StoreState/load()``.
    /// - Returns: Nil for a new folder.
    func readRoot(segmentBytes: Int) throws -> Root? {
        let existing = try segmentNumbers()
        guard try File.names(in: path).contains("root") else {
            guard existing.isEmpty else { throw corrupt("the file is missing") }
            return nil
        }
        let source = try checkedRoot()
        let values = ValueStore(segmentBytes: segmentBytes, isInMemory: false)
        let head = try KeyValueSnapshot.readHead(of: rootPath, from: source, values: values)
        var root = Root(machine: head, records: [:])
        func count() throws -> Int { Int(try source.read(UInt32.self)) }
        for _ in 0..<(try count()) {
            let key: Int64 = try source.read()
            root.records[key] = try source.read(count())
        }
        var list = root.machine.state.keys.values.checkpointed
        for _ in 0..<(try count()) {
            let layout = try SegmentFile.Layout(
                number: source.read(), salt: source.read(), rowCount: count(), rowsOffset: count(), size: count())
            guard layout.rowCount > 0, layout.rowsOffset + layout.rowCount < layout.size, layout.number < 1 << 61 else {
                throw corrupt("segment \(layout.number) has impossible sizes")
            }
            nextNumber = max(nextNumber, layout.number + 1)
            let path = path(ofSegment: layout.number)
            let file = OpenFile(existing.contains(layout.number) ? try File(opening: path) : nil, path: path, in: self)
            let dead = try Bits(count: layout.rowCount, from: source)
            list.segments.append(Segment(SegmentFile(.file(file), layout: layout), dead: dead))
        }
        root.machine.state.keys.adopt(list)
        return root
    }

    /// Returns the bytes of the root between its label and its checksum.
    private func checkedRoot() throws -> SnapshotSource {
        let file = try File(opening: rootPath)
        let bytes: [UInt8]
        do { bytes = try file.contents() } catch {
            if error.code == .rejected { throw error }
            throw corrupt("\(error)")
        }
        guard try FileLabel.root.begins(bytes, of: rootPath),
            bytes.suffix(4).elementsEqual(Self.checksum(of: bytes.dropLast(4)))
        else { throw corrupt("the file has a wrong checksum") }
        var rest = bytes.dropFirst(FileLabel.bytes).dropLast(4)
        return SnapshotSource(count: UInt64(rest.count)) { count in
            defer { rest = rest.dropFirst(count) }
            return Array(rest.prefix(count))
        }
    }

    private static func checksum(of bytes: ArraySlice<UInt8>) -> [UInt8] {
        withUnsafeBytes(of: bytes.withUnsafeBytes { CRC32C.checksum($0) }.littleEndian) { Array($0) }
    }

    private func corrupt(_ fault: String) -> StorageError { StorageError(.corrupt, "\(rootPath): \(fault)") }

    // MARK: Writing

    func createSegment() throws -> (number: Int, file: OpenFile) {
        defer { nextNumber += 1 }
        let path = path(ofSegment: nextNumber)
        let file = OpenFile(try File(creating: path), path: path, in: self)
        created.append(file)
        return (nextNumber, file)
    }

    /// Writes in pieces, and waits for the device after each whole one. So a sync of the log waits behind little.
    func write(_ bytes: [UInt8], to file: File, at offset: Int) throws {
        for start in stride(from: 0, to: bytes.count, by: SegmentFile.pieceBytes) {
            let piece = bytes[start...].prefix(SegmentFile.pieceBytes)
            try piece.withUnsafeBytes { try file.write($0, at: offset + start) }
            guard piece.count == SegmentFile.pieceBytes else { return }
            // The range also has the rest of the last call.
            try file.writeBack(0..<offset + piece.endIndex)
            endStep()
        }
    }

    /// Lets `body` write segments, and makes them and a new root durable. ``publish(_:)`` must follow.
    ///
    /// After an error the new files are removed, and the former root still counts.
    func prepare(_ body: () throws -> Root) throws -> Root {
        defer { created = [] }
        do {
            let root = try body()
            try File.remove(newRootPath)
            let file = try File(creating: newRootPath)
            try write(encode(root), to: file, at: 0)
            try file.sync()
            try directory.sync()
            return root
        } catch {
            for segment in created {
                try? File.remove(segment.path)
                // An open file keeps its disk space, which the next attempt needs at once.
                segment.file = nil
            }
            try? File.remove(newRootPath)
            throw error
        }
    }

    /// Gives the prepared root its name.
    /// - Throws: `StorageError` code `io`. It is then unknown which root a start finds, so nothing more may be written.
    func publish(_ root: Root) throws {
        do {
            try File.rename(newRootPath, to: rootPath)
            try settle(root)
        } catch {
            throw StorageError(.io, "\(error)")
        }
    }

    /// Makes the name of the root durable, and only then removes the files that it does not name.
    func settle(_ root: Root) throws {
        try directory.sync()
        let named = root.machine.state.keys.values.checkpointed.segments.map(\.file.layout.number)
        // Without a free descriptor for the listing, the next checkpoint or start removes them.
        guard let existing = try? segmentNumbers() else { return }
        for number in existing.subtracting(named).sorted() { try File.remove(path(ofSegment: number)) }
    }

    private func encode(_ root: Root) throws -> [UInt8] {
        var bytes = FileLabel.root.encoded()
        let sink = SnapshotSink(pieceSize: 4096) { bytes += $0 }
        try KeyValueSnapshot(machine: root.machine).writeHead(to: sink)
        try sink.write(UInt32(root.records.count))
        for (key, value) in root.records {
            try sink.write(key)
            try sink.write(UInt32(value.count))
            try sink.write(value)
        }
        let segments = root.machine.state.keys.values.checkpointed.segments
        try sink.write(UInt32(segments.count))
        for segment in segments {
            let layout = segment.file.layout
            try sink.write(Int64(layout.number))
            try sink.write(layout.salt)
            for count in [layout.rowCount, layout.rowsOffset, layout.size] { try sink.write(UInt32(count)) }
            try sink.write(segment.dead.bytes)
        }
        try sink.flush()
        return bytes + Self.checksum(of: bytes[...])
    }
}

/// The first corruption that any reader has found in the files of one state. An install begins a new report.
final class CorruptionReport: Sendable {
    private let text = Mutex<String?>(nil)

    var first: String? { text.withLock { $0 } }

    /// Records corruption, and returns the error for it.
    func record(_ corruption: String) -> StorageError {
        text.withLock { $0 = $0 ?? corruption }
        return StorageError(.corrupt, corruption)
    }
}
