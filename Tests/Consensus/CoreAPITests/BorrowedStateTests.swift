import RaftMembership
import RaftMemory
import RaftTracing
import Synchronization
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// A state machine whose output is 1 if the command has copied its array, and else 0.
private struct Cells: StateMachine {
    var cells = [Int](repeating: 0, count: 100)
    let isInline: Bool

    mutating func apply(_ command: UInt8, at entry: EntryPosition) -> Int {
        let before = cells.withUnsafeBytes { UInt(bitPattern: $0.baseAddress) }
        cells[0] += 1
        return before == cells.withUnsafeBytes { UInt(bitPattern: $0.baseAddress) } ? 0 : 1
    }

    static func encodeCommand(_ command: UInt8, into bytes: inout [UInt8]) { bytes.append(command) }
    static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> UInt8 { bytes[0] }
}

@Suite("Reads beside commands", .timeLimit(.minutes(1)))
struct BorrowedStateTests {
    /// The read of a task that runs when the test says so.
    private final class Read: TypedRead<Cells>, @unchecked Sendable {
        let state = Mutex<BorrowedState<Cells>?>(nil)

        override func end(with machine: Cells, _ proof: ReadProof) {
            state.withLock { $0 = BorrowedState(machine, among: borrowers) }
        }

        func run<Value>(_ body: (Cells) -> Value) -> Value? { state.withLock { $0.take() }?.use(body) }
    }

    private struct Node {
        let bench: DriverBench

        init(isInline: Bool, options: RaftOptions = RaftOptions()) throws {
            bench = try DriverBench(commitsInstantly: true, options: options, machine: Cells(isInline: isInline))
            bench.lead()
            // The first command copies the array of the initial state.
            write()
        }

        /// The outputs of the later commands.
        var copies: [Int] { Array(bench.proposals.values.dropFirst()) }

        func settle() {
            for _ in 0..<3 {
                bench.settle()
                bench.environment.pool.run()
            }
        }

        func write() {
            bench.propose(0)
            settle()
        }

        func read(settles: Bool = true) -> Read {
            let read = Read(.linearizable)
            bench.driver.mailbox.post(read: read, by: .task)
            if settles { settle() } else { bench.environment.driver.run() }
            return read
        }

        func pass(_ nanoseconds: UInt64) {
            let end = bench.environment.now() + nanoseconds
            while let alarm = bench.environment.driver.alarm, alarm <= end {
                bench.ring()
                settle()
            }
            bench.environment.set(end)
        }
    }

    @Test("A command waits for the tasks that have the state, and copies nothing (P14)", arguments: [false, true])
    func waits(isInline: Bool) throws {
        let node = try Node(isInline: isInline)
        let reads = [node.read(), node.read()]
        node.write()
        for read in reads {
            #expect(node.copies == [])
            #expect(read.run { $0.cells[0] } == 1)
            node.settle()
        }
        #expect(node.copies == [0])
    }

    #if TestBuild
    @Test("A command that copies the state beside a quick read is noticed (P14)", arguments: [false, true])
    func caughtCopy(isInline: Bool) throws {
        try check((.ignoreBorrowers, { try Self.copiesBesideRead(isInline: isInline, $0) == [0] }))
    }

    private static func copiesBesideRead(isInline: Bool, _ options: RaftOptions) throws -> [Int] {
        let node = try Node(isInline: isInline, options: options)
        let read = node.read()
        node.write()
        _ = read.run { $0.cells[0] }
        node.settle()
        return node.copies
    }
    #endif

    @Test("Later reads do not prolong the wait, and see the command (P14, R1)", arguments: [false, true])
    func laterRead(isInline: Bool) throws {
        let node = try Node(isInline: isInline)
        let first = node.read()
        node.write()
        let second = node.read()
        #expect(first.run { $0.cells[0] } == 1)
        node.settle()
        #expect(node.copies == [0])
        #expect(second.run { $0.cells[0] } == 2)
    }

    @Test("A read that is queued before a command gets the state after it (P14)")
    func queuedTogether() throws {
        let node = try Node(isInline: false)
        let read = node.read(settles: false)
        node.bench.propose(0)
        node.bench.environment.driver.run()
        node.settle()
        #expect(node.copies == [0])
        #expect(read.run { $0.cells[0] } == 2)
    }

    @Test("A slow closure costs one timeout and one copy, and keeps its state (P14)", arguments: [false, true])
    func slowClosure(isInline: Bool) throws {
        let node = try Node(isInline: isInline)
        let seen = node.read().run { state in
            node.write()
            #expect(node.copies == [])
            node.pass(Borrowers.closureTimeout)
            #expect(node.copies == [1])
            #expect(node.read().run { $0.cells[0] } == 2)
            node.write()
            return state.cells[0]
        }
        #expect(seen == 1)
        #expect(node.copies == [1, 0])
    }

    @Test("A task without a thread delays a command only until the timeout (P14)", arguments: [false, true])
    func noThread(isInline: Bool) throws {
        let node = try Node(isInline: isInline)
        let read = node.read()
        node.write()
        node.pass(Borrowers.startTimeout - Borrowers.closureTimeout)
        #expect(node.copies == [])
        node.pass(Borrowers.closureTimeout)
        #expect(node.copies == [1])
        #expect(read.run { $0.cells[0] } == 1)
    }

    @Test("A task that drops its copy unused ends the wait (P14, W13)", arguments: [false, true])
    func cancelled(isInline: Bool) throws {
        let node = try Node(isInline: isInline)
        let read = node.read()
        node.write()
        read.state.withLock { $0 = nil }
        node.settle()
        #expect(node.copies == [0])
    }

    @Test("A shutdown during the wait applies the command (P14, W1)", arguments: [false, true])
    func shutdown(isInline: Bool) throws {
        let node = try Node(isInline: isInline)
        let read = node.read()
        node.write()
        _ = node.bench.stop()
        node.pass(Borrowers.startTimeout)
        #expect(node.copies == [1])
        #expect(node.bench.storage.isClosed)
        #expect(read.run { $0.cells[0] } == 1)
    }

    @Test("Tasks that read all the time starve no command, and see each one (P14, R1)", arguments: [false, true])
    func tasks(isInline: Bool) async throws {
        let node = try await Raft.start(
            Cells(isInline: isInline), as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()),
            tracer: .silent)
        try await node.bootstrap([1: "memory:1"])
        let readers = (0..<4).map { _ in Task { while true { _ = try await node.read { $0.cells[7] } } } }
        for count in 1...100 {
            _ = try await node.propose(0)
            #expect(try await node.read { $0.cells[0] } == count)
        }
        for reader in readers { reader.cancel() }
        await node.shutdown()
    }
}
