import Foundation
import Glibc

/// A process of raftd.
struct NodeProcess: Sendable {
    let id: UInt64
    let process: pid_t
    let clientAddress: String
    private let log: String
    private let program: String
    private let configuration: String
    private let directory: String

    /// Starts a process.
    ///
    /// - Parameters:
    ///   - program: The path of raftd.
    ///   - configuration: The text of its settings file.
    ///   - directory: The directory for its settings file, output and data.
    static func start(
        _ id: UInt64, program: String, configuration: String, clientAddress: String, in directory: String
    ) throws(BenchError) -> NodeProcess {
        let file = "\(directory)/\(id).yaml"
        let log = "\(directory)/\(id).log"
        do {
            try configuration.write(toFile: file, atomically: false, encoding: .utf8)
        } catch {
            throw BenchError("cannot write \(file): \(error.localizedDescription)")
        }
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0)
        posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, log, O_WRONLY | O_CREAT | O_APPEND, 0o600)
        posix_spawn_file_actions_adddup2(&actions, STDOUT_FILENO, STDERR_FILENO)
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
        let words: [String] = [program, "run", "--config", file]
        var arguments: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0) }
        arguments.append(nil)
        defer { for argument in arguments { free(argument) } }
        var process: pid_t = 0
        let failure = posix_spawn(&process, program, &actions, &attributes, arguments, environ)
        guard failure == 0 else {
            throw BenchError("cannot start \(program): \(String(cString: strerror(failure)))")
        }
        Cleanup.shared.add(child: process)
        return NodeProcess(
            id: id, process: process, clientAddress: clientAddress, log: log, program: program,
            configuration: configuration, directory: directory)
    }

    /// Starts the node again after its process has ended, with the same settings and data.
    func restart() throws(BenchError) -> NodeProcess {
        try Self.start(
            id, program: program, configuration: configuration, clientAddress: clientAddress, in: directory)
    }

    /// The last line of the output if the process has ended, or nil while it runs.
    var lastLineIfEnded: String? {
        // WNOWAIT leaves the process for `stop`.
        var information = siginfo_t()
        guard waitid(P_PID, id_t(process), &information, WEXITED | WNOHANG | WNOWAIT) != 0 || information.si_signo != 0
        else { return nil }
        let text = (try? String(contentsOfFile: log, encoding: .utf8)) ?? ""
        return text.split(separator: "\n").last.map(String.init) ?? "no output"
    }

    /// Ends the process with SIGKILL, as a crash would, and waits for its end.
    func crash() {
        kill(process, SIGKILL)
        // Removed before `waitpid`, after which another process can get the id.
        Cleanup.shared.remove(child: process)
        waitpid(process, nil, 0)
    }

    /// Stops the processes with SIGTERM, and with SIGKILL those that still run after three seconds.
    static func stop(_ nodes: [NodeProcess]) {
        for node in nodes { kill(node.process, SIGTERM) }
        var running = nodes
        for _ in 0..<300 where !running.isEmpty {
            running.removeAll { waitpid($0.process, nil, WNOHANG) != 0 }
            if !running.isEmpty { usleep(10_000) }
        }
        for node in running {
            kill(node.process, SIGKILL)
            waitpid(node.process, nil, 0)
        }
        for node in nodes { Cleanup.shared.remove(child: node.process) }
    }
}
