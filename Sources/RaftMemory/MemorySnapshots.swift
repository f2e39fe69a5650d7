import RaftCore
import RaftMembership
import Synchronization

/// Stores bodies of snapshots in memory.
final class MemorySnapshots: SnapshotStore {
    private struct Bodies {
        var finished: [SnapshotID: [UInt8]] = [:]
        /// The body that is being received.
        var partial: (id: SnapshotID, bytes: [UInt8])?
    }

    private let bodies = Mutex(Bodies())

    func create() throws -> any SnapshotWriter { Writer(store: self, receiving: nil, bytes: []) }

    func resume(_ snapshot: Snapshot) throws -> any SnapshotWriter {
        let bytes: [UInt8] = bodies.withLock { bodies in
            if let partial = bodies.partial, partial.id == snapshot.id { return partial.bytes }
            bodies.partial = nil
            return []
        }
        return Writer(store: self, receiving: snapshot.id, bytes: bytes)
    }

    func open(_ snapshot: SnapshotID) throws -> any SnapshotReader {
        guard let bytes = bodies.withLock({ $0.finished[snapshot] }) else {
            throw StorageError(.missing, "there is no snapshot \(snapshot)")
        }
        return Reader(bytes)
    }

    func isFinished(_ snapshot: SnapshotID) -> Bool { bodies.withLock { $0.finished[snapshot] != nil } }

    /// Removes the bodies that `snapshot` supersedes. A later one may be finished and not yet named.
    func removeSuperseded(by snapshot: SnapshotID) {
        bodies.withLock { bodies in
            bodies.finished = bodies.finished.filter { id, _ in id == snapshot || id.last.index > snapshot.last.index }
        }
    }

    private final class Writer: SnapshotWriter {
        private let store: MemorySnapshots
        private let receiving: SnapshotID?
        private let bytes: Mutex<[UInt8]>

        init(store: MemorySnapshots, receiving: SnapshotID?, bytes: [UInt8]) {
            self.store = store
            self.receiving = receiving
            self.bytes = Mutex(bytes)
        }

        var size: UInt64 { bytes.withLock { UInt64($0.count) } }

        func append(_ more: UnsafeRawBufferPointer) throws { bytes.withLock { $0.append(contentsOf: more) } }

        func finish(as snapshot: Snapshot) throws {
            let all = bytes.withLock { bytes in
                defer { bytes = [] }
                return bytes
            }
            store.bodies.withLock { bodies in
                bodies.finished[snapshot.id] = all
                if receiving != nil { bodies.partial = nil }
            }
        }

        func discard() {
            bytes.withLock { $0 = [] }
            if receiving != nil { store.bodies.withLock { $0.partial = nil } }
        }

        deinit {
            guard let receiving else { return }
            let left = bytes.withLock { $0 }
            guard !left.isEmpty else { return }
            store.bodies.withLock { $0.partial = (receiving, left) }
        }
    }

    private final class Reader: SnapshotReader {
        private let bytes: [UInt8]

        init(_ bytes: [UInt8]) { self.bytes = bytes }

        func read(at offset: UInt64, count: Int) throws -> [UInt8] {
            guard offset < UInt64(bytes.count) else { return [] }
            return Array(bytes[Int(offset)...].prefix(count))
        }
    }
}
