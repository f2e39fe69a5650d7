package import RaftCore
package import RaftMembership

/// A snapshot that a node has taken and offers as a backup.
///
/// Encoded as cluster name (string), kind of the state machine (string, empty if unknown), node (8), length of the
/// snapshot (4), `Snapshot.encoded()`.
package struct BackupOffer: Hashable, Sendable {
    /// The snapshot's position, configuration and cluster identity, and the size and checksum of its body.
    package var snapshot: Snapshot
    package var clusterName: String
    /// The kind of state machine, as named in the node's settings. Empty if unknown.
    package var machine: String
    package var node: NodeID

    package init(snapshot: Snapshot, clusterName: String, machine: String, node: NodeID) {
        self.snapshot = snapshot
        self.clusterName = clusterName
        self.machine = machine
        self.node = node
    }

    func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 256)
        writer.writeString(clusterName)
        writer.writeString(machine)
        writer.write(node.rawValue)
        writer.writeBlock(snapshot.encoded())
        return writer.bytes
    }

    static func decode(_ reader: inout ByteReader) throws(WireError) -> BackupOffer {
        let name = try reader.readString()
        let machine = try reader.readString()
        let node = NodeID(try reader.read())
        let length = Int(try reader.read(UInt32.self))
        do {
            let snapshot = try Snapshot(decoding: try reader.readRaw(length))
            return BackupOffer(snapshot: snapshot, clusterName: name, machine: machine, node: node)
        } catch let error as StorageError {
            throw WireError.badEntry(error)
        } catch {
            throw WireError.truncated(reader.offset)
        }
    }
}

extension ByteWriter {
    mutating func write(_ snapshot: SnapshotID) {
        write(snapshot.last.term.rawValue)
        write(snapshot.last.index.rawValue)
        write(snapshot.size)
        write(snapshot.checksum)
    }
}

extension ByteReader {
    mutating func readSnapshotID() throws(WireError) -> SnapshotID {
        let last = LogID(term: Term(try readBounded()), index: LogIndex(try readBounded()))
        return SnapshotID(last: last, size: try readBounded(), checksum: try read())
    }
}
