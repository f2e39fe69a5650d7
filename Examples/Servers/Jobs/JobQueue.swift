import RaftGRDB

/// A row of the table `job`.
struct Job: Codable, Equatable, FetchableRecord, PersistableRecord {
    var name: String
    var payload: String
    /// The number of claims so far. A worker names it to complete the job.
    var attempt = 0
    /// The end of the present claim, in milliseconds of the log's time; nil if there is no claim.
    var deadline: Int64?
    var isDone = false

    static var waiting: QueryInterfaceRequest<Job> { filter(sql: "deadline IS NULL AND NOT isDone") }
    static func named(_ name: String) -> QueryInterfaceRequest<Job> { filter(Column("name") == name) }
}

/// A queue of jobs. A worker claims one, and loses it again unless it completes it in time.
struct JobQueue: GRDBApplication {
    enum Command: Codable {
        case enqueue(name: String, payload: String)
        case claim(for: Duration)
        case complete(name: String, attempt: Int)
        /// Ends the claims whose time is over.
        case expire
        case setPriority(name: String, priority: Int)
    }

    enum Output: Codable, Equatable {
        case claimed(Job)
        case jobsWait
        case nothing
    }

    static var version: Int { 2 }

    static func traits(of command: Command) -> CommandTraits {
        if case .setPriority = command { CommandTraits(version: 2) } else { CommandTraits() }
    }

    static func migrate(_ db: Database, to version: Int) throws {
        switch version {
        case 1:
            try db.execute(
                sql: """
                    CREATE TABLE job (
                        id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, payload TEXT NOT NULL,
                        attempt INTEGER NOT NULL, deadline INTEGER, isDone BOOLEAN NOT NULL);
                    CREATE INDEX claimed ON job (deadline) WHERE deadline IS NOT NULL;
                    CREATE INDEX waiting ON job (id) WHERE deadline IS NULL AND NOT isDone
                    """)
        default:
            try db.execute(
                sql: """
                    ALTER TABLE job ADD COLUMN priority INTEGER NOT NULL DEFAULT 0;
                    DROP INDEX waiting;
                    CREATE INDEX waiting ON job (priority DESC, id) WHERE deadline IS NULL AND NOT isDone
                    """)
        }
    }

    /// Applies a command. A client may repeat `enqueue` and `complete`: they then change nothing.
    func apply(_ command: Command, in db: Database, at entry: EntryPosition) throws -> Output {
        let now = Int64(entry.time.attoseconds / 1_000_000_000_000_000)  // milliseconds
        switch command {
        case .enqueue(let name, let payload):
            try Job(name: name, payload: payload).insert(db, onConflict: .ignore)
            return .jobsWait
        case .claim(let time):
            let order = entry.version < 2 ? "id" : "priority DESC, id"
            guard var job = try Job.waiting.order(sql: order).fetchOne(db) else { return .nothing }
            job.attempt += 1
            job.deadline = now + Int64(min(max(time, .zero), .seconds(3600)) / .milliseconds(1))
            try Job.named(job.name).updateAll(
                db, Column("attempt").set(to: job.attempt), Column("deadline").set(to: job.deadline))
            return .claimed(job)
        case .complete(let name, let attempt):
            guard let job = try Job.named(name).fetchOne(db) else { throw CommandRefused(JobError.noSuchJob) }
            guard job.attempt == attempt, job.isDone || job.deadline ?? 0 > now else {
                throw CommandRefused(JobError.claimEnded)
            }
            try Job.named(name).updateAll(db, Column("isDone").set(to: true), Column("deadline").set(to: nil))
            return .nothing
        case .expire:
            try Job.filter(Column("deadline") <= now).updateAll(db, Column("deadline").set(to: nil))
            return .jobsWait
        case .setPriority(let name, let priority):
            let count = try Job.named(name).updateAll(db, Column("priority").set(to: priority))
            guard count > 0 else { throw CommandRefused(JobError.noSuchJob) }
            return .nothing
        }
    }

    enum Query: Codable {
        case job(name: String)
        case waiting(limit: UInt8)
    }

    func answer(_ query: Query, in db: Database) throws -> [Job] {
        switch query {
        case .job(let name): try Job.named(name).fetchAll(db)
        case .waiting(let limit): try Job.waiting.order(sql: "id").limit(Int(limit)).fetchAll(db)
        }
    }

    func nextTimer(in db: Database) throws -> CommandTimer<Command>? {
        try Int64.fetchOne(db, sql: "SELECT min(deadline) FROM job WHERE deadline IS NOT NULL")
            .map { CommandTimer(at: .milliseconds($0), .expire) }
    }
}

enum JobError: Error, Codable {
    case noSuchJob
    /// The time of the claim is over. Another worker may have the job.
    case claimEnded
}
