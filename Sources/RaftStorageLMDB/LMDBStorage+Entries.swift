import RaftCore
import RaftMembership

extension LMDBStorage {
    func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        guard !range.isEmpty else { throw StorageError(.misuse, "the range of entries is empty") }
        let (environment, log) = try usable()
        let first = range.lowerBound
        var count = 0
        let bytes = try directory.translating {
            try environment.read { transaction -> [UInt8] in
                let record = try EnvironmentReader(transaction, path: environment.path).record()
                guard first > record.base.index, first <= record.last.index, let table = log.table else {
                    throw Self.missing(first, in: record)
                }
                let end = min(range.upperBound, record.last.index.next)
                let cursor = try Cursor(transaction, table)
                // Finds the values first, then copies them once into a buffer of the right size.
                var pieces: [UnsafeRawBufferPointer] = []
                var size = 0
                var item = try cursor.seek(first)
                while let entry = item, let index = entry.index, index < end {
                    guard pieces.isEmpty || size + entry.value.count <= maxBytes else { break }
                    pieces.append(entry.value)
                    size += entry.value.count
                    item = try cursor.next()
                }
                guard !pieces.isEmpty else {
                    throw StorageError(.corrupt, "\(environment.path): log entry \(first) is missing")
                }
                count = pieces.count
                return [UInt8](unsafeUninitializedCapacity: size) { buffer, initialized in
                    let target = UnsafeMutableRawBufferPointer(buffer)
                    for piece in pieces {
                        UnsafeMutableRawBufferPointer(rebasing: target[initialized...]).copyMemory(from: piece)
                        initialized += piece.count
                    }
                }
            }
        }
        do {
            return try EntryBatch(verifying: bytes, firstIndex: first, count: count)
        } catch {
            let last = first + (count - 1)
            throw StorageError(error.code, "\(environment.path), log entries \(first) to \(last): \(error)")
        }
    }

    static func missing(_ index: LogIndex, in record: BoundsRecord) -> StorageError {
        StorageError(.missing, "there is no log entry \(index): the log is from \(record.base) to \(record.last)")
    }
}
