internal import RaftPlatform
internal import Synchronization

/// Maps files into memory, so that a store into them never terminates the process (rule D4).
///
/// Linux raises SIGBUS for a store that the file system cannot take: on a full copy-on-write disk, after an I/O error,
/// or when the file was cut. No check beforehand can prevent that. So a signal handler puts ordinary memory, filled
/// with zeros, in place of the file. Every other SIGBUS goes to the handler that was there before.
package enum MappedFiles {
    private static let capacity = 1024

    /// The address and the size of each mapping; zeros for a free slot. A signal handler cannot take a lock.
    /// Any thread may use them: the pointers never change, and each slot is atomic.
    nonisolated(unsafe) private static let addresses = makeSlots()
    nonisolated(unsafe) private static let sizes = makeSlots()
    /// The earlier action for SIGBUS. It is written once, when the handler is installed.
    nonisolated(unsafe) private static let previous = UnsafeMutablePointer<sigaction>.allocate(capacity: 1)

    /// Whether the handler is installed. The first use installs it.
    private static let isHandled: Bool = {
        // The handler must not be the first to use these.
        _ = (addresses, sizes)
        var action = sigaction()
        action.sa_flags = SA_SIGINFO | SA_ONSTACK
        Platform.setHandler(of: &action) { signal, information, context in
            MappedFiles.handle(signal, information: information, context: context)
        }
        return sigaction(SIGBUS, &action, previous) == 0
    }()

    private static func makeSlots() -> UnsafeMutablePointer<Atomic<UInt>> {
        let bytes = capacity * MemoryLayout<UInt>.stride
        let memory = UnsafeMutableRawPointer.allocate(byteCount: bytes, alignment: MemoryLayout<UInt>.alignment)
        memory.initializeMemory(as: UInt8.self, repeating: 0, count: bytes)
        return memory.bindMemory(to: Atomic<UInt>.self, capacity: capacity)
    }

    /// Maps the first `size` bytes of a file. Returns nil and sets `errno` if that fails.
    package static func map(_ descriptor: Int32, size: Int) -> UnsafeMutableRawPointer? {
        guard isHandled else { return nil }
        let memory = mmap(nil, size, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0)
        guard let memory, memory != MAP_FAILED else { return nil }
        let address = UInt(bitPattern: memory)
        for slot in 0..<capacity {
            let result = addresses[slot].compareExchange(
                expected: 0, desired: address, ordering: .sequentiallyConsistent)
            guard result.exchanged else { continue }
            sizes[slot].store(UInt(size), ordering: .sequentiallyConsistent)
            return memory
        }
        munmap(memory, size)
        errno = ENOMEM
        return nil
    }

    /// Releases memory from `map`, or from `mmap`.
    package static func unmap(_ memory: UnsafeMutableRawPointer, size: Int) {
        for slot in 0..<capacity {
            guard addresses[slot].load(ordering: .sequentiallyConsistent) == UInt(bitPattern: memory) else { continue }
            sizes[slot].store(0, ordering: .sequentiallyConsistent)
            addresses[slot].store(0, ordering: .sequentiallyConsistent)
        }
        munmap(memory, size)
    }

    /// Puts ordinary memory in place of the mapping that contains `fault`. Returns false if there is none.
    private static func replaceMapping(around fault: UInt) -> Bool {
        // Not a loop over a range, which allocates memory in a debug build.
        var slot = 0
        while slot < capacity {
            let address = addresses[slot].load(ordering: .sequentiallyConsistent)
            let size = sizes[slot].load(ordering: .sequentiallyConsistent)
            if let memory = UnsafeMutableRawPointer(bitPattern: address), fault &- address < size {
                let flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED
                return mmap(memory, Int(size), PROT_READ | PROT_WRITE, flags, -1, 0) == memory
            }
            slot += 1
        }
        return false
    }

    private static func handle(
        _ signal: Int32, information: UnsafeMutablePointer<siginfo_t>?, context: UnsafeMutableRawPointer?
    ) {
        // A signal from another process has no positive code, and no address.
        if let information, information.pointee.si_code > 0,
            replaceMapping(around: Platform.faultAddress(of: information.pointee))
        {
            // The store is repeated now.
            return
        }
        if previous.pointee.sa_flags & SA_SIGINFO != 0, let next = Platform.handler(of: previous.pointee) {
            return next(signal, information, context)
        }
        sigaction(signal, previous, nil)
        raise(signal)
    }
}
