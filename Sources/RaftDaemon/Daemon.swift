import RaftPlatform

// A daemon needs `StateMachine` and `Service` too.
@_documentation(visibility: internal) @_exported public import RaftService

/// A program that runs one node of a cluster, composed of modules.
///
/// ```swift
/// @main struct CounterDaemon: Daemon {
///     static let modules: [RaftModule] = [.machine("counter") { _ in Counter() }]
/// }
/// ```
///
/// This is a whole program, in any file but `main.swift`: `counter-daemon run --config node.yaml` runs a node. It has
/// every command, option, signal and exit code of `raftd`, which is a daemon like any other.
public protocol Daemon {
    /// The name of the program, used in its messages and as the prefix of its environment variables. Default: the name
    /// of the type with hyphens, `counter-daemon` for `CounterDaemon`.
    static var name: String { get }

    /// The version that `--version` prints. Default: `0.2.0`.
    static var version: String { get }

    /// The modules that the settings choose from, in addition to the built-in ones: the storages `lmdb` and `memory`,
    /// the transport `unix`, and the trace sinks `journald`, `stderr` and `json`. The first state machine is the
    /// default.
    static var modules: [RaftModule] { get }

    /// Whether the program calls `LoggingSystem.bootstrap` itself, in the initializer of ``modules``. Default: false.
    ///
    /// Otherwise the daemon sends the messages of swift-log to the node's trace sink. It cannot tell a
    /// `StreamLogHandler` that the program has bootstrapped from the default one, and a second bootstrap traps.
    static var bootstrapsLogging: Bool { get }
}

extension Daemon {
    public static var name: String { hyphenated("\(Self.self)") }
    public static var version: String { "0.2.0" }
    public static var bootstrapsLogging: Bool { false }

    /// Runs the command that the process was started with, and exits with its exit code.
    @MainActor public static func main() async {
        // Each worker thread of libdispatch sets its priority, and tells syslog if it may not, which is harmless. On
        // the main actor, this line runs before the first such thread starts.
        setenv("LIBDISPATCH_LOG", "NO", 0)
        ProcessSetup.run()
        await RootCommand<Self>.runProcess()
    }
}

/// Returns the name of a type as that of a program: `http-counter` for `HTTPCounter`.
package func hyphenated(_ name: String) -> String {
    let characters = Array(name)
    var result = ""
    for (position, character) in characters.enumerated() {
        if character.isUppercase, position > 0 {
            let isFirstOfWord =
                !characters[position - 1].isUppercase
                || (position + 1 < characters.count && characters[position + 1].isLowercase)
            if isFirstOfWord { result += "-" }
        }
        result += character.lowercased()
    }
    return result
}
