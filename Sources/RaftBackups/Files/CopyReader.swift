import RaftCore
import RaftPlatform

/// Reads the body of a `StateCopy`, which a thread writes only as fast as it is read.
///
/// The last 4 MiB stay in memory, because a client asks for several chunks at once. The copy is released when it is
/// written, or with this object.
final class CopyReader: SnapshotReader {
    private struct Window {
        var pieces: [[UInt8]] = []
        /// The offsets of the first byte of `pieces`, and behind the last one.
        var start: UInt64 = 0
        var end: UInt64 = 0
        /// The offset behind the last byte that a read has asked for.
        var wanted: UInt64 = 0
        /// The reason why no more pieces come.
        var failure: (any Error)?

        var earliest: UInt64 { wanted - min(wanted, CopyReader.keptBytes) }

        mutating func append(_ piece: [UInt8]) {
            pieces.append(piece)
            end += UInt64(piece.count)
            while let first = pieces.first, start + UInt64(first.count) <= earliest {
                start += UInt64(pieces.removeFirst().count)
            }
        }

        func bytes(in range: Range<UInt64>) -> [UInt8] {
            var bytes: [UInt8] = []
            var offset = start
            for piece in pieces {
                let part = range.clamped(to: offset..<offset + UInt64(piece.count))
                bytes += piece[Int(part.lowerBound - offset)..<Int(part.upperBound - offset)]
                offset += UInt64(piece.count)
            }
            return bytes
        }
    }

    /// The number of bytes before the furthest read that can still be read.
    private static let keptBytes: UInt64 = 4 << 20
    /// The number of bytes that are written before a read asks for them.
    private static let aheadBytes: UInt64 = 1 << 20

    private let size: UInt64
    private let window = Monitor(Window())

    init(_ copy: StateCopy) {
        size = copy.snapshot.size
        WorkerThread(name: "raft-backup").schedule { [window] in
            do {
                try copy.write { piece in
                    window.withLock { $0.append([UInt8](piece)) }
                    window.signal()
                    let isCancelled = window.wait { window -> WaitStep<Bool> in
                        if window.failure != nil { return .done(true) }
                        return window.end < window.wanted + Self.aheadBytes ? .done(false) : .wait
                    }
                    if isCancelled { throw CancellationError() }
                }
            } catch {
                window.withLock { $0.failure = error }
                window.signal()
            }
        }
    }

    deinit {
        window.withLock { $0.failure = CancellationError() }
        window.signal()
    }

    func read(at offset: UInt64, count: Int) throws -> [UInt8] {
        let range = min(offset, size)..<min(offset + UInt64(count), size)
        window.withLock { $0.wanted = max($0.wanted, range.upperBound) }
        window.signal()
        return try window.wait { window -> WaitStep<Result<[UInt8], any Error>> in
            if let failure = window.failure { return .done(.failure(failure)) }
            guard range.lowerBound >= window.earliest else {
                return .done(.failure(StorageError(.missing, "offset \(offset) was passed: start the backup again")))
            }
            return window.end >= range.upperBound ? .done(.success(window.bytes(in: range))) : .wait
        }.get()
    }
}
