import RaftDaemon
import RaftKeyValue

struct Raftd: Daemon {
    static let modules: [RaftModule] = [
        .machine("keyvalue", inMemory: KeyValueMachine()) { context in
            KeyValueDatabase(at: try context.dataDirectory() + "/keyvalue")
        }
    ]
}
