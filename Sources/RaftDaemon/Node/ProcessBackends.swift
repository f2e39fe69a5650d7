import CoreMetrics
import Logging
import RaftPlatform
import RaftService
import RaftTracing
import Tracing

/// Connects swift-log, swift-metrics and swift-distributed-tracing to the node, unless the program has its own backend.
enum ProcessBackends {
    /// Bootstraps each system that is not bootstrapped yet. Call it once in a process, before modules are created.
    /// - Returns: The metrics that plugins will record; nil if the program has a backend for them.
    static func bootstrap(with tracer: RaftTracer) -> PluginMetrics? {
        if let backend = tracer.spanBackend, InstrumentationSystem.instrument is NoOpInstrument {
            bootstrapIfFirst { InstrumentationSystem.bootstrap(backend) }
        }
        if Logger(label: "").handler is StreamLogHandler {
            bootstrapIfFirst { LoggingSystem.bootstrap { TracerLogHandler(label: $0, tracer: tracer) } }
        }
        if MetricsSystem.factory is NOOPMetricsHandler {
            let metrics = PluginMetrics(tracer: tracer)
            bootstrapIfFirst { MetricsSystem.bootstrap(metrics) }
        }
        return MetricsSystem.factory as? PluginMetrics
    }

    /// Calls `bootstrap` unless it would trap, as a second bootstrap does.
    ///
    /// None of the three libraries tells whether it is bootstrapped, and a program may have chosen a backend of the
    /// default type, such as `StreamLogHandler.standardOutput`. So a child process tries the call first. If the child
    /// fails for any reason, the system stays as it is.
    private static func bootstrapIfFirst(_ bootstrap: () -> Void) {
        // The module Glibc hides this function.
        guard let fork = dlsym(nil, "fork") else { return }
        let child = unsafeBitCast(fork, to: (@convention(c) () -> pid_t).self)()
        if child == 0 {
            // A trap must leave no message, backtrace or core dump.
            close(STDERR_FILENO)
            for number in [SIGILL, SIGTRAP, SIGABRT, SIGALRM] { signal(number) { _ in _exit(1) } }
            var none = sigset_t()
            sigemptyset(&none)
            sigprocmask(SIG_SETMASK, &none, nil)
            // A lock that another thread held during the fork is never released here.
            alarm(10)
            bootstrap()
            _exit(0)
        }
        guard child > 0 else { return }
        var status: CInt = -1
        while waitpid(child, &status, 0) == -1, errno == EINTR {}
        if status == 0 { bootstrap() }
    }
}
