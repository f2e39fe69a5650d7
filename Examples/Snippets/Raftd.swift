import RaftDaemon
import RaftKeyValue

struct Raftd: Daemon {
    static let modules: [RaftModule] = [.machine("keyvalue") { _ in KeyValueMachine() }]
}
