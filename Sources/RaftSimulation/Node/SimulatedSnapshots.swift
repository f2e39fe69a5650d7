import RaftCore
import RaftMembership
import RaftTesting

/// Snapshot bodies on the disk of one process. Finished bodies are durable. After a crash, a part remains of a body
/// that was being received, and nothing of one that was being taken.
///
/// Unchecked, because a simulation is confined to one thread.
final class SimulatedSnapshots: SnapshotStore, @unchecked Sendable {
    private let process: SimulatedProcess

    init(process: SimulatedProcess) { self.process = process }

    func create() throws -> any SnapshotWriter { Writer(process, receiving: nil, []) }

    func resume(_ snapshot: Snapshot) throws -> any SnapshotWriter {
        let disk = process.node.disk
        guard let part = disk.image.part, part.id == snapshot.id else {
            return Writer(process, receiving: snapshot.id, [])
        }
        // The data was not synced.
        let kept = part.process == process.number ? part.bytes.count : disk.random.index(below: part.bytes.count + 1)
        if kept > 0 { process.cluster.world.coverage.add(.snapshotResumed) }
        return Writer(process, receiving: snapshot.id, Array(part.bytes.prefix(kept)))
    }

    func open(_ snapshot: SnapshotID) throws -> any SnapshotReader {
        guard let bytes = process.node.disk.image.bodies[snapshot] else {
            throw StorageError(.missing, "there is no snapshot \(snapshot)")
        }
        return Reader(process.node.disk, snapshot, bytes: bytes)
    }

    private final class Writer: SnapshotWriter, @unchecked Sendable {
        private let process: SimulatedProcess
        private let receiving: SnapshotID?
        private var bytes: [UInt8]

        init(_ process: SimulatedProcess, receiving: SnapshotID?, _ bytes: [UInt8]) {
            self.process = process
            self.receiving = receiving
            self.bytes = bytes
        }

        var size: UInt64 { UInt64(bytes.count) }

        func append(_ more: UnsafeRawBufferPointer) throws {
            try check()
            if receiving == nil, process.driver != nil, process.cluster.options.isStored {
                process.cluster.world.fail("S11", "\(process.node.id) writes its state on disk into a snapshot file")
            }
            bytes.append(contentsOf: more)
            if let receiving { process.node.disk.image.part = (receiving, bytes, process.number) }
        }

        func finish(as snapshot: Snapshot) throws {
            try check()
            process.node.disk.image.finish(snapshot.id, bytes)
        }

        func discard() {
            if receiving != nil, !process.isDead { process.node.disk.image.part = nil }
        }

        private func check() throws {
            guard process.passesBoundary() else { throw StorageError(.io, "the process is dead") }
            if process.node.disk.isFull { throw StorageError(.full, "no space left on device") }
        }
    }

    private final class Reader: SnapshotReader, @unchecked Sendable {
        private let disk: SimulatedDisk
        private let id: SnapshotID
        /// The body as it was when opened. Another may replace it on disk.
        private let bytes: [UInt8]

        init(_ disk: SimulatedDisk, _ id: SnapshotID, bytes: [UInt8]) {
            self.disk = disk
            self.id = id
            self.bytes = bytes
        }

        func read(at offset: UInt64, count: Int) throws -> [UInt8] {
            // It may have rotted since.
            let bytes = disk.image.bodies[id] ?? bytes
            guard offset < UInt64(bytes.count) else { return [] }
            return Array(bytes[Int(offset)...].prefix(count))
        }
    }
}
