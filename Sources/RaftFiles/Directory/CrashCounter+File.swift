import RaftCore
import RaftPlatform
import RaftTracing

extension CrashCounter {
    /// Opens the counter in the file `CRASHES` of a data directory, and counts the last process.
    ///
    /// The file is mapped into memory and never synced: it outlives the process, not the computer.
    static func open(in directory: DataDirectory) throws(StorageError) -> CrashCounter {
        let file = try StorageFile(opening: directory.path + "/CRASHES", O_RDWR | O_CREAT)
        file.disableCopyOnWrite()
        // A whole block, allocated now, so that the numbers are also kept when the disk is full.
        let block: UInt64 = 4096
        if try file.size() < block {
            let failure = Platform.allocate(file.number, from: 0, count: Int(block))
            guard failure == 0 else { throw StorageError(system: failure, "allocate", file.path) }
        }
        guard let address = MappedFiles.map(file.number, size: size) else {
            throw StorageError(system: errno, "map", file.path)
        }
        let counter = CrashCounter(address) { MappedFiles.unmap(address, size: CrashCounter.size) }
        counter.start(program: program, memoryLimits: MemoryLimits.fingerprint)
        return counter
    }

    /// A number that differs between programs: from the size of the executable and the time of its last change.
    ///
    /// Reproducible builds have a fixed time, in whole seconds. For those the content counts.
    static let program: UInt64 = {
        guard let file = Platform.executable else { return 0 }
        let changed = Int64(file.changed.tv_sec) &* 1_000_000_000 &+ Int64(file.changed.tv_nsec)
        let content = file.changed.tv_nsec == 0 ? File.checksumOfExecutable ?? 0 : 0
        return UInt64(bitPattern: changed &+ file.size) ^ UInt64(content) << 32
    }()
}

extension File {
    /// The checksum of this process's executable, which is read on first use; nil if it cannot be read.
    package static let checksumOfExecutable: UInt32? = {
        guard let path = Platform.executablePath, let file = try? File(opening: path) else { return nil }
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 20, alignment: 1)
        defer { buffer.deallocate() }
        var checksum: UInt32 = 0
        var offset = 0
        while let count = try? file.read(into: buffer, at: offset) {
            guard count > 0 else { return checksum }
            checksum = CRC32C.checksum(UnsafeRawBufferPointer(rebasing: buffer[..<count]), after: checksum)
            offset += count
        }
        return nil
    }()
}
