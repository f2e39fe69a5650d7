/// The error of a process that the system gives no more threads or file descriptors.
package struct ResourceShortage: Error, CustomStringConvertible {
    /// One line with the cause and the remedy.
    package let description: String

    /// - Parameter code: The error of `pthread_create`, which does not tell the limits apart.
    init(ofThreads code: CInt) {
        description =
            "cannot start a thread: \(SystemError(code: code).reason); "
            + "raise the limit of threads (TasksMax= in the unit, the container's pids limit, or ulimit -u), "
            + "or of the memory for their stacks (ulimit -d, ulimit -v)"
    }

    private init(descriptors count: Int, _ error: SystemError) {
        description = "cannot open \(count) more files and sockets: \(error)"
    }

    /// Writes the line to standard error and exits at once.
    package func terminateProcess() -> Never { ProcessSetup.terminate(description) }
}

// MARK: Checking ahead

extension ResourceShortage {
    /// Throws unless SwiftNIO can create this many event loops now. It traps if it cannot.
    package static func check(eventLoops count: Int) throws(ResourceShortage) {
        // Each has a thread and three descriptors. The margin is for what other threads take meanwhile.
        try check(threads: count + 2, descriptors: 3 * count + 4)
    }

    /// Throws unless the process can have this many more threads and descriptors now.
    ///
    /// It takes them and gives them back, because the limits cannot be computed: they are shared with other processes,
    /// and a container does not see those of its parents.
    package static func check(threads: Int, descriptors: Int) throws(ResourceShortage) {
        try check(descriptors: descriptors)
        try ThreadWatchdog.start()
        try check(threads: threads)
    }

    private static func check(descriptors count: Int) throws(ResourceShortage) {
        var opened: [CInt] = []
        defer { for descriptor in opened { close(descriptor) } }
        for _ in 0..<count {
            let descriptor = open("/dev/null", O_RDONLY | O_CLOEXEC)
            guard descriptor >= 0 else {
                let error = SystemError.last()
                guard error.isOutOfDescriptors else { return }
                throw ResourceShortage(descriptors: count, error)
            }
            opened.append(descriptor)
        }
    }

    private struct Probes {
        /// The directory in `/proc` of each thread that runs; nil if it has none.
        var directories: [String?] = []
        var mayExit = false
    }

    private static func check(threads count: Int) throws(ResourceShortage) {
        let probes = Monitor(Probes())
        var started = 0
        defer { release(probes, count: started) }
        while started < count {
            try Threads.startNow(name: "raft-probe") {
                let directory = Platform.threadDirectory
                probes.withLock { $0.directories.append(directory) }
                probes.signal()
                probes.wait { probes -> WaitStep<Void> in probes.mayExit ? .done(()) : .wait }
            }
            started += 1
        }
    }

    /// Lets the probes exit, and waits until they no longer count. That is later than `pthread_join` would return.
    private static func release(_ probes: Monitor<Probes>, count: Int) {
        let directories = probes.wait { probes -> WaitStep<[String?]> in
            guard probes.directories.count == count else { return .wait }
            probes.mayExit = true
            return .done(probes.directories)
        }
        probes.signal()
        // A debugger can keep a thread that has exited.
        let deadline = MonotonicClock.nanoseconds() + 1_000_000_000
        for case let directory? in directories {
            while access(directory, F_OK) == 0, MonotonicClock.nanoseconds() < deadline {
                WorkerThread.sleep(nanoseconds: 50_000)
            }
        }
    }
}
