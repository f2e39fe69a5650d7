import RaftMembership
import Synchronization
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Rule D3: the bodies of snapshots are verified while they are sent.
@Suite("Sending bodies of snapshots")
struct SnapshotCarrierTests {
    /// A store with one body, which the test can corrupt. It counts the open readers.
    private final class Store: SnapshotStore {
        struct State {
            var bytes: [UInt8]
            var open = 0
            var failure: StorageError?
        }
        let state: Mutex<State>

        init(_ bytes: [UInt8]) { state = Mutex(State(bytes: bytes)) }

        func create() throws -> any SnapshotWriter { throw StorageError(.misuse, "not here") }
        func resume(_ snapshot: Snapshot) throws -> any SnapshotWriter {
            throw StorageError(.misuse, "not here")
        }
        func open(_ snapshot: SnapshotID) throws -> any SnapshotReader { Reader(self) }

        final class Reader: SnapshotReader {
            private let store: Store

            init(_ store: Store) {
                self.store = store
                store.state.withLock { $0.open += 1 }
            }

            deinit { store.state.withLock { $0.open -= 1 } }

            func read(at offset: UInt64, count: Int) throws -> [UInt8] {
                try store.state.withLock { state in
                    if let failure = state.failure { throw failure }
                    return Array(state.bytes.dropFirst(Int(offset)).prefix(count))
                }
            }
        }
    }

    private final class Bench {
        let store: Store
        let serialQueue = ManualQueue()
        let throttle = SnapshotThrottle()
        let snapshot: Snapshot
        let carrier: SnapshotCarrier
        private let reports = Reports()

        final class Reports: Sendable {
            let list = Mutex<[String]>([])
        }

        init() {
            let bytes = (0..<100).map { UInt8($0) }
            store = Store(bytes)
            var snapshot = Snapshot(
                last: LogID(term: 1, index: 9), cluster: TestEngine.cluster,
                configuration: LoggedMembership(id: LogID(term: 1, index: 1), membership: TestEngine.three), size: 100)
            snapshot.checksum = CRC32C.checksum(bytes)
            self.snapshot = snapshot
            let reports = reports
            carrier = SnapshotCarrier(store: store, serialQueue: serialQueue, throttle: throttle) {
                [snapshot] report in
                let line: String
                switch report {
                case .input(.snapshotRead(let bytes?, let offset, _, _)): line = "\(offset): \(bytes.count)"
                case .input(.snapshotCorrupt(_, let reason)):
                    line = reason == "\(snapshot.corrupt)" ? "corrupt" : "unreadable"
                default: line = "?"
                }
                reports.list.withLock { $0.append(line) }
            }
        }

        func read(at offset: UInt64, count: Int = 40) -> [String] {
            carrier.submit(.read(snapshot, offset: offset, count: count, peer: 2, attempt: 1))
            serialQueue.run()
            return reports.list.withLock { list in
                defer { list = [] }
                return list
            }
        }
    }

    @Test("A transfer pauses only while entries are appended, and needs no turn (S12)", arguments: [false, true])
    func throttled(isBusy: Bool) {
        let bench = Bench()
        _ = bench.read(at: 0)
        bench.throttle.load = SnapshotThrottle.Load(appendedBytes: isBusy ? 1 : 0, isInSlot: false)
        #expect(bench.read(at: 40, count: SnapshotThrottle.pieceBytes) == ["40: 60"])
        #expect(bench.serialQueue.pauses == (isBusy ? 1 : 0))
    }

    @Test("No peer gets the end of a corrupt body, wherever its transfer begins (D3)")
    func rotten() {
        let bench = Bench()
        #expect(bench.read(at: 0) == ["0: 40"] && bench.read(at: 40) == ["40: 40"] && bench.read(at: 80) == ["80: 20"])
        // Other peers may begin anywhere as long as the body is intact.
        #expect(bench.read(at: 0) == ["0: 40"] && bench.read(at: 80) == ["80: 20"] && bench.read(at: 40) == ["40: 40"])
        bench.store.state.withLock { $0.bytes[50] ^= 1 }
        #expect(bench.read(at: 0) == ["0: 40"] && bench.read(at: 40) == ["40: 40"] && bench.read(at: 80) == ["corrupt"])
        #expect(bench.read(at: 80) == ["corrupt"])
        // Parts that the peer has already received are verified too.
        let other = Bench()
        other.store.state.withLock { $0.bytes[0] ^= 1 }
        #expect(other.read(at: 80) == ["corrupt"])
        other.store.state.withLock { $0.bytes = Array($0.bytes.prefix(60)) }
        #expect(other.read(at: 0) == ["0: 40"] && other.read(at: 40) == ["40: 20"])
    }

    @Test("A body that is unreadable, missing or empty is reported (D3)")
    func unreadable() {
        let bench = Bench()
        bench.store.state.withLock { $0.failure = StorageError(.io, "Input/output error") }
        #expect(bench.read(at: 0) == ["unreadable"])
        bench.store.state.withLock { $0.failure = StorageError(.missing, "there is none") }
        #expect(bench.read(at: 0) == ["unreadable"])
        bench.store.state.withLock { $0 = Store.State(bytes: [], open: $0.open) }
        #expect(bench.read(at: 0) == ["corrupt"])
    }

    @Test("A body is open only while a peer receives it (D4)")
    func closed() throws {
        let bench = Bench()
        bench.carrier.submit(.keep(bench.snapshot.id, try bench.store.open(bench.snapshot.id)))
        #expect(bench.read(at: 0) == ["0: 40"] && bench.store.state.withLock { $0.open } == 1)
        bench.carrier.submit(.close(bench.snapshot.id))
        bench.serialQueue.run()
        #expect(bench.store.state.withLock { $0.open } == 0)
    }
}
