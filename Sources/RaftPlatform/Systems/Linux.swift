#if os(Linux)
/// The calls of Linux. `OperatingSystem` describes them.
///
/// Some constants are numbers here, because Swift's Glibc module does not define `_GNU_SOURCE`.
package enum Platform: OperatingSystem {
    // MARK: Files

    static func synchronize(_ file: CInt) -> CInt { fsync(file) }
    static func synchronizeData(_ file: CInt) -> CInt { fdatasync(file) }
    package static func completeSync(_ file: CInt) -> CInt { 0 }

    package static func writeBack(_ file: CInt, from offset: Int, count: Int) -> CInt {
        guard let syncFileRange else { return 0 }
        // SYNC_FILE_RANGE_WAIT_BEFORE, SYNC_FILE_RANGE_WRITE and SYNC_FILE_RANGE_WAIT_AFTER.
        let flags: CUnsignedInt = 7
        // Some sandboxes lack the call. The next sync then does its work.
        return syncFileRange(file, Int64(offset), Int64(count), flags) == 0 || errno == ENOSYS ? 0 : -1
    }

    private typealias SyncFileRange = @convention(c) (CInt, Int64, Int64, CUnsignedInt) -> CInt
    private static let syncFileRange = dlsym(nil, "sync_file_range").map { unsafeBitCast($0, to: SyncFileRange.self) }

    package static func allocate(_ file: CInt, from offset: Int, count: Int) -> CInt {
        posix_fallocate(file, off_t(offset), off_t(count))
    }

    package static func dropCachedPages(of file: CInt, from offset: UInt64, count: Int) {
        posix_fadvise(file, off_t(offset), off_t(count), POSIX_FADV_DONTNEED)
    }

    package static func bypassingCache(of file: CInt, _ write: () -> Bool) -> Bool {
        let flags = fcntl(file, F_GETFL)
        guard flags >= 0, fcntl(file, F_SETFL, flags | __O_DIRECT) == 0 else { return false }
        defer { _ = fcntl(file, F_SETFL, flags) }
        return write()
    }

    package static func disableCopyOnWrite(of file: CInt) {
        // FS_IOC_GETFLAGS, FS_IOC_SETFLAGS and FS_NOCOW_FL.
        let getFlags: UInt = 0x8008_6601
        let setFlags: UInt = 0x4008_6602
        var flags = 0
        guard ioctl(file, getFlags, &flags) == 0 else { return }
        flags |= 0x80_0000
        _ = ioctl(file, setFlags, &flags)
    }

    package static func identity(ofFileAt path: String) -> UInt64 {
        // `struct statx` in words of 8 bytes. A file system without birth times leaves them zero.
        var words = [UInt64](repeating: 0, count: 32)
        // STATX_INO and STATX_BTIME.
        guard let extendedStatus, extendedStatus(AT_FDCWD, path, 0, 0x900, &words) == 0 else { return 0 }
        let (inode, seconds, nanoseconds) = (words[4], words[10], words[11])
        return (seconds &* 1_000_000_000 &+ nanoseconds) ^ inode.byteSwapped
    }

    private typealias ExtendedStatus =
        @convention(c) (CInt, UnsafePointer<CChar>, CInt, CUnsignedInt, UnsafeMutableRawPointer) -> CInt
    private static let extendedStatus = dlsym(nil, "statx").map { unsafeBitCast($0, to: ExtendedStatus.self) }

    package static func isSoleUser(of file: CInt) -> Bool {
        // F_SETSIG and F_SETLEASE. Only the sole user of a file gets a write lease. An `open` during the lease sends a
        // signal: SIGURG is ignored by default, and SIGIO would end the process.
        let setSignal: CInt = 10
        let setLease: CInt = 1024
        guard fcntl(file, setSignal, SIGURG) == 0, fcntl(file, setLease, F_WRLCK) == 0 else { return false }
        return fcntl(file, setLease, F_UNLCK) == 0
    }

    package static func allowsWrite(events: Int16) -> Bool { events == Int16(POLLOUT) }

    package static func path(of file: CInt) -> String? {
        var bytes = [UInt8](repeating: 0, count: Int(PATH_MAX))
        let length = readlink("\(descriptorDirectory)/\(file)", &bytes, Int(PATH_MAX))
        return length > 0 ? String(decoding: bytes[..<length], as: UTF8.self) : nil
    }

    package static func path(toReopen file: CInt) -> String? { "\(descriptorDirectory)/\(file)" }
    package static var setOpenFileLock: CInt { 37 }
    package static var descriptorDirectory: String { "/proc/self/fd" }
    package static var temporaryDirectories: [String] { ["/dev/shm", "/tmp"] }

    // MARK: Sockets

    package static var streamSocket: CInt { CInt(SOCK_STREAM.rawValue) }

    package static func makeSocket(family: CInt) -> CInt { makeSocket(family: family, type: streamSocket) }

    package static func makeDatagramSocket(family: CInt) -> CInt {
        makeSocket(family: family, type: CInt(SOCK_DGRAM.rawValue))
    }

    private static func makeSocket(family: CInt, type: CInt) -> CInt {
        socket(family, type | CInt(SOCK_NONBLOCK.rawValue) | CInt(SOCK_CLOEXEC.rawValue), 0)
    }

    package static var hasAbstractSockets: Bool { true }

    package static func deferAccept(on listener: CInt, seconds: CInt) {
        var seconds = seconds
        setsockopt(listener, CInt(IPPROTO_TCP), TCP_DEFER_ACCEPT, &seconds, socklen_t(MemoryLayout<CInt>.size))
    }

    package static func acknowledgementTimeout(seconds: CInt) -> (name: CInt, value: CInt) {
        (TCP_USER_TIMEOUT, seconds * 1000)
    }

    package static var keepAliveIdle: CInt { TCP_KEEPIDLE }

    /// C's `struct ucred`.
    package struct Credentials: Sendable, BitwiseCopyable {
        var process: Int32 = 0
        var user: UInt32 = 0
        var group: UInt32 = 0

        package init() {}
    }

    package static var credentialsOption: (level: CInt, name: CInt) { (SOL_SOCKET, SO_PEERCRED) }

    package static func ids(in credentials: Credentials) -> (process: Int32, user: UInt32, group: UInt32) {
        (credentials.process, credentials.user, credentials.group)
    }

    // MARK: Threads and time

    static var continuousClock: clockid_t { CLOCK_BOOTTIME }
    static var coarseClock: clockid_t { CLOCK_MONOTONIC_COARSE }
    static var threadID: UInt { pthread_self() }

    static var threadDirectory: String? {
        guard let path = realpath("/proc/thread-self", nil) else { return nil }
        defer { free(path) }
        return String(cString: path)
    }

    static func startThread(_ attributes: inout pthread_attr_t, argument: UnsafeMutableRawPointer) -> CInt {
        var thread = pthread_t()
        return pthread_create(&thread, &attributes, { Threads.run($0) }, argument)
    }

    static var startsThreadsWithDefaultStack: Bool { true }

    static func raiseDefaultStackSize(to bytes: Int) {
        guard limit(of: RLIMIT_STACK) < bytes, let setDefault = dlsym(nil, "pthread_setattr_default_np") else { return }
        var attributes = pthread_attr_t()
        pthread_attr_init(&attributes)
        defer { pthread_attr_destroy(&attributes) }
        pthread_attr_setstacksize(&attributes, bytes)
        _ = unsafeBitCast(setDefault, to: (@convention(c) (UnsafePointer<pthread_attr_t>) -> CInt).self)(&attributes)
    }

    static func setThreadName(_ name: String) {
        // The kernel keeps the first 15 bytes.
        let file = open("/proc/thread-self/comm", O_WRONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        var name = name
        _ = name.withUTF8 { write(file, $0.baseAddress, $0.count) }
        close(file)
    }

    static func useMonotonicClock(_ attributes: inout pthread_condattr_t) -> CInt {
        pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
    }

    static func wait(
        for condition: UnsafeMutablePointer<pthread_cond_t>, mutex: UnsafeMutablePointer<pthread_mutex_t>,
        nanoseconds: Int
    ) {
        var until = timespec()
        clock_gettime(CLOCK_MONOTONIC, &until)
        let sum = until.tv_nsec + nanoseconds
        until.tv_sec += sum / 1_000_000_000
        until.tv_nsec = sum % 1_000_000_000
        pthread_cond_timedwait(condition, mutex, &until)
    }

    package static func preferWriters(_ attributes: inout pthread_rwlockattr_t) {
        pthread_rwlockattr_setkind_np(&attributes, CInt(PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP))
    }

    // MARK: The process

    package static var supportsSystemd: Bool { true }
    package static var executablePath: String? { "/proc/self/exe" }

    package static var executable: (size: Int64, changed: timespec)? {
        var status = stat()
        return stat("/proc/self/exe", &status) == 0 ? (Int64(status.st_size), status.st_mtim) : nil
    }

    package static var dataLimit: UInt64 { limit(of: RLIMIT_DATA) }
    package static var addressSpaceLimit: UInt64 { limit(of: RLIMIT_AS) }
    package static var fileSizeLimit: UInt64 { limit(of: RLIMIT_FSIZE) }

    private static func limit(of resource: __rlimit_resource) -> UInt64 {
        var limit = rlimit()
        return getrlimit(__rlimit_resource_t(resource.rawValue), &limit) == 0 ? UInt64(limit.rlim_cur) : .max
    }

    package static var descriptorLimit: UInt64? {
        var limit = rlimit()
        return getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 ? UInt64(limit.rlim_cur) : nil
    }

    package static func raiseDescriptorLimit() {
        var limit = rlimit()
        let descriptors = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        guard getrlimit(descriptors, &limit) == 0, limit.rlim_cur < limit.rlim_max else { return }
        limit.rlim_cur = limit.rlim_max
        _ = setrlimit(descriptors, &limit)
    }

    package static func releaseFreeMemory() {
        guard let function = dlsym(nil, "malloc_trim") else { return }
        _ = unsafeBitCast(function, to: (@convention(c) (Int) -> CInt).self)(0)
    }

    package static func handler(of action: sigaction) -> SignalHandler? { action.__sigaction_handler.sa_sigaction }

    package static func setHandler(of action: inout sigaction, to handler: SignalHandler) {
        action.__sigaction_handler.sa_sigaction = handler
    }

    package static func faultAddress(of signal: siginfo_t) -> UInt {
        UInt(bitPattern: signal._sifields._sigfault.si_addr)
    }
}
#endif
