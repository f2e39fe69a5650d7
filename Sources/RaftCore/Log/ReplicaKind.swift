import RaftMembership

/// The kind of replica that a log is: full, or a witness's without command bodies (rule X2). All commands in a log are
/// of the same kind.
package enum ReplicaKind: String, Hashable, Sendable {
    /// Complete entries.
    case whole
    /// Only kind, term and index of each entry, as a witness keeps them.
    case positions
}

extension EntryKind {
    /// Whether the entry has a body that witnesses leave out. They need configurations, and other kinds have none.
    package var hasBody: Bool { self == .command || self == .session }
}

extension EntryBatch {
    /// Returns whether the entry at `position` was stored without its body.
    package func isWithoutBody(at position: Int) -> Bool {
        guard !isPlain else { return false }
        return withUnsafeBytes(ofEntryAt: position) {
            UInt16(littleEndian: $0.loadUnaligned(fromByteOffset: 2, as: UInt16.self)) & EntryHeader.withoutBody != 0
        }
    }

    /// Returns the first entry that does not match the kind `replicaKind`.
    func firstEntry(notOf replicaKind: ReplicaKind) -> LogID? {
        (0..<count).first { kind(at: $0).hasBody && isWithoutBody(at: $0) != (replicaKind == .positions) }.map(id)
    }

    /// The kind of replica that these entries are; nil without commands.
    var replicaKind: ReplicaKind? {
        (0..<count).first { kind(at: $0).hasBody }.map { isWithoutBody(at: $0) ? .positions : .whole }
    }

    /// Returns these entries without bodies, as a witness keeps them.
    package func withoutBodies() -> EntryBatch {
        var builder = EntryBatchBuilder(
            firstIndex: firstIndex, capacity: count * EntryHeader.size, count: count)
        for position in 0..<count {
            let kind = kind(at: position)
            guard !kind.hasBody else {
                builder.appendWithoutBody(kind, term: term(at: position))
                continue
            }
            builder.append(
                kind, term: term(at: position), extensions: extensionBytes(at: position),
                payload: withPayload(at: position) { [UInt8]($0) })
        }
        return builder.finish()
    }

    private func extensionBytes(at position: Int) -> [UInt8] {
        withUnsafeBytes(ofEntryAt: position) { raw in
            let length = Int(UInt32(littleEndian: raw.loadUnaligned(fromByteOffset: 24, as: UInt32.self)))
            return [UInt8](raw[EntryHeader.size..<EntryHeader.size + length])
        }
    }
}

extension Snapshot {
    /// Whether this is a witness's snapshot, with position and configuration only. The body of any other snapshot has a
    /// header and is therefore never empty, unless the state machine holds it.
    package var isWithoutBody: Bool { size == 0 && !isInState }

    /// Returns this snapshot without its body, as a witness keeps it.
    func withoutBody() -> Snapshot { Snapshot(last: last, cluster: cluster, configuration: configuration) }

    var replicaKind: ReplicaKind { isWithoutBody ? .positions : .whole }
}
