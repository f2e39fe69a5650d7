package import RaftCore
package import RaftMembership

/// The leader's answer to a request for entries.
package struct LogPage: Hashable, Sendable {
    /// The size of the entries in one answer, unless the first one alone is larger.
    package static let maximumBytes = 1 << 20

    package var cluster: ClusterID
    package var term: Term
    /// A random number of the leader's process. A term can be used twice if disks are set back.
    package var run: UInt64
    /// The last index that was removed from the log.
    package var purgedIndex = LogIndex.zero
    /// The last index that the leader knows to be committed, and has on its own disk (rule D6).
    package var commitIndex = LogIndex.zero
    package var lastIndex = LogIndex.zero
    /// The leader's `RaftOptions.logRetained`.
    package var retained: UInt64 = 0
    /// The entries from the requested index on; empty if that one is purged or not committed.
    package var entries = EntryBatch.empty

    package init(cluster: ClusterID, term: Term, run: UInt64) {
        self.cluster = cluster
        self.term = term
        self.run = run
    }

    package func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 68 + entries.byteCount)
        for number in [cluster.high, cluster.low, term.rawValue, run] { writer.write(number) }
        for index in [purgedIndex, commitIndex, lastIndex] { writer.write(index.rawValue) }
        writer.write(retained)
        writer.write(UInt32(entries.count))
        entries.withUnsafeBytes { writer.write($0) }
        return writer.bytes
    }

    init(decoding bytes: UnsafeRawBufferPointer, from index: LogIndex) throws {
        var reader = ByteReader(bytes)
        cluster = ClusterID(high: try reader.read(), low: try reader.read())
        term = Term(try reader.readBounded())
        run = try reader.read()
        purgedIndex = LogIndex(try reader.readBounded())
        commitIndex = LogIndex(try reader.readBounded())
        lastIndex = LogIndex(try reader.readBounded())
        retained = try reader.read()
        let count = Int(try reader.read(UInt32.self))
        let rest = [UInt8](try reader.readRaw(reader.remaining))
        entries = try EntryBatch(verifying: rest, firstIndex: index, count: count)
    }
}

extension RaftClient {
    /// Returns the leader's committed entries from `index` on; for zero, only the bounds of its log.
    package func entries(from index: LogIndex) async throws(RaftError) -> LogPage {
        let bytes = try await perform(ClientRequest(.entries(from: index))) { $0.bytes }
        do { return try bytes.withUnsafeBytes { try LogPage(decoding: $0, from: index) } } catch {
            throw RaftError(.notSupported, "cannot read an entry from \(index) on: \(error); use the nodes' release")
        }
    }
}
