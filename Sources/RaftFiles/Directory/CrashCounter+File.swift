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
    private static var program: UInt64 {
        guard let file = Platform.executable else { return 0 }
        let changed = Int64(file.changed.tv_sec) &* 1_000_000_000 &+ Int64(file.changed.tv_nsec)
        return UInt64(bitPattern: changed &+ file.size)
    }
}
