import RaftDaemon
import RaftEtcd
import RaftKeyValue

/// The daemon of this package: a node that keeps keys and values.
@main struct Raftd: Daemon {
    static let modules: [RaftModule] = [.machine("keyvalue") { _ in KeyValueMachine() }, .etcd]
}
