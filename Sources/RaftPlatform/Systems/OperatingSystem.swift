// The one door to the operating system. A module that imports RaftPlatform gets the C library for the calls that are
// the same on all systems, and `Platform` for the others.
#if os(Linux)
@_documentation(visibility: internal) @_exported public import Glibc
#else
@_documentation(visibility: internal) @_exported public import Darwin
#endif

/// The calls that differ between Linux and macOS. Each system has a type `Platform` that conforms.
///
/// A `CInt` result is that of a system call: -1 with `errno` after a failure, unless the function says otherwise.
protocol OperatingSystem {
    // MARK: Files

    /// Makes a file durable, also in the cache of the drive.
    static func synchronize(_ file: CInt) -> CInt
    /// Makes the content of a file durable, and the metadata that is needed to read it.
    static func synchronizeData(_ file: CInt) -> CInt
    /// Makes a file durable that a C library has synced with `fsync`, which is not enough on every system.
    static func completeSync(_ file: CInt) -> CInt
    /// Passes a part of a file from the page cache to the drive, and waits for that. It is not durable then.
    static func writeBack(_ file: CInt, from offset: Int, count: Int) -> CInt
    /// Allocates space, and extends the file if needed. Returns 0 or the number of the error.
    static func allocate(_ file: CInt, from offset: Int, count: Int) -> CInt
    /// Advises the system to drop a part of a file from the page cache. A `count` of 0 means all the rest.
    static func dropCachedPages(of file: CInt, from offset: UInt64, count: Int)
    /// Returns the result of `write`, during which the file bypasses the page cache; false if it cannot do that.
    static func bypassingCache(of file: CInt, _ write: () -> Bool) -> Bool
    /// Asks the file system to overwrite an empty file in place. A failure is ignored.
    static func disableCopyOnWrite(of file: CInt)
    /// Returns whether it is certain that no other descriptor of any process has this file open.
    static func isSoleUser(of file: CInt) -> Bool
    /// Returns whether the events that `poll` has reported allow a write.
    static func allowsWrite(events: Int16) -> Bool
    /// Returns a number that a file keeps while it stays on its file system, and that a copy of it does not have: a
    /// mix of its inode and its birth time. Zero if the system does not tell.
    static func identity(ofFileAt path: String) -> UInt64
    /// Returns the path of an open file.
    static func path(of file: CInt) -> String?
    /// Returns a path that opens a file again, with flags of its own.
    static func path(toReopen file: CInt) -> String?
    /// `F_OFD_SETLK`, the command of `fcntl` for a lock that belongs to the open file.
    static var setOpenFileLock: CInt { get }
    /// The directory that lists the open descriptors of this process.
    static var descriptorDirectory: String { get }
    /// The directories for temporary files, without symbolic links, the fastest first.
    static var temporaryDirectories: [String] { get }

    // MARK: Sockets

    /// `SOCK_STREAM`.
    static var streamSocket: CInt { get }
    /// Creates a non-blocking stream socket that child processes do not inherit.
    static func makeSocket(family: CInt) -> CInt
    /// Creates a non-blocking datagram socket that child processes do not inherit.
    static func makeDatagramSocket(family: CInt) -> CInt
    /// Whether a Unix domain socket can have a name without a file.
    static var hasAbstractSockets: Bool { get }
    /// Asks a TCP listener to hold a connection back until its first bytes arrive. A failure is ignored.
    static func deferAccept(on listener: CInt, seconds: CInt)
    /// Returns the TCP option that closes a connection whose data is not acknowledged in time.
    static func acknowledgementTimeout(seconds: CInt) -> (name: CInt, value: CInt)
    /// The TCP option for the idle seconds before the first keepalive probe.
    static var keepAliveIdle: CInt { get }
    /// The value of `credentialsOption`.
    associatedtype Credentials: Sendable
    /// The socket option that names the other end of a Unix domain socket.
    static var credentialsOption: (level: CInt, name: CInt) { get }
    /// Returns the ids in credentials. That of the process is 0 if it is unknown.
    static func ids(in credentials: Credentials) -> (process: Int32, user: UInt32, group: UInt32)

    // MARK: Threads and time

    /// A clock that cannot be set, and that runs while the host sleeps.
    static var continuousClock: clockid_t { get }
    /// The cheapest clock that advances at least every 10 ms.
    static var coarseClock: clockid_t { get }
    /// A number that no other running thread has.
    static var threadID: UInt { get }
    /// A path that exists as long as the calling thread counts against the limit of threads; nil if there is none.
    static var threadDirectory: String? { get }
    /// Starts a thread that calls `Threads.run`. Returns 0 or the number of the error.
    static func startThread(_ attributes: inout pthread_attr_t, argument: UnsafeMutableRawPointer) -> CInt
    /// Whether the threads that this module starts have stacks of the default size.
    static var startsThreadsWithDefaultStack: Bool { get }
    /// Gives later threads of any library a stack of at least this size. A failure is ignored.
    static func raiseDefaultStackSize(to bytes: Int)
    /// Sets the name of the calling thread that `ps`, debuggers and core dumps show.
    static func setThreadName(_ name: String)
    /// Prepares a condition variable for `wait`. Returns 0 or the number of the error.
    static func useMonotonicClock(_ attributes: inout pthread_condattr_t) -> CInt
    /// Waits for a signal, or for a time that does not depend on the time of day.
    static func wait(
        for condition: UnsafeMutablePointer<pthread_cond_t>, mutex: UnsafeMutablePointer<pthread_mutex_t>,
        nanoseconds: Int)
    /// Lets a waiting writer go before later readers.
    static func preferWriters(_ attributes: inout pthread_rwlockattr_t)

    // MARK: The process

    /// Whether systemd and journald exist for this system. A host need not run them.
    static var supportsSystemd: Bool { get }
    /// A path that opens this program's file.
    static var executablePath: String? { get }
    /// The size of this program's file, and the time of its last change.
    static var executable: (size: Int64, changed: timespec)? { get }
    /// The limit of `ulimit -d` in bytes; `UInt64.max` if none applies.
    static var dataLimit: UInt64 { get }
    /// The limit of `ulimit -v` in bytes; `UInt64.max` if none applies.
    static var addressSpaceLimit: UInt64 { get }
    /// The limit of `ulimit -f` in bytes; `UInt64.max` if none applies.
    static var fileSizeLimit: UInt64 { get }
    /// The limit of `ulimit -n`; nil if the system does not tell.
    static var descriptorLimit: UInt64? { get }
    /// Raises the limit of open files and connections to the greatest value that needs no special rights.
    static func raiseDescriptorLimit()
    /// Returns the free pages of the heap to the system.
    static func releaseFreeMemory()
    /// Returns the handler of an action that has the flag `SA_SIGINFO`.
    static func handler(of action: sigaction) -> SignalHandler?
    /// Sets the handler of an action that has the flag `SA_SIGINFO`.
    static func setHandler(of action: inout sigaction, to handler: SignalHandler)
    /// Returns the address whose use has raised a signal.
    static func faultAddress(of signal: siginfo_t) -> UInt
}

/// A function that handles a signal, with its details and its context.
package typealias SignalHandler =
    @convention(c) (CInt, UnsafeMutablePointer<siginfo_t>?, UnsafeMutableRawPointer?) -> Void
