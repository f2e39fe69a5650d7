#if os(macOS)
/// The calls of macOS. `OperatingSystem` describes them, and `scripts/check-macos.sh` checks their types on Linux.
package enum Platform: OperatingSystem {
    // MARK: Files

    static func synchronize(_ file: CInt) -> CInt {
        // `fsync` leaves the data in the cache of the drive.
        if fcntl(file, F_FULLFSYNC) != -1 { return 0 }
        // Pipes, devices and some network file systems lack the command. Every other failure is final (rule D2).
        let code = errno
        guard [ENOTSUP, ENOTTY, ENODEV, EINVAL, EBADF].contains(code) else { return -1 }
        if fsync(file) == 0 { return 0 }
        if errno == ENOTSUP { errno = EINVAL }
        return -1
    }

    static func synchronizeData(_ file: CInt) -> CInt { synchronize(file) }
    package static func completeSync(_ file: CInt) -> CInt { synchronize(file) }

    /// Writes the whole file back, because macOS has no call for a part.
    package static func writeBack(_ file: CInt, from offset: Int, count: Int) -> CInt { fsync(file) }

    package static func allocate(_ file: CInt, from offset: Int, count: Int) -> CInt {
        var status = stat()
        guard fstat(file, &status) == 0 else { return errno }
        let end = off_t(offset + count)
        guard end > status.st_size else { return 0 }
        var request = fstore_t()
        request.fst_flags = UInt32(F_ALLOCATEALL)
        request.fst_posmode = F_PEOFPOSMODE
        request.fst_length = end - status.st_size
        guard fcntl(file, F_PREALLOCATE, &request) != -1 || errno == ENOTSUP else { return errno }
        return ftruncate(file, end) == 0 ? 0 : errno
    }

    package static func dropCachedPages(of file: CInt, from offset: UInt64, count: Int) {}
    package static func bypassingCache(of file: CInt, _ write: () -> Bool) -> Bool { false }
    package static func disableCopyOnWrite(of file: CInt) {}
    package static func isSoleUser(of file: CInt) -> Bool { false }

    package static func identity(ofFileAt path: String) -> UInt64 {
        var status = stat()
        guard stat(path, &status) == 0 else { return 0 }
        let birth = status.st_birthtimespec
        return UInt64(truncatingIfNeeded: birth.tv_sec &* 1_000_000_000 &+ birth.tv_nsec) ^ status.st_ino.byteSwapped
    }

    package static func allowsWrite(events: Int16) -> Bool {
        // `poll` does not support all devices, and calls their descriptors invalid.
        events == Int16(POLLOUT) || events == Int16(POLLNVAL)
    }

    package static func path(of file: CInt) -> String? {
        var bytes = [UInt8](repeating: 0, count: Int(PATH_MAX))
        guard fcntl(file, F_GETPATH, &bytes) != -1 else { return nil }
        return String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
    }

    package static func path(toReopen file: CInt) -> String? { path(of: file) }
    package static var setOpenFileLock: CInt { F_OFD_SETLK }
    package static var descriptorDirectory: String { "/dev/fd" }
    package static var temporaryDirectories: [String] { ["/private/tmp"] }

    // MARK: Sockets

    package static var streamSocket: CInt { SOCK_STREAM }

    package static func makeSocket(family: CInt) -> CInt { makeSocket(family: family, type: SOCK_STREAM) }
    package static func makeDatagramSocket(family: CInt) -> CInt { makeSocket(family: family, type: SOCK_DGRAM) }

    private static func makeSocket(family: CInt, type: CInt) -> CInt {
        let descriptor = socket(family, type, 0)
        guard descriptor >= 0 else { return -1 }
        // These cannot fail for a new socket.
        _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        _ = fcntl(descriptor, F_SETFL, O_NONBLOCK)
        return descriptor
    }

    package static var hasAbstractSockets: Bool { false }
    package static func deferAccept(on listener: CInt, seconds: CInt) {}

    package static func acknowledgementTimeout(seconds: CInt) -> (name: CInt, value: CInt) {
        (TCP_RXT_CONNDROPTIME, seconds)
    }

    package static var keepAliveIdle: CInt { TCP_KEEPALIVE }

    package typealias Credentials = xucred

    package static var credentialsOption: (level: CInt, name: CInt) { (SOL_LOCAL, LOCAL_PEERCRED) }

    package static func ids(in credentials: Credentials) -> (process: Int32, user: UInt32, group: UInt32) {
        (0, credentials.cr_uid, credentials.cr_groups.0)
    }

    // MARK: Threads and time

    /// The clock of `mach_continuous_time`. Unlike Linux's clock of this name, it runs during sleep.
    static var continuousClock: clockid_t { CLOCK_MONOTONIC_RAW }
    /// The approximate clocks of macOS stand still while a thread keeps its core.
    static var coarseClock: clockid_t { CLOCK_MONOTONIC_RAW }
    static var threadID: UInt { UInt(bitPattern: pthread_self()) }
    static var threadDirectory: String? { nil }

    static func startThread(_ attributes: inout pthread_attr_t, argument: UnsafeMutableRawPointer) -> CInt {
        // As on Linux. With the default of 512 KiB, a command could overflow the stack of only some members.
        pthread_attr_setstacksize(&attributes, 8 << 20)
        var thread: pthread_t?
        return pthread_create(&thread, &attributes, { Threads.run($0) }, argument)
    }

    /// Does nothing, because the default of macOS is fixed.
    static var startsThreadsWithDefaultStack: Bool { false }

    static func raiseDefaultStackSize(to bytes: Int) {}

    static func setThreadName(_ name: String) { pthread_setname_np(name) }

    /// Does nothing, because a relative wait needs no clock.
    static func useMonotonicClock(_ attributes: inout pthread_condattr_t) -> CInt { 0 }

    static func wait(
        for condition: UnsafeMutablePointer<pthread_cond_t>, mutex: UnsafeMutablePointer<pthread_mutex_t>,
        nanoseconds: Int
    ) {
        var time = timespec(tv_sec: nanoseconds / 1_000_000_000, tv_nsec: nanoseconds % 1_000_000_000)
        pthread_cond_timedwait_relative_np(condition, mutex, &time)
    }

    /// Does nothing, because macOS always prefers writers.
    package static func preferWriters(_ attributes: inout pthread_rwlockattr_t) {}

    // MARK: The process

    package static var supportsSystemd: Bool { false }

    package static var executablePath: String? {
        var image = Dl_info()
        return dladdr(#dsohandle, &image) == 0 ? nil : String(cString: image.dli_fname)
    }

    package static var executable: (size: Int64, changed: timespec)? {
        var status = stat()
        guard let executablePath, stat(executablePath, &status) == 0 else { return nil }
        return (status.st_size, status.st_mtimespec)
    }

    package static var dataLimit: UInt64 { .max }
    package static var addressSpaceLimit: UInt64 { .max }

    package static var fileSizeLimit: UInt64 {
        var limit = rlimit()
        // RLIM_INFINITY is a macro that Swift does not import.
        return getrlimit(RLIMIT_FSIZE, &limit) == 0 && limit.rlim_cur < rlim_t(Int64.max) ? limit.rlim_cur : .max
    }

    package static var descriptorLimit: UInt64? {
        var limit = rlimit()
        return getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : nil
    }

    package static func raiseDescriptorLimit() {
        var limit = rlimit()
        // The hard limit is usually infinite, but macOS rejects a soft one above OPEN_MAX.
        guard getrlimit(RLIMIT_NOFILE, &limit) == 0, limit.rlim_cur < rlim_t(OPEN_MAX) else { return }
        limit.rlim_cur = min(limit.rlim_max, rlim_t(OPEN_MAX))
        _ = setrlimit(RLIMIT_NOFILE, &limit)
    }

    package static func releaseFreeMemory() { malloc_zone_pressure_relief(nil, 0) }

    package static func handler(of action: sigaction) -> SignalHandler? { action.__sigaction_u.__sa_sigaction }

    package static func setHandler(of action: inout sigaction, to handler: SignalHandler) {
        action.__sigaction_u.__sa_sigaction = handler
    }

    package static func faultAddress(of signal: siginfo_t) -> UInt { UInt(bitPattern: signal.si_addr) }
}
#endif
