#if SQLite
import RaftCore
import RaftFiles

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The commits that SQLite will recover from its write-ahead log, read without it.
///
/// SQLite does not tell how much it has recovered, and its next checkpoint would destroy the evidence.
/// <https://sqlite.org/fileformat2.html#walformat> describes the file.
struct RecoveredWAL {
    static let headerSize = 32
    static let frameHeaderSize = 24
    static let frameSize = frameHeaderSize + PageChecksums.pageSize
    /// The magic number. Its lowest bit is set if checksums read the content as big-endian words.
    private static let magic = 0x377f_0682

    /// The number that changes each time that the log starts again.
    let salt: Int
    /// The number of frames up to the last intact commit.
    private(set) var frames = 0
    private let file: File
    /// The offset of the last committed content of each page, by its number.
    private var offsets: [Int: Int] = [:]

    /// Reads a log; nil if it is missing, or has no valid header, so that SQLite ignores it.
    init?(at path: String, progress: () -> Void) throws {
        guard access(path, F_OK) == 0 else { return nil }
        file = try File(opening: path)
        let header = try Page(reading: file, at: 0, count: Self.headerSize)
        var checksum = Checksum(isBigEndian: header.bytes[3] & 1 == 1)
        checksum.add(0..<24, of: header)
        guard try header.number(at: 0) & ~1 == Self.magic, try header.number(at: 8) == PageChecksums.pageSize,
            try header.number(at: 24, bytes: 8) == checksum.value
        else { return nil }
        salt = try header.number(at: 16, bytes: 8)
        var uncommitted: [Int: Int] = [:]
        let starts = stride(from: Self.headerSize, through: try file.size() - Self.frameSize, by: Self.frameSize)
        for (count, start) in zip(1..., starts) {
            let frame = try Page(reading: file, at: start, count: Self.frameSize)
            checksum.add(0..<8, of: frame)
            checksum.add(Self.frameHeaderSize..<Self.frameSize, of: frame)
            guard try frame.number(at: 8, bytes: 8) == salt, try frame.number(at: 16, bytes: 8) == checksum.value
            else { break }
            uncommitted[try frame.number(at: 0)] = start + Self.frameHeaderSize
            progress()
            // Only the last frame of a commit has the size of the database.
            guard try frame.number(at: 4) != 0 else { continue }
            offsets.merge(uncommitted) { $1 }
            uncommitted = [:]
            frames = count
        }
    }

    /// Returns the frame at an offset behind the header, counted from 0, and the offset within it.
    static func place(of offset: Int) -> (frame: Int, start: Int) {
        ((offset - headerSize) / frameSize, (offset - headerSize) % frameSize)
    }

    /// Returns a page as of the last commit; nil if the log does not have it.
    func page(_ number: Int) throws -> Page? { try offsets[number].map { try Page(reading: file, at: $0) } }

    /// SQLite's checksum, which runs through the header and all frames.
    private struct Checksum {
        let isBigEndian: Bool
        var first: UInt32 = 0
        var second: UInt32 = 0

        var value: Int { Int(first) << 32 | Int(second) }

        mutating func add(_ range: Range<Int>, of page: Page) {
            page.bytes.withUnsafeBytes { bytes in
                guard let start = bytes.baseAddress else { return }
                var words = (start + range.lowerBound).assumingMemoryBound(to: UInt32.self)
                let end = words + range.count / 4
                while words < end {
                    first &+= (isBigEndian ? words[0].bigEndian : words[0].littleEndian) &+ second
                    second &+= (isBigEndian ? words[1].bigEndian : words[1].littleEndian) &+ first
                    words += 2
                }
            }
        }
    }
}
#endif
