import RaftCore
import RaftMembership
import RaftMemory
import RaftSimulation
import Synchronization

/// A storage that keeps a log file: a record for each commit, at the end of one file. The article shows it.
final class LogFile: LogStorage {
    private let files: SimulatedFiles
    private let memory = MemoryStorage()
    private let end: Mutex<Int>

    init(on files: SimulatedFiles) throws {
        self.files = files
        let bytes = files.read("log")
        var end = 0
        // The first record that is not whole, or has another checksum, was cut off by the end of a process.
        while let record = LogFileRecord(in: bytes, at: end) {
            try memory.commit(record.batches)
            end += record.bytes.count
        }
        try files.truncate("log", to: end)
        self.end = Mutex(end)
    }

    func commit(_ batches: [StorageBatch]) throws {
        try end.withLock { end in
            let record = LogFileRecord(batches)
            try files.write(record.bytes, to: "log", at: end)
            try files.sync("log")
            try memory.commit(batches)
            end += record.bytes.count
        }
    }

    func recover() throws -> RecoveredLog { try memory.recover() }

    func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        try memory.entries(in: range, maxBytes: maxBytes)
    }

    func close() {}
}
