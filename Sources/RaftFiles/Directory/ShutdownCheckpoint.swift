import RaftCore
import RaftPlatform

/// The file `CHECKPOINT` of a data directory, which has a state in memory while its node is stopped (rule C20).
struct ShutdownCheckpoint: CheckpointFile {
    private final class Reader: SnapshotReader {
        let file: StorageFile

        init(_ file: consuming StorageFile) { self.file = file }

        func read(at offset: UInt64, count: Int) throws -> [UInt8] { try file.read(at: offset, count: count) }
    }

    let directory: DataDirectory

    private var path: String { directory.path + "/CHECKPOINT" }

    var program: UInt64 { CrashCounter.program }

    func write(_ fill: ((UnsafeRawBufferPointer) throws -> Void) throws -> Void) throws {
        _ = try StorageFile.replacing(path) { file in
            var offset: UInt64 = 0
            try fill { bytes in
                try file.write(bytes, at: offset)
                offset += UInt64(bytes.count)
            }
        }
    }

    func open() throws -> (reader: any SnapshotReader, size: UInt64)? {
        guard try directory.exists(path) else { return nil }
        let reader = Reader(try StorageFile(opening: path, O_RDONLY))
        return (reader, try reader.file.size())
    }

    func remove() {
        for file in [path, path + ".new"] where (try? directory.exists(file)) == true { try? directory.remove(file) }
    }
}
