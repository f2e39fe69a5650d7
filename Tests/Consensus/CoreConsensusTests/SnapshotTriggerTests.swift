import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("Triggers of snapshots")
struct SnapshotTriggerTests {
    /// Returns a node that has started with a configuration and eleven committed commands, and takes a snapshot at
    /// entry 10.
    private func node() throws -> TestEngine {
        var options = RaftOptions()
        options.snapshotEntries = 5
        var node = try TestEngine(
            log: [Term](repeating: 1, count: 11), commit: 12, options: options)
        if node.engine.snapshots.taking == nil { node.step(.started) }
        return node
    }

    @Test("A dropped or failed snapshot does not prevent later ones (S9)")
    func droppedTrigger() throws {
        var node = try node()
        let first = try #require(node.engine.snapshots.taking)
        #expect(first.last == LogID(term: 1, index: 10))
        // The snapshot being taken does not cover entry 12, which the caller wants.
        node.step(.applied(through: 12))
        node.step(.snapshotRequested(CallID(rawValue: 1), compacts: false))
        #expect(node.engine.snapshots.taking == first)
        let snapshot = Snapshot(
            last: first.last, cluster: TestEngine.cluster,
            configuration: LoggedMembership(id: LogID(term: 1, index: 1), membership: TestEngine.three), size: 12)
        node.step(.snapshotTaken(first.order, .taken(snapshot)))
        let second = try #require(node.engine.snapshots.taking)
        #expect(second.last == LogID(term: 1, index: 12))
        // After a failure, the next call takes a snapshot.
        node.step(.snapshotTaken(second.order, .failed("no space")))
        #expect(node.engine.snapshots.taking == nil && node.engine.snapshots.newest == snapshot)
        #expect(node.engine.snapshots.failure == "no space")
        node.step(.snapshotRequested(CallID(rawValue: 2), compacts: false))
        #expect(node.engine.snapshots.taking?.last == LogID(term: 1, index: 12))
    }

    @Test("A call for a snapshot waits until the disk has caught up with the last configuration (W1, S9)")
    func callOfLaggingDisk() throws {
        var node = try TestEngine(2, commit: 1)
        node.receive(
            node.append(1, after: TestEngine.id(1, 1), configurations: [TestEngine.three], commit: 2), from: 1)
        #expect(node.engine.commitIndex == 2 && node.engine.applySubmitted == 1)
        node.step(.snapshotRequested(CallID(rawValue: 1), compacts: true))
        node.persist()
        #expect(node.engine.snapshots.taking?.last == TestEngine.id(2, 1))
    }

    @Test("A compaction keeps the entries that an archiver lacks, with a new snapshot and without")
    func limitedCompaction() throws {
        var node = try TestEngine(log: [Term](repeating: 1, count: 11), commit: 12)
        node.step(.applied(through: 12))
        node.step(.snapshotRequested(CallID(rawValue: 1), compacts: true, notAfter: 7))
        let taking = try #require(node.engine.snapshots.taking)
        var snapshot = Self.sent
        snapshot.last = taking.last
        node.step(.snapshotTaken(taking.order, .taken(snapshot)))
        #expect(node.persist().outcomes == [.snapshotTaken(snapshot, purged: 7)])
        node.step(.snapshotRequested(CallID(rawValue: 2), compacts: true, notAfter: 9))
        #expect(node.persist().outcomes == [.snapshotTaken(snapshot, purged: 9)])
    }

    @Test("A call reports the snapshot that is durable, and not a later one whose write is pending (D1)")
    func overtakenSnapshot() throws {
        var node = try TestEngine(log: [1], commit: 1)
        var taken: [Snapshot] = []
        for number: UInt64 in [1, 2] {
            node.receive(node.append(1, after: TestEngine.id(2, 1), [1], commit: LogIndex(number), sequence: number))
            node.step(.applied(through: LogIndex(number)))
            node.step(.snapshotRequested(CallID(rawValue: number), compacts: false))
            let taking = try #require(node.engine.snapshots.taking)
            var snapshot = Self.sent
            snapshot.last = taking.last
            node.step(.snapshotTaken(taking.order, .taken(snapshot)))
            taken.append(snapshot)
        }
        #expect(node.persist().outcomes == taken.map { .snapshotTaken($0, purged: 0) })
    }

    @Test("On a small disk, snapshots are taken earlier, and fewer entries stay in the log (D14)")
    func smallDisk() throws {
        for (capacity, isSmall) in [(1 << 40, false), (400, true)] as [(UInt64, Bool)] {
            var node = try TestEngine(commit: 1)
            node.updateCondition { $0.logCapacity = capacity }
            // More than 50 bytes.
            node.receive(node.append(1, after: TestEngine.id(1, 1), [1, 1], commit: 3))
            node.persist()
            #expect((node.engine.snapshots.taking != nil) == isSmall)
            node.step(.snapshotRequested(CallID(rawValue: 1), compacts: false))
            let taking = try #require(node.engine.snapshots.taking)
            let snapshot = Snapshot(
                last: taking.last, cluster: TestEngine.cluster,
                configuration: LoggedMembership(id: TestEngine.id(1, 1), membership: TestEngine.three), size: 12)
            let writes = node.step(.snapshotTaken(taking.order, .taken(snapshot))).writes
            #expect(writes.map(\.snapshot) == [snapshot])
            #expect((writes.first?.purgeThrough != nil) == isSmall)
        }
    }

    @Test("On a small disk, a large state is written again before the log has half its size (D14)")
    func largeState() throws {
        for (capacity, isSmall) in [(1 << 40, false), (200, true)] as [(UInt64, Bool)] {
            var node = try TestEngine(commit: 1)
            node.engine.snapshots.newest = Snapshot(
                last: TestEngine.id(1, 1), cluster: TestEngine.cluster,
                configuration: LoggedMembership(id: TestEngine.id(1, 1), membership: TestEngine.three), size: 10_000)
            node.updateCondition { $0.logCapacity = capacity }
            // More than 50 bytes.
            node.receive(node.append(1, after: TestEngine.id(1, 1), [1, 1], commit: 3))
            node.persist()
            #expect((node.engine.snapshots.taking != nil) == isSmall)
        }
    }

    @Test(
        "A large state waits for a log of one to four times its size, and longer without a multiple (S6, S12)",
        arguments: [(2, 1, 256), (8, 32, 256), (100, 192, 256), (400, 400, 500)] as [(UInt64, UInt64, UInt64)])
    func worthIt(state: UInt64, atMultiple: UInt64, anywhere: UInt64) throws {
        func isTaken(after bytes: UInt64, atMultiple: Bool) throws -> Bool {
            var options = RaftOptions()
            options.snapshotEntries = atMultiple ? 2 : 100
            var node = try TestEngine(commit: 1, options: options)
            node.engine.snapshots.newest = Snapshot(
                last: TestEngine.id(1, 1), cluster: TestEngine.cluster,
                configuration: LoggedMembership(id: TestEngine.id(1, 1), membership: TestEngine.three),
                size: state << 20)
            node.engine.log.appendedBytes += bytes
            node.receive(node.append(1, after: TestEngine.id(1, 1), [1], commit: 2))
            node.persist()
            return node.engine.snapshots.taking != nil
        }
        for (mebibytes, isMultiple) in [(atMultiple, true), (anywhere, false)] {
            #expect(try !isTaken(after: mebibytes << 20 - 1000, atMultiple: isMultiple))
            #expect(try isTaken(after: mebibytes << 20, atMultiple: isMultiple))
        }
    }

    @Test("A snapshot that failed is not tried again for each entry (D14)")
    func failed() throws {
        var node = try TestEngine(commit: 1)
        node.updateCondition { $0.logCapacity = 400 }
        node.receive(node.append(1, after: TestEngine.id(1, 1), [1, 1], commit: 3))
        node.persist()
        let taking = try #require(node.engine.snapshots.taking)
        node.step(.snapshotTaken(taking.order, .failed("no space")))
        node.receive(node.append(1, after: TestEngine.id(3, 1), [1], commit: 4, sequence: 2))
        node.persist()
        #expect(node.engine.applySubmitted == 4 && node.engine.snapshots.taking == nil)
    }

    // MARK: During the installation of the leader's snapshot

    /// A snapshot that the leader of term 2 sends.
    private static let sent = Snapshot(
        last: LogID(term: 2, index: 5), cluster: TestEngine.cluster,
        configuration: LoggedMembership(id: LogID(term: 1, index: 1), membership: TestEngine.three), size: 4)

    private func receiveSnapshot(_ node: inout TestEngine) {
        let snapshot = Self.sent
        for (offset, bytes) in [(UInt64(0), []), (0, [1, 2, 3, 4])] as [(UInt64, [UInt8])] {
            node.receive(
                .installSnapshot(
                    InstallSnapshot(term: 2, attempt: 1, snapshot: snapshot, offset: offset, bytes: bytes)))
            node.step(
                .snapshotReceived(snapshot.id, written: UInt64(bytes.count), isWhole: !bytes.isEmpty))
        }
    }

    @Test("A snapshot is reported as installed only in a durable term (V14)")
    func installedInDurableTerm() throws {
        var node = try TestEngine(commit: 1)
        func offer(_ term: Term, from leader: UInt64) -> Effects {
            node.receive(
                .installSnapshot(InstallSnapshot(term: term, attempt: 1, snapshot: Self.sent, offset: 0, bytes: [])),
                from: leader)
        }
        func installed(_ effects: Effects) -> [Term] {
            effects.contents.compactMap { message in
                guard case .installSnapshotReply(let reply) = message, case .installed = reply.outcome else {
                    return nil
                }
                return reply.term
            }
        }
        receiveSnapshot(&node)
        node.persist()
        // While the state machine restores the snapshot, the next leader sends a request, and its term is not durable
        // yet.
        node.receive(node.append(3, after: LogID(term: 3, index: 10)), from: 3)
        #expect(installed(node.step(.applied(through: 5))).isEmpty)
        #expect(installed(offer(3, from: 3)).isEmpty)
        node.persist()
        #expect(installed(offer(3, from: 3)) == [3])
        // The same holds if the snapshot is the leader's first message.
        #expect(installed(offer(4, from: 2)).isEmpty)
        node.persist()
        #expect(installed(offer(4, from: 2)) == [4])
    }

    @Test("A call during the installation of the leader's snapshot returns that snapshot (W1, S9)")
    func callDuringInstallation() throws {
        var node = try TestEngine(commit: 1)
        receiveSnapshot(&node)
        #expect(node.engine.snapshots.installing != nil)
        #expect(node.step(.snapshotRequested(CallID(rawValue: 1), compacts: true)).outcomes.isEmpty)
        #expect(node.persist().outcomes.isEmpty)
        #expect(node.step(.applied(through: 5)).outcomes == [.snapshotTaken(Self.sent, purged: 5)])
    }

    @Test("If the leader's snapshot is later than the one being taken, calls return the leader's (W1, S9)")
    func overtakenCall() throws {
        for isInstalled in [true, false] {
            var node = try TestEngine(commit: 1)
            node.step(.snapshotRequested(CallID(rawValue: 1), compacts: true))
            let taking = try #require(node.engine.snapshots.taking)
            var own = Self.sent
            own.last = taking.last
            receiveSnapshot(&node)
            var outcomes: [CallOutcome] = []
            func install() {
                outcomes += node.persist().outcomes
                outcomes += node.step(.applied(through: 5)).outcomes
            }
            if isInstalled { install() }
            outcomes += node.step(.snapshotTaken(taking.order, .taken(own))).outcomes
            if !isInstalled { install() }
            #expect(outcomes == [.snapshotTaken(Self.sent, purged: 5)])
        }
    }
}
