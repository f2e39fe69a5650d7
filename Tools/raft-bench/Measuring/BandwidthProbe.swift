import RaftPlatform

/// A measurement of how fast a disk stores a large file.
struct BandwidthProbe: Sendable {
    /// The size of the file. It is rounded up to whole blocks.
    var bytes = 256 << 20

    private static let blockBytes = 4 << 20

    /// Returns the bytes per second at which a file is overwritten and synced.
    ///
    /// The faster of two ways counts: through the page cache, and with `O_DIRECT` if the file system has it.
    func run() throws(BenchError) -> Double {
        let directory = try WorkDirectory.make(isUsed: true)
        defer { directory.remove() }
        let path = "\(directory.path)/probe"
        // The first pass allocates the file.
        _ = try write(to: path, flags: O_CREAT)
        return max(try write(to: path, flags: 0), (try? write(to: path, flags: __O_DIRECT)) ?? 0)
    }

    private func write(to path: String, flags: Int32) throws(BenchError) -> Double {
        func failure(_ action: String) -> BenchError {
            BenchError("cannot \(action) \(path): \(String(cString: strerror(errno)))")
        }
        let file = open(path, O_WRONLY | O_CLOEXEC | flags, 0o600)
        guard file >= 0 else { throw failure("open") }
        defer { close(file) }
        let block = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.blockBytes, alignment: 4096)
        defer { block.deallocate() }
        // A disk may compress equal bytes.
        var random = OperationChoice(seed: 1, readRatio: 0)
        for offset in stride(from: 0, to: block.count, by: 8) {
            block.storeBytes(of: random.next(), toByteOffset: offset, as: UInt64.self)
        }
        let start = MonotonicClock.nanoseconds()
        var written = 0
        while written < bytes {
            guard RaftPlatform.write(file, block.baseAddress, block.count) == block.count else {
                throw failure("write to")
            }
            written += block.count
        }
        guard fdatasync(file) == 0 else { throw failure("sync") }
        return Double(written) / (Double(MonotonicClock.nanoseconds() - start) / 1e9)
    }
}
