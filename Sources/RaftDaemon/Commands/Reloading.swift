import Dispatch
import ServiceLifecycle
import UnixSignals

/// Reads the configuration again at each SIGHUP. If the file has a mistake, it is reported, and nothing changes.
struct Reloading: Service {
    let node: DaemonNode
    let load: @Sendable () throws -> NodeSettings

    init(node: DaemonNode, load: @escaping @Sendable () throws -> NodeSettings) {
        self.node = node
        self.load = load
    }

    func run() async throws {
        // Reading can block forever, for example if the file is now a pipe. On its own queue it does not block
        // shutdown.
        let queue = DispatchQueue(label: "raft-reload")
        for await _ in await UnixSignalsSequence(trapping: .sighup).cancelOnGracefulShutdown() {
            queue.async { node.reload(from: load) }
        }
    }
}
