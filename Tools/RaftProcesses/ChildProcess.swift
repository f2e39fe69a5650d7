import Foundation
import RaftPlatform
import Synchronization

/// The reason why a process or a cluster of processes did not work, in one line.
package struct ProcessError: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// A program that this process has started.
package final class ChildProcess: Sendable {
    package let id: Int32
    /// The exit code, once it was collected. From then on another process can have `id`.
    private let collected = Mutex<Int32?>(nil)

    /// Returns the path of a program of this package.
    /// - Parameter directory: The directory of the program; nil for that of the running one.
    package static func path(of name: String, in directory: String?) throws(ProcessError) -> String {
        let own = URL(filePath: "/proc/self/exe").resolvingSymlinksInPath().deletingLastPathComponent()
        let path = (directory.map { URL(filePath: $0) } ?? own).appending(path: name).path
        guard access(path, X_OK) == 0 else { throw ProcessError("\(path) does not exist: build it") }
        return path
    }

    /// A function of glibc 2.34 that Swift does not import, because it needs `_GNU_SOURCE`.
    private static let addCloseFrom = unsafeBitCast(
        dlsym(nil, "posix_spawn_file_actions_addclosefrom_np"),
        to: (@convention(c) (UnsafeMutablePointer<posix_spawn_file_actions_t>, CInt) -> CInt).self)

    /// Starts a program.
    /// - Parameters:
    ///   - command: The program, as a path or a name in `PATH`, and its arguments.
    ///   - environment: Variables in addition to those of this process.
    ///   - input: The file that standard input reads.
    ///   - output: The file to which standard output is appended.
    ///   - errors: The file to which standard error is appended.
    package init(
        _ command: [String], environment: [String: String] = [:], input: String = "/dev/null",
        output: String = "/dev/null", errors: String = "/dev/null"
    ) throws(ProcessError) {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, input, O_RDONLY, 0)
        posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, output, O_WRONLY | O_CREAT | O_APPEND, 0o600)
        posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, errors, O_WRONLY | O_CREAT | O_APPEND, 0o600)
        // SwiftNIO opens its descriptors without close-on-exec.
        _ = Self.addCloseFrom(&actions, STDERR_FILENO + 1)
        // The threads of Swift concurrency block signals, and the child must not inherit this.
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var none = sigset_t()
        sigemptyset(&none)
        posix_spawnattr_setsigmask(&attributes, &none)
        // A separate process group, so that Ctrl-C only interrupts this program, which then stops its children.
        posix_spawnattr_setpgroup(&attributes, 0)
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETPGROUP))
        let arguments = command.map { strdup($0) } + [nil]
        let variables = ProcessInfo.processInfo.environment.merging(environment) { $1 }.map { strdup("\($0)=\($1)") }
        defer { for text in arguments + variables { free(text) } }
        var id: pid_t = 0
        let failure = posix_spawnp(&id, command[0], &actions, &attributes, arguments, variables + [nil])
        guard failure == 0 else {
            throw ProcessError("cannot start \(command[0]): \(String(cString: strerror(failure)))")
        }
        self.id = id
        Cleanup.shared.add(self)
    }

    /// The exit code, or 128 plus the number of the signal that ended the process; nil while it runs.
    package var exitCode: Int32? { collect(options: WNOHANG) }

    package var isRunning: Bool { exitCode == nil }

    /// Sends a signal, unless the process has exited.
    package func signal(_ number: Int32) {
        collected.withLock { if $0 == nil { RaftPlatform.kill(id, number) } }
    }

    /// Ends the process as a crash would, and waits for its end.
    package func kill() {
        signal(SIGKILL)
        _ = collect(options: 0)
    }

    /// Waits for the end of the process, and returns its exit code.
    @discardableResult
    package func waitForExit(within limit: Duration = .seconds(30)) async throws -> Int32 {
        try await poll("process \(id) ends", within: limit, pause: .milliseconds(1)) { exitCode }
    }

    /// Returns a size in bytes from `/proc/ID/status`, such as `RssAnon`; nil if the process has exited.
    package static func memory(_ field: String, of id: Int32) -> Int? {
        let lines = (try? String(contentsOfFile: "/proc/\(id)/status", encoding: .utf8))?.split(separator: "\n")
        let words = lines?.first { $0.hasPrefix(field + ":") }?.split(whereSeparator: \.isWhitespace)
        return words?.dropFirst().first.flatMap { Int($0) }.map { $0 << 10 }
    }

    private func collect(options: Int32) -> Int32? {
        collected.withLock { code in
            var status: Int32 = 0
            if code == nil, waitpid(id, &status, options) == id {
                let signal = status & 0x7F
                code = signal == 0 ? status >> 8 : 128 + signal
            }
            return code
        }
    }
}

/// Calls `ask` until it returns a value. Throws if that takes longer than `limit`.
/// - Parameter what: The event to wait for, as a sentence for the error.
@discardableResult
package func poll<Value>(
    _ what: String, within limit: Duration = .seconds(30), pause: Duration = .milliseconds(10),
    _ ask: () async throws -> Value?
) async throws -> Value {
    let deadline = ContinuousClock.now + limit
    while ContinuousClock.now < deadline {
        if let value = try await ask() { return value }
        // Gives the processes time to run. No result depends on the duration.
        try await Task.sleep(for: pause)
    }
    throw ProcessError("timed out after \(limit) while waiting until \(what)")
}
