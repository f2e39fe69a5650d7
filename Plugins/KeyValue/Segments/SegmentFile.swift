import RaftCore
import RaftFiles
import Synchronization

/// The bytes of a segment, in a file or an array: a label, the long values, and the rows with the short values.
///
/// The guide *Disk format* describes them. Every function that reads them throws `StorageError` code `corrupt` if it
/// cannot give what was written, and reports that to the folder.
final class SegmentFile: Sendable {
    /// The numbers that the root has for a file.
    struct Layout {
        /// The number in the file's name.
        var number = 0
        /// A random part of the checksums of rows. So neither another file nor the inside of a value passes for a row.
        var salt: UInt32 = 0
        var rowCount = 0
        var rowsOffset = 0
        var size = 0
    }

    enum Content {
        case array([UInt8])
        case file(StoreFolder.OpenFile)
    }

    /// The size of one write, and of one read of many values.
    static var pieceBytes: Int { 512 << 10 }

    let layout: Layout
    private let content: Content
    private let hasCorruption = Atomic(false)

    init(_ content: Content, layout: Layout) {
        self.content = content
        self.layout = layout
    }

    var isCorrupt: Bool { hasCorruption.load(ordering: .relaxed) }

    /// Records corruption, and returns the error for it.
    func corrupt(_ fault: String) -> StorageError {
        hasCorruption.store(true, ordering: .relaxed)
        guard case .file(let file) = content else { return StorageError(.corrupt, "in the key-value store, \(fault)") }
        return file.report.record("\(file.path): \(fault)")
    }

    /// Reads one value.
    func value(of position: Int, at offset: Int, length: Int) throws -> [UInt8] {
        try [UInt8](unsafeUninitializedCapacity: length + 4) { array, count in
            let bytes = UnsafeMutableRawBufferPointer(start: array.baseAddress, count: length + 4)
            try fill(bytes, from: offset)
            count = try checked(UnsafeRawBufferPointer(bytes), of: position).count
        }
    }

    /// Reads all rows. They are valid until `body` returns.
    /// - Parameter skipsCorruption: Whether corrupt rows are skipped instead of causing an error.
    func read(skipsCorruption: Bool = false, _ body: (inout Reader) throws -> Void) throws {
        let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: layout.size - layout.rowsOffset, alignment: 1)
        defer { bytes.deallocate() }
        var reader = Reader(file: self, skipsCorruption: skipsCorruption, rowBytes: UnsafeRawBufferPointer(bytes))
        defer { reader.window.deallocate() }
        var label = [UInt8](repeating: 0, count: FileLabel.bytes)
        try label.withUnsafeMutableBytes { try reader.fill($0, from: 0) }
        if case .file(let file) = content, try !FileLabel.segment.begins(label, of: file.path), !skipsCorruption {
            throw corrupt("the file does not begin like a segment")
        }
        try reader.fill(bytes, from: layout.rowsOffset)
        try reader.findRows()
        try body(&reader)
    }

    private func fill(_ bytes: UnsafeMutableRawBufferPointer, from offset: Int) throws {
        let count: Int
        switch content {
        case .array(let array):
            let part = array.dropFirst(offset).prefix(bytes.count)
            part.withUnsafeBytes { bytes.copyMemory(from: $0) }
            count = part.count
        case .file(let open):
            guard let file = open.file else { throw corrupt("the file is missing") }
            do { count = try file.read(into: bytes, at: offset) } catch { throw corrupt(error.message) }
        }
        guard count == bytes.count else { throw corrupt("the segment ends before byte \(offset + bytes.count)") }
    }

    /// Returns a value without the checksum that follows it.
    private func checked(_ bytes: UnsafeRawBufferPointer, of position: Int) throws -> UnsafeRawBufferPointer {
        let value = UnsafeRawBufferPointer(start: bytes.baseAddress, count: bytes.count - 4)
        guard bytes.baseAddress?.number(at: value.count) == SegmentRow.checksum(of: value, at: position) else {
            throw corrupt("the value at position \(position) has a wrong checksum")
        }
        return value
    }

    /// One pass over a segment.
    struct Reader {
        fileprivate let file: SegmentFile
        fileprivate let skipsCorruption: Bool
        fileprivate let rowBytes: UnsafeRawBufferPointer
        fileprivate(set) var rows: [SegmentRow] = []
        /// A buffer for long values, and the part of the file that it has.
        fileprivate var window = UnsafeMutableRawBufferPointer(start: nil, count: 0)
        fileprivate var loaded = 0..<0

        /// Returns the value of a row. It is valid until the next call.
        mutating func value(of row: SegmentRow) throws -> UnsafeRawBufferPointer {
            let offset = row.valueOffset
            let count = row.change.length + 4
            let rowsOffset = file.layout.rowsOffset
            guard offset < rowsOffset else {
                return try file.checked(rowBytes.part(at: offset - rowsOffset, count: count), of: row.position)
            }
            if offset < loaded.lowerBound || offset + count > loaded.upperBound {
                let size = max(count, min(SegmentFile.pieceBytes, rowsOffset - offset))
                if size > window.count {
                    exchange(&window, with: .allocate(byteCount: size, alignment: 1)).deallocate()
                }
                loaded = 0..<0
                try fill(UnsafeMutableRawBufferPointer(rebasing: window[..<size]), from: offset)
                loaded = offset..<offset + size
            }
            let bytes = UnsafeRawBufferPointer(window).part(at: offset - loaded.lowerBound, count: count)
            return try file.checked(bytes, of: row.position)
        }

        fileprivate func fill(_ bytes: UnsafeMutableRawBufferPointer, from offset: Int) throws {
            do { try file.fill(bytes, from: offset) } catch  where skipsCorruption {
                // Sectors that cannot be read stay zeros, and then fail their checksums.
                bytes.initializeMemory(as: UInt8.self, repeating: 0)
                for start in stride(from: -(offset % 4096), to: bytes.count, by: 4096) {
                    let sector = (start..<start + 4096).clamped(to: bytes.indices)
                    try? file.fill(
                        UnsafeMutableRawBufferPointer(rebasing: bytes[sector]), from: offset + sector.lowerBound)
                }
            }
        }

        fileprivate mutating func findRows() throws {
            let layout = file.layout
            rows.reserveCapacity(layout.rowCount)
            var offset = 0
            while offset < rowBytes.count {
                if let row = SegmentRow(in: rowBytes, at: &offset, layout: layout),
                    skipsCorruption || row.index == rows.count
                {
                    rows.append(row)
                } else {
                    guard skipsCorruption else { break }
                    offset += 1
                }
            }
            guard skipsCorruption || rows.count == layout.rowCount else {
                throw file.corrupt("the row at byte \(layout.rowsOffset + offset) has a wrong checksum")
            }
        }
    }
}

/// A view of one row of a segment.
///
/// Its bytes are a checksum (4), the position (8), the index (4), the offset of a long value (4), and the change. A
/// short value follows. Each row can be found and checked alone, so corruption costs only the rows that it hits.
struct SegmentRow {
    static var headerBytes: Int { 20 }

    let position: Int
    /// The number of earlier rows in the segment.
    let index: Int
    /// The offset of the value in the file.
    let valueOffset: Int
    let change: History.Change

    /// Returns the bytes that a row and its value take in a segment.
    static func size(keyBytes: Int, valueBytes: Int) -> Int {
        headerBytes + Row.headerBytes + History.Change.payloadBytes + 4 + keyBytes + valueBytes
    }

    static func checksum(of value: UnsafeRawBufferPointer, at position: Int) -> UInt32 {
        CRC32C.checksum(value) ^ UInt32(truncatingIfNeeded: position)
    }

    /// Reads the row at an offset among the rows, and moves the offset past it. Nil if it is not valid.
    fileprivate init?(in rows: UnsafeRawBufferPointer, at offset: inout Int, layout: SegmentFile.Layout) {
        let rest = rows.count - offset - Self.headerBytes
        guard rest > 0, let change = History.Change.parse(rows.part(at: offset + Self.headerBytes, count: rest)) else {
            return nil
        }
        let start = change.row.start - Self.headerBytes
        var end = offset + Self.headerBytes + change.row.bytes.count
        let checksum = CRC32C.checksum(rows.part(at: offset + 4, count: end - offset - 4)) ^ layout.salt
        self.change = change
        position = start.number(at: 4)
        index = Int(start.number(at: 12, as: UInt32.self))
        if change.length <= KeyVersion.inlineBytes {
            valueOffset = layout.rowsOffset + end
            end += change.length + 4
        } else {
            valueOffset = Int(start.number(at: 16, as: UInt32.self))
            guard valueOffset + change.length + 4 <= layout.rowsOffset else { return nil }
        }
        guard checksum == start.number(at: 0), end <= rows.count, position > 0, index < layout.rowCount else {
            return nil
        }
        offset = end
    }
}

/// The first bytes of a root or a segment: its kind, the version of the format, and a checksum of both.
enum FileLabel: String {
    case root = "KVRT"
    case segment = "KVSG"

    static var bytes: Int { 12 }
    static var version: UInt32 { 1 }

    func encoded(version: UInt32 = Self.version) -> [UInt8] {
        var writer = ByteWriter(appendingTo: Array(rawValue.utf8))
        writer.write(version)
        writer.write(CRC32C.checksum(writer.bytes))
        return writer.bytes
    }

    /// Returns whether the bytes of a file begin with this label.
    /// - Throws: `StorageError` code `tooNew` if they have the intact label of a later version.
    func begins(_ bytes: [UInt8], of path: String) throws -> Bool {
        guard bytes.count >= Self.bytes else { return false }
        let version = UInt32(
            littleEndian: bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: 4, as: UInt32.self) })
        guard version > Self.version, bytes.starts(with: encoded(version: version)) else {
            return bytes.starts(with: encoded())
        }
        throw StorageError.laterFormat(of: path, version: Int(version), known: Int(Self.version))
    }
}

extension UnsafeRawBufferPointer {
    fileprivate func part(at offset: Int, count: Int) -> Self {
        precondition(offset >= 0 && offset + count <= self.count)
        return Self(start: baseAddress?.advanced(by: offset), count: count)
    }
}
