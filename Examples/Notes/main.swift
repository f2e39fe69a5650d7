#if SQLite
import RaftGRDB
import RaftStorageLMDB
import RaftTransportUnix

struct Notes: GRDBApplication {
    static func migrate(_ db: Database, to version: Int) throws {
        try db.execute(sql: "CREATE TABLE note (text TEXT NOT NULL)")
    }
    func apply(_ text: String, in db: Database, at entry: EntryPosition) throws {
        try db.execute(sql: "INSERT INTO note VALUES (?)", arguments: [text])
    }
}

let raft = try await Raft.start(
    GRDBMachine(Notes(), at: "notes/1.sqlite"), as: 1,
    storage: .lmdb(at: "notes/1"), transport: .unix(listeningOn: "unix:notes/1.sock"))
try await raft.bootstrap([1: "unix:notes/1.sock"])
try await raft.waitForLeader()
try await raft.propose("hello")
print(try await raft.read { db in try String.fetchAll(db, sql: "SELECT text FROM note") })
await raft.shutdown()
#else
print("this example needs the trait SQLite: swift run --traits SQLite NotesExample")
#endif
