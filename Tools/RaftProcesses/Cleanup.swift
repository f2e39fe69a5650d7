import Foundation
import RaftPlatform
import Synchronization

/// The processes and temporary directories of this program, which are removed when it ends, also by a signal.
package final class Cleanup: Sendable {
    package static let shared = Cleanup()

    private struct State {
        var children: [ChildProcess] = []
        var directories: Set<String> = []
        var watcher: WorkerThread?
    }

    private let state = Mutex(State())

    /// Makes SIGINT, SIGTERM and SIGHUP clean up before they end the program.
    ///
    /// A signal handler may call very few functions, so it writes the signal's number to a pipe, from which a thread
    /// reads. `sigwait` does not work here, because the main thread of an asynchronous program does not keep signals
    /// blocked.
    package func watchSignals() throws(ProcessError) {
        // Without this, writing to a closed connection would end the program.
        signal(SIGPIPE, SIG_IGN)
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else { throw ProcessError("cannot create a pipe: \(String(cString: strerror(errno)))") }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        signalPipe.store(ends[1], ordering: .sequentiallyConsistent)
        let watcher = WorkerThread(name: "signals")
        state.withLock { $0.watcher = watcher }
        watcher.schedule { [self, reader = ends[0]] in
            var number: UInt8 = 0
            while read(reader, &number, 1) != 1, errno == EINTR {}
            run()
            _exit(128 + Int32(number))
        }
        for number in [SIGINT, SIGTERM, SIGHUP] {
            signal(number) { number in
                var byte = UInt8(truncatingIfNeeded: number)
                _ = write(signalPipe.load(ordering: .sequentiallyConsistent), &byte, 1)
            }
        }
    }

    func add(_ child: ChildProcess) { state.withLock { $0.children = $0.children.filter(\.isRunning) + [child] } }
    package func add(directory: String) { state.withLock { _ = $0.directories.insert(directory) } }
    package func remove(directory: String) { state.withLock { _ = $0.directories.remove(directory) } }

    /// Kills the children, waits for them, and removes the directories.
    package func run() {
        state.withLock { state in
            for child in state.children { child.kill() }
            for directory in state.directories { try? FileManager.default.removeItem(atPath: directory) }
            state.children = []
            state.directories = []
        }
    }
}

/// The pipe to which the signal handler writes. It is global, because a C function cannot capture values.
private let signalPipe = Atomic<Int32>(-1)
