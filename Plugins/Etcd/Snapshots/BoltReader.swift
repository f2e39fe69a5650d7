#if Etcd
import Crypto
import RaftCore
import RaftFiles

/// Reads a file in the format ``Bolt``, and trusts nothing in it.
///
/// A byte may belong to only one page and one row. So the work is bounded by the file's size, and cycles are found.
/// For the same reason, each bucket can be read only once.
final class BoltReader {
    /// Receives a row. The bytes are valid only during the call.
    typealias Visitor = (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws -> Void

    /// The reason why a file is not valid.
    struct Corruption: Error {
        let reason: String

        init(_ reason: String) { self.reason = reason }
    }

    /// Whether the file ends with its SHA-256, as a snapshot does. The database in a data directory does not.
    let hasDigest: Bool

    let file: File
    /// The offset in the file of the value that a visitor is getting.
    private(set) var valueOffset = 0
    private let pageBytes: Int
    private var isVisited: [Bool]
    private var buckets: [[UInt8]: (value: [UInt8], offset: Int)] = [:]
    /// The key of the row that was last read from the present tree.
    private var laterKey: [UInt8]?

    private static var maximumDepth: Int { 40 }

    /// Verifies the file's size and digest, and finds its buckets. Returns nil for a file of another format.
    init?(_ file: File) throws {
        let size = try file.size()
        guard let meta = try Self.readMeta(of: file, size: size) else { return nil }
        self.file = file
        pageBytes = Int(meta.pageBytes)
        hasDigest = size % 512 == Bolt.digestBytes
        guard meta.pages <= size / pageBytes else {
            throw Corruption("it is truncated, and has \(size / pageBytes) of its \(meta.pages) pages")
        }
        guard hasDigest || size % 512 == 0 else { throw Corruption("it does not end with a whole page or SHA-256") }
        isVisited = [Bool](repeating: false, count: Int(meta.pages))
        if hasDigest { try verifyDigest(at: size - Bolt.digestBytes) }
        try visit(page: meta.root, depth: 0) { buckets[[UInt8]($0)] = ([UInt8]($1), valueOffset) }
    }

    /// Returns whether a file has this format, even if it is corrupt. Reads only the meta pages.
    static func recognizes(_ file: File) throws -> Bool {
        do { return try readMeta(of: file, size: file.size()) != nil } catch is Corruption { return true }
    }

    private static func readMeta(of file: File, size: Int) throws -> Bolt.Meta? {
        func read(at start: Int) throws -> [UInt8] {
            let offset = start + Bolt.headerBytes
            return try file.read(max(0, min(Bolt.Meta.bytes, size - offset)), at: offset)
        }
        // The size of a page is not known yet, so page 1 can begin at any of these.
        let sizes = (9...16).map { 1 << $0 }
        var found: [Bolt.Meta] = []
        for start in [0] + sizes {
            guard let meta = try read(at: start).withUnsafeBytes({ try? Bolt.Meta.decode($0) }) else { continue }
            let allowed = found.first.map { [Int($0.pageBytes)] } ?? sizes
            if allowed.contains(Int(meta.pageBytes)), start == 0 || start == meta.pageBytes { found.append(meta) }
        }
        if found.isEmpty, try read(at: 0).starts(with: Bolt.Meta.signature) {
            throw Corruption("neither page 0 nor page 1 is valid")
        }
        return found.max { $0.transaction < $1.transaction }
    }

    private func verifyDigest(at end: Int) throws {
        var digest = SHA256()
        let step = 1 << 20
        for start in stride(from: 0, to: end, by: step) {
            try file.read(min(step, end - start), at: start).withUnsafeBytes { digest.update(bufferPointer: $0) }
        }
        guard try file.read(Bolt.digestBytes, at: end).elementsEqual(digest.finalize()) else {
            throw Corruption("its SHA-256 does not match")
        }
    }

    func has(bucket name: String) -> Bool { buckets[[UInt8](name.utf8)] != nil }

    /// Visits the rows of a bucket, from the last to the first.
    func readBackwards(bucket name: String, _ body: Visitor) throws {
        guard let (value, offset) = buckets[[UInt8](name.utf8)] else { throw Corruption("bucket \(name) is missing") }
        laterKey = nil
        do {
            try value.withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                let root = try reader.read(UInt64.self)
                _ = try reader.read(UInt64.self)  // sequence
                guard root == 0 else { return try visit(page: root, depth: 0, body) }
                let start = offset + bytes.count - reader.remaining
                try visit(
                    elementsOf: try reader.readRaw(reader.remaining), at: start, named: "its page", depth: 0, body)
            }
        } catch let corruption as Corruption {
            throw Corruption("in bucket \(name), \(corruption.reason)")
        } catch is WireError {
            throw Corruption("bucket \(name) is truncated")
        }
    }

    private func visit(page number: UInt64, depth: Int, _ body: Visitor) throws {
        guard depth < Self.maximumDepth else { throw Corruption("the tree has more than \(depth) levels") }
        guard number < isVisited.count else { throw Corruption("page \(number) is outside the file") }
        let first = Int(number)
        var page = try file.read(pageBytes, at: first * pageBytes)
        let header = try page.withUnsafeBytes { try Header($0) }
        guard header.number == number, header.overflow < isVisited.count - first else {
            throw Corruption("page \(number) has an invalid header")
        }
        for used in first...first + header.overflow {
            guard !exchange(&isVisited[used], with: true) else { throw Corruption("page \(used) is used twice") }
        }
        if header.overflow > 0 { page = try file.read((1 + header.overflow) * pageBytes, at: first * pageBytes) }
        try page.withUnsafeBytes {
            try visit(elementsOf: $0, at: first * pageBytes, named: "page \(number)", depth: depth, body)
        }
    }

    private func visit(
        elementsOf page: UnsafeRawBufferPointer, at offset: Int, named name: String, depth: Int, _ body: Visitor
    ) throws {
        let header = try Header(page)
        let elementsEnd = Bolt.headerBytes + header.count * Bolt.elementBytes
        guard header.kind == .leaf || header.kind == .branch && header.count > 0, elementsEnd <= page.count else {
            throw Corruption("\(name) has an invalid header")
        }
        var end = page.count
        for start in stride(from: elementsEnd - Bolt.elementBytes, through: Bolt.headerBytes, by: -Bolt.elementBytes) {
            var element = ByteReader(UnsafeRawBufferPointer(rebasing: page[start...]))
            if header.kind == .leaf { _ = try element.read(UInt32.self) }
            let keyStart = start + Int(try element.read(UInt32.self))
            let keyEnd = keyStart + Int(try element.read(UInt32.self))
            let valueEnd = header.kind == .leaf ? keyEnd + Int(try element.read(UInt32.self)) : keyEnd
            // The first key follows the elements. That shows a wrong count, which would lose rows in silence.
            guard start == Bolt.headerBytes ? keyStart == elementsEnd : keyStart > elementsEnd, valueEnd <= end else {
                throw Corruption("\(name) has an invalid element")
            }
            end = keyStart
            guard header.kind == .leaf else {
                try visit(page: try element.read(), depth: depth + 1, body)
                continue
            }
            let key = UnsafeRawBufferPointer(rebasing: page[keyStart..<keyEnd])
            if let laterKey, !key.lexicographicallyPrecedes(laterKey) {
                throw Corruption("\(name) has keys out of order")
            }
            laterKey = [UInt8](key)
            valueOffset = offset + keyEnd
            try body(key, UnsafeRawBufferPointer(rebasing: page[keyEnd..<valueEnd]))
        }
    }

    private struct Header {
        let number: UInt64
        let kind: Bolt.Kind?
        let count: Int
        let overflow: Int

        init(_ page: UnsafeRawBufferPointer) throws {
            var reader = ByteReader(page)
            number = try reader.read()
            kind = Bolt.Kind(rawValue: try reader.read(UInt16.self))
            count = Int(try reader.read(UInt16.self))
            overflow = Int(try reader.read(UInt32.self))
        }
    }
}

extension File {
    func read(_ count: Int, at offset: Int) throws -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        guard try count == 0 || bytes.withUnsafeMutableBytes({ try read(into: $0, at: offset) }) == count else {
            throw BoltReader.Corruption("it became shorter while it was read")
        }
        return bytes
    }
}
#endif
