import RaftCore
import RaftMembership

/// A reference to one log in `LogTree`. Two logs are equal exactly when their handles are.
struct LogHandle: Hashable, Sendable {
    var number: Int32
    /// The log without entries.
    static let empty = LogHandle(number: 0)
}

/// Every log that an exploration has met, as a tree: each entry is the child of its predecessor. Equal logs share one
/// node of the tree. So a prefix is found by walking towards the root, and the Log Matching property (§5.3) is a
/// comparison of handles.
struct LogTree: Sendable {
    private struct Node {
        var parent: LogHandle
        var index: LogIndex
        var term: Term
        var entry: EntryBatch
        var fingerprint: UInt64
        /// The configuration in effect when this entry is the last one.
        var membership: Membership
    }

    private var nodes = [
        Node(parent: .empty, index: .zero, term: .zero, entry: .empty, fingerprint: 0, membership: Membership())
    ]
    private var handles: [UInt64: LogHandle] = [:]

    func last(of log: LogHandle) -> LogID { LogID(term: self[log].term, index: self[log].index) }
    func lastIndex(of log: LogHandle) -> LogIndex { self[log].index }
    /// Returns the log's fingerprint. It depends on the entries only and is equal in every process.
    func fingerprint(of log: LogHandle) -> UInt64 { self[log].fingerprint }

    /// Returns the log with the entries of `batch` appended.
    mutating func extend(_ log: LogHandle, by batch: EntryBatch) -> LogHandle {
        var log = log
        for position in 0..<batch.count {
            let entry = batch.slice(from: batch.firstIndex + position, maxCount: 1)
            var hasher = StableHasher(seed: self[log].fingerprint)
            entry.withUnsafeBytes { hasher.combine($0) }
            if let known = handles[hasher.value] {
                log = known
                continue
            }
            let id = entry.id(at: 0)
            let parent = log
            log = LogHandle(number: Int32(nodes.count))
            nodes.append(
                Node(
                    parent: parent, index: id.index, term: id.term, entry: entry, fingerprint: hasher.value,
                    membership: configuration(in: entry) ?? membership(of: parent)))
            handles[hasher.value] = log
        }
        return log
    }

    /// Returns the configuration in the entry, or nil if the entry is of another kind.
    private func configuration(in entry: EntryBatch) -> Membership? {
        guard entry.kind(at: 0) == .configuration else { return nil }
        return entry.withPayload(at: 0) { try? MembershipCodec.decode($0) }?.membership
    }

    // MARK: Configurations

    /// Returns the configuration that the log puts in effect (rule M2).
    func membership(of log: LogHandle) -> Membership { self[log].membership }

    /// Returns the position of the log's last configuration that satisfies `holds`.
    func lastConfiguration(of log: LogHandle, where holds: (Membership) -> Bool) -> LogIndex? {
        var log = log
        while log != .empty {
            if self[log].entry.kind(at: 0) == .configuration, holds(self[log].membership) { return self[log].index }
            log = self[log].parent
        }
        return nil
    }

    /// Returns the position of the configuration in effect.
    func lastConfiguration(of log: LogHandle) -> LogID {
        guard let index = lastConfiguration(of: log, where: { _ in true }),
            let prefix = prefix(of: log, through: index)
        else { return .zero }
        return last(of: prefix)
    }

    // MARK: Prefixes

    /// Returns the log up to and including `index`, or nil if the log is shorter.
    func prefix(of log: LogHandle, through index: LogIndex) -> LogHandle? {
        var log = log
        guard self[log].index >= index else { return nil }
        while self[log].index > index { log = self[log].parent }
        return log
    }

    func isPrefix(_ log: LogHandle, of other: LogHandle) -> Bool {
        log == other || prefix(of: other, through: self[log].index) == log
    }

    /// Returns the first difference between two logs, searched backwards from the end of the shorter one. Returns nil
    /// if one is a prefix of the other. `isMismatch` is true if the logs differ below an entry with equal index and
    /// term.
    func difference(_ one: LogHandle, _ other: LogHandle) -> (index: LogIndex, isMismatch: Bool)? {
        if one == other { return nil }
        let length = min(self[one].index, self[other].index)
        guard var first = prefix(of: one, through: length), var second = prefix(of: other, through: length) else {
            return nil
        }
        var found: LogIndex?
        while first != second {
            found = self[first].index
            if self[first].term == self[second].term { return (self[first].index, true) }
            first = self[first].parent
            second = self[second].parent
        }
        return found.map { ($0, false) }
    }

    /// Returns the entries of a log, oldest first.
    func entries(of log: LogHandle) -> [EntryBatch] {
        var entries: [EntryBatch] = []
        var log = log
        while log != .empty {
            entries.append(self[log].entry)
            log = self[log].parent
        }
        return entries.reversed()
    }

    func entries(of log: LogHandle, from first: LogIndex, through last: LogIndex) -> EntryBatch {
        EntryBatch.joining(entries(of: log).filter { (first...max(first, last)).contains($0.firstIndex) })
    }

    /// Returns the terms of a log as text, such as `1 2 2`.
    func describe(_ log: LogHandle) -> String {
        entries(of: log).map { "\($0.term(at: 0))" }.joined(separator: " ")
    }

    private subscript(_ log: LogHandle) -> Node {
        _read { yield nodes[Int(log.number)] }
    }
}
