import RaftCore
import RaftMembership

/// The bodies of snapshots.
extension StorageTrial {
    private typealias Samples = StorageSamples

    /// Commits a log that snapshots can cover.
    /// - Throws: `CheckSkipped` if the storage does not support snapshots.
    func startWithSnapshots() throws {
        if storage.snapshots == nil { throw CheckSkipped("the storage does not support snapshots") }
        try commit(StorageBatch(entries: Samples.commands(1, 100, term: 2), hardState: Samples.hardState(2)))
    }

    func snapshotBodies() throws {
        try startWithSnapshots()
        for (position, size) in [0, 1, 4096, 10_000, options.largestEntry].enumerated() {
            let snapshot = try Samples.snapshot(at: LogIndex(UInt64(10 * (position + 1))), size: size)
            try write(snapshot)
            try checkPieces(of: snapshot, "before it is named")
            try commitAndCheck("a snapshot of \(size) bytes", StorageBatch(snapshot: snapshot))
            try checkPieces(of: snapshot, "after it was named")
        }
    }

    private func checkPieces(of snapshot: Snapshot, _ when: String) throws {
        let body = Samples.body(of: snapshot.id)
        guard let reader = try storage.snapshots?.open(snapshot.id) else { return }
        for (offset, count) in [
            (0, body.count), (0, 10), (1, 4096), (4095, 3), (body.count / 2, body.count), (body.count, 5),
        ] {
            let wanted = Array(body.dropFirst(offset).prefix(count))
            guard try reader.read(at: UInt64(offset), count: count) == wanted else {
                throw failure(
                    "\(when), \(count) bytes from \(offset) on of a body of \(body.count) are not what was written")
            }
        }
    }

    func unfinishedSnapshots() throws {
        try startWithSnapshots()
        let snapshot = try Samples.snapshot(at: 30, size: 9000)
        let body = Samples.body(of: snapshot.id)
        try withNewWriter { writer in
            guard writer.size == 0 else { throw failure("a new body has \(writer.size) bytes") }
            try append(body, to: writer)
            try expectMissing(snapshot, "that is being taken")
        }
        try expectMissing(snapshot, "that was not finished")
        try withWriter(resuming: snapshot) { writer in
            try append(body, to: writer)
            try expectMissing(snapshot, "that is being received")
        }
        try expectMissing(snapshot, "that was received and not finished")
        try reopen()
        try expectMissing(snapshot, "that was not finished before a restart")
        try check("after reopening with bodies that were not finished")
        try withNewWriter { writer in
            guard writer.size == 0 else { throw failure("a new body continues an earlier attempt") }
            try append(body, to: writer)
            writer.discard()
        }
        try withWriter(resuming: snapshot) { $0.discard() }
        try withWriter(resuming: snapshot) { writer in
            guard writer.size == 0 else { throw failure("\(writer.size) bytes are left of a body that was discarded") }
        }
        try expectMissing(snapshot, "that was discarded")
        try write(snapshot)
        try commitAndCheck("a snapshot after attempts", StorageBatch(snapshot: snapshot))
    }

    func resumedSnapshots() throws {
        try startWithSnapshots()
        let snapshot = try Samples.snapshot(at: 60, size: 20_000)
        let other = try Samples.snapshot(at: 7, size: 5000)
        var received = 0
        for (round, next) in [1, 4096, 4097, 15_000, 15_000, 20_000].enumerated() {
            try receive(snapshot, from: received, through: next)
            received = next
            // A snapshot that this server takes itself has a file of its own.
            try withNewWriter { try append(Samples.body(of: other.id), to: $0) }
            if round % 2 == 1 { try reopen() }
        }
        try write(snapshot, asReceived: true)
        try commitAndCheck("a snapshot that was received in parts", StorageBatch(snapshot: snapshot))
    }

    func snapshotIdentity() throws {
        try startWithSnapshots()
        let snapshot = try Samples.snapshot(at: 50, size: 6000)
        let later = try Samples.snapshot(at: 60, size: 6000)
        // Another leader's snapshot of the same position.
        let other = try Samples.snapshot(at: 50, size: 5000)
        try receive(snapshot, from: 0, through: 4000)
        try reopen()
        try receive(later, from: 0, through: 100)
        try reopen()
        try receive(snapshot, from: 0, through: 3000)
        try receive(other, from: 0, through: 2000)
        try receive(snapshot, from: 0, through: 10)
        try receive(other, from: 0, through: 2000)
        try write(other, asReceived: true)
        try commitAndCheck("the snapshot that was sent last", StorageBatch(snapshot: other))
    }

    /// Receives one part of a snapshot.
    private func receive(_ snapshot: Snapshot, from start: Int, through end: Int) throws {
        try withWriter(resuming: snapshot) { writer in
            guard writer.size == UInt64(start) else {
                throw failure("receiving snapshot \(snapshot.id) continues at byte \(writer.size), not \(start)")
            }
            try append(Array(Samples.body(of: snapshot.id)[start..<end]), to: writer)
        }
    }

    // MARK: Helpers

    /// Writes the body of a snapshot, or the rest of it.
    func write(_ snapshot: Snapshot, asReceived: Bool = false) throws {
        try write(snapshot, asReceived: asReceived, to: storage)
    }

    func write(_ snapshot: Snapshot, asReceived: Bool = false, to storage: any LogStorage) throws {
        guard let store = storage.snapshots else { return }
        // Writing to a copy of the storage is an attempt, and no part of the history.
        if storage === self.storage {
            addToHistory("\(asReceived ? "receive" : "write") the snapshot \(snapshot.id)")
        }
        let writer = try asReceived ? store.resume(snapshot) : store.create()
        guard writer.size <= snapshot.size else { throw failure("an unfinished body has more bytes than its snapshot") }
        try append(Array(Samples.body(of: snapshot.id).dropFirst(Int(writer.size))), to: writer)
        guard writer.size == snapshot.size else {
            throw failure("the writer of a body of \(snapshot.size) bytes says that it has \(writer.size)")
        }
        try writer.finish(as: snapshot)
    }

    /// Appends the bytes in two pieces.
    private func append(_ bytes: [UInt8], to writer: any SnapshotWriter) throws {
        let cut = bytes.count / 3
        try bytes[..<cut].withUnsafeBytes { try writer.append($0) }
        try bytes[cut...].withUnsafeBytes { try writer.append($0) }
    }

    func expectMissing(_ snapshot: Snapshot, _ which: String) throws {
        try expect(.missing, from: "opening a snapshot \(which)") {
            _ = try storage.snapshots?.open(snapshot.id)
        }
    }

    /// Calls `body` with a writer, and then releases the writer.
    private func withNewWriter(_ body: (any SnapshotWriter) throws -> Void) throws {
        if let writer = try storage.snapshots?.create() { try body(writer) }
    }

    private func withWriter(resuming snapshot: Snapshot, _ body: (any SnapshotWriter) throws -> Void) throws {
        if let writer = try storage.snapshots?.resume(snapshot) { try body(writer) }
    }
}
