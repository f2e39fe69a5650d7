internal import RaftPlatform
internal import Synchronization

/// A ring buffer with the latest events of a node, of all levels.
///
/// It shows what happened before a failure, even if the sink's level was too high for these events.
/// `raftctl trace --dump` reads it from a running daemon, and `raftctl trace --merge` from files.
///
/// With a file, the events also survive process termination, even by SIGKILL. Use an in-memory file system, such as
/// `/run`, because a slow disk would delay each thread that records an event.
///
/// An event needs 256 bytes. Longer texts are truncated. All methods can be called from any thread.
public final class FlightRecorder: Sendable {
    private struct Ring {
        let memory: UnsafeMutableRawBufferPointer
        /// The address of the first slot.
        let first: UnsafeMutableRawPointer
        /// The number of events that were ever recorded.
        var count: UInt64 = 0
        /// The slot for the next event.
        var nextSlot = 0
    }

    /// The number of events that are kept.
    public let capacity: Int
    // Only this object writes to the memory, and only while it holds the lock.
    private let ring: Mutex<Ring>
    private let header: FlightRecording.Header
    private let keys = KeyBlocks()
    /// The file, which stays open and locked, so that no other process renames it.
    private let file: (path: String, descriptor: Int32)?

    /// Creates a flight recorder.
    ///
    /// - Parameters:
    ///   - events: The number of events that are kept, at least 64.
    ///   - cluster: The name of the cluster, which is stored in the recording.
    ///   - node: The id of the node, which is stored in the recording.
    ///   - path: The path of a new file, or nil to keep the events only in memory. An existing file is renamed to
    ///     `PATH.previous`.
    ///   - clock: Returns the start time in nanoseconds since 1970. By default, the time of day.
    /// - Throws: A one-line error if the file cannot be created, for example because another process records to it.
    public init(
        events: Int, cluster: String, node: UInt64, path: String? = nil, clock: (@Sendable () -> UInt64)? = nil
    ) throws {
        capacity = min(max(events, 64), 1 << 24)
        header = FlightRecording.Header(
            slots: UInt32(capacity), node: node, cluster: cluster, process: UInt32(truncatingIfNeeded: getpid()),
            started: clock?() ?? WallClock.nanoseconds())
        let size = FlightRecording.Header.size + capacity * FlightSlot.size
        let address: UnsafeMutableRawPointer
        if let path {
            let mapped = try Self.createFile(path, size: size)
            address = mapped.address
            file = (path, mapped.descriptor)
        } else {
            address = try Self.allocate(size)
            file = nil
        }
        ring = Mutex(
            Ring(
                memory: UnsafeMutableRawBufferPointer(start: address, count: size),
                first: address + FlightRecording.Header.size))
        let bytes = header.bytes
        ring.withLock { $0.memory.copyBytes(from: bytes) }
    }

    deinit {
        ring.withLock { ring in
            if let address = ring.memory.baseAddress { MappedFiles.unmap(address, size: ring.memory.count) }
        }
        if let file { close(file.descriptor) }
    }

    /// Replaces the file with `PATH.previous`, if that exists.
    ///
    /// Call this if the node could not start. The recording of the process before is then more useful than this one.
    package func restorePreviousFile() {
        guard let file, access(file.path + ".previous", F_OK) == 0 else { return }
        _ = rename(file.path + ".previous", file.path)
    }

    /// Records an event. The message is cut if it does not fit behind the fields.
    func record(
        _ kind: EventKind, module: String, message: String?, context: [TraceField], fields: Span<TraceField>,
        at time: UInt64
    ) {
        ring.withLock { ring in
            var slot = FlightSlot(ring.first + ring.nextSlot * FlightSlot.size)
            ring.count += 1
            ring.nextSlot = ring.nextSlot + 1 == capacity ? 0 : ring.nextSlot + 1
            slot.begin(level: kind.level, time: time)
            slot.append(kind.name, maximumLength: FlightSlot.maximumNameLength)
            slot.append(module, maximumLength: FlightSlot.maximumNameLength)
            slot.append(fields, context: context, keys: keys)
            if let message { slot.append(message) }
            slot.finish(number: ring.count)
        }
    }

    /// Returns a part of the recording, starting with the event number `first`.
    ///
    /// The first event that was ever recorded has the number 1.
    ///
    /// - Returns: The header of the recording, as many slots as fit into `maximumBytes`, and the number of the next
    ///   event, or nil if there are no more events. A `FlightRecording` can be created from the header and the slots.
    package func read(from first: UInt64, maximumBytes: Int) -> (header: [UInt8], slots: [UInt8], next: UInt64?) {
        ring.withLock { ring in
            let oldest = ring.count < UInt64(capacity) ? 1 : ring.count - UInt64(capacity) + 1
            let start = max(first, oldest)
            guard start <= ring.count else { return (header.bytes, [], nil) }
            let wanted = min(Int(ring.count - start) + 1, max(1, maximumBytes / FlightSlot.size))
            var slots: [UInt8] = []
            slots.reserveCapacity(wanted * FlightSlot.size)
            for number in start..<start + UInt64(wanted) {
                let offset = FlightRecording.Header.size + Int((number - 1) % UInt64(capacity)) * FlightSlot.size
                slots.append(contentsOf: ring.memory[offset..<offset + FlightSlot.size])
            }
            let next = start + UInt64(wanted)
            return (header.bytes, slots, next <= ring.count ? next : nil)
        }
    }

    // MARK: Memory

    private static func allocate(_ size: Int) throws(FlightRecorderError) -> UnsafeMutableRawPointer {
        let address = mmap(nil, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
        guard let address, address != MAP_FAILED else { throw FlightRecorderError("allocate \(size) bytes", errno) }
        return address
    }

    /// Creates a file of this size and maps it into memory. An existing file is renamed to `PATH.previous`.
    private static func createFile(
        _ path: String, size: Int
    ) throws(FlightRecorderError) -> (address: UnsafeMutableRawPointer, descriptor: Int32) {
        // A device, a pipe or a symbolic link must not be renamed.
        var status = stat()
        if lstat(path, &status) == 0, status.st_mode & S_IFMT != S_IFREG {
            throw FlightRecorderError("record to \(path), because it is not a regular file")
        }
        let existing = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC)
        if existing >= 0 {
            defer { close(existing) }
            // On a file system without locks, other processes are not noticed.
            guard flock(existing, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
                throw FlightRecorderError("record to \(path), because another process uses it", errno)
            }
        }
        if rename(path, path + ".previous") != 0, errno != ENOENT {
            throw FlightRecorderError("rename \(path)", errno)
        }
        let descriptor = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw FlightRecorderError("create \(path)", errno) }
        _ = flock(descriptor, LOCK_EX | LOCK_NB)
        // Allocate all space now. If the disk were full later, the events would no longer reach the file.
        let failure = Platform.allocate(descriptor, from: 0, count: size)
        guard failure == 0 else {
            unlink(path)
            close(descriptor)
            throw FlightRecorderError("allocate \(size) bytes in \(path)", failure)
        }
        guard let address = MappedFiles.map(descriptor, size: size) else {
            let error = errno
            close(descriptor)
            throw FlightRecorderError("map \(path)", error)
        }
        return (address, descriptor)
    }
}
