import RaftCore
import RaftFiles

/// Writes rows in the order of their positions, and cuts them into segments. Files are synced, but their names are not.
struct SegmentWriter {
    private let segmentBytes: Int
    private let folder: StoreFolder?
    private var finished: [Segment] = []

    private var file: StoreFolder.OpenFile?
    private var layout = SegmentFile.Layout()
    /// The bytes that come next in the file, and the number of those before them.
    private var pending: [UInt8] = []
    private var written = 0
    /// The rows, which are written after the last long value.
    private var rows: [UInt8] = []
    private var addresses: [(position: Int, offset: UInt32, isAmongRows: Bool)] = []

    /// - Parameter folder: The place of the segments; nil for memory.
    init(segmentBytes: Int, folder: StoreFolder?) {
        self.segmentBytes = segmentBytes
        self.folder = folder
    }

    /// The size at which a segment ends. A checkpoint is a little larger than `segmentBytes`, and should be one
    /// segment.
    private var limit: Int { segmentBytes + segmentBytes / 2 }

    mutating func append(_ change: History.Change, at position: Int, value: UnsafeRawBufferPointer) throws {
        if addresses.isEmpty { try beginSegment() }
        let isShort = value.count <= KeyVersion.inlineBytes
        let rowBytes = SegmentRow.headerBytes + change.row.bytes.count
        let offset = UInt32(isShort ? rows.count + rowBytes : written + pending.count)
        let checksum = SegmentRow.checksum(of: value, at: position)
        let count = rowBytes + (isShort ? value.count + 4 : 0)
        // Doubling all the way would copy the rows again, and touch twice the memory.
        if rows.count + count > rows.capacity, rows.count > segmentBytes / 32 { rows.reserveCapacity(limit + count) }
        withUnsafeTemporaryAllocation(byteCount: count, alignment: 1) { buffer in
            guard let start = buffer.baseAddress else { return }
            start.store(Int64(position), at: 4)
            start.store(UInt32(addresses.count), at: 12)
            start.store(isShort ? 0 : offset, at: 16)
            start.store(change.row.bytes, at: SegmentRow.headerBytes)
            let checked = UnsafeRawBufferPointer(start: start + 4, count: rowBytes - 4)
            start.store(CRC32C.checksum(checked) ^ layout.salt, at: 0)
            if isShort {
                start.store(value, at: rowBytes)
                start.store(checksum, at: count - 4)
            }
            rows.append(contentsOf: UnsafeRawBufferPointer(start: start, count: count))
        }
        addresses.append((position, offset, isShort))
        if addresses.count.isMultiple(of: 1024) { folder?.endStep() }
        if !isShort {
            pending.append(contentsOf: value)
            withUnsafeBytes(of: checksum.littleEndian) { pending.append(contentsOf: $0) }
            if pending.count >= SegmentFile.pieceBytes { try flush() }
        }
        if written + pending.count + rows.count > limit { try endSegment() }
    }

    /// Returns all segments.
    mutating func finish() throws -> [Segment] {
        if !addresses.isEmpty { try endSegment() }
        return finished
    }

    private mutating func beginSegment() throws {
        pending = FileLabel.segment.encoded()
        written = 0
        guard let folder else { return }
        (layout.number, file) = try folder.createSegment()
        layout.salt = .random(in: 0 ... .max)
    }

    private mutating func flush() throws {
        guard let file = file?.file else { return }
        try folder?.write(pending, to: file, at: written)
        written += pending.count
        pending.removeAll(keepingCapacity: true)
    }

    private mutating func endSegment() throws {
        layout.rowCount = addresses.count
        layout.rowsOffset = written + pending.count
        layout.size = layout.rowsOffset + rows.count
        let content: SegmentFile.Content
        if let file, let descriptor = file.file {
            try flush()
            try folder?.write(rows, to: descriptor, at: written)
            try descriptor.sync()
            content = .file(file)
        } else {
            // An array that has grown has spare capacity.
            var bytes: [UInt8] = []
            bytes.reserveCapacity(layout.size)
            bytes += pending
            bytes += rows
            content = .array(bytes)
        }
        let rowsOffset = UInt32(layout.rowsOffset)
        finished.append(
            Segment(
                SegmentFile(content, layout: layout), dead: Bits(count: addresses.count),
                positions: addresses.map { $0.position },
                offsets: addresses.map { $0.offset + ($0.isAmongRows ? rowsOffset : 0) }))
        rows.removeAll(keepingCapacity: true)
        addresses.removeAll(keepingCapacity: true)
    }
}
