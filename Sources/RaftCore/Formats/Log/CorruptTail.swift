package import RaftMembership

/// The suffix of a log that starts at its first corrupt entry (rule D3).
///
/// No entry in it is applied, served or acknowledged until a leader has resent it. The node keeps it, because it may
/// have acknowledged these entries: when a candidate asks for a vote, its log is compared with the end of this tail.
package struct CorruptTail: Hashable, Sendable {
    /// A run of entries that have the same term or cannot be read.
    package struct Span: Hashable, Sendable {
        package var firstIndex: LogIndex
        /// The term of the entries; nil if it is unknown.
        package var term: Term?
    }

    /// The runs, without gaps. Neighbours have different terms.
    package private(set) var spans: [Span] = []
    package private(set) var lastIndex: LogIndex
    /// The term of the last entry; nil if it is unknown.
    package private(set) var lastTerm: Term?
    /// The position of this node's own snapshot if its body is lost: entries up to here come back only with a snapshot.
    /// Zero if the body is intact.
    package private(set) var lostSnapshot = LogIndex.zero
    /// The base of the log in storage, if entries before it are lost with the snapshot. The log is never cut below it.
    private(set) var base = LogIndex.zero

    /// The limit for runs. Only a badly corrupted disk has more.
    static let maximumSpans = 10_000

    /// Creates an empty tail.
    /// - Parameter intact: The last entry before the first corrupt one.
    init(after intact: LogIndex) { lastIndex = intact }

    /// Creates the tail of a log whose snapshot has lost its body. The entries that it covered are missing, and the
    /// later ones cannot be used without it.
    init(of terms: TermRuns, lostSnapshot index: LogIndex) {
        lastIndex = .zero
        lostSnapshot = index
        base = terms.base.index
        append(nil, count: terms.base.index - .zero)
        append(terms)
        lastTerm = terms.last.term
    }

    package var firstIndex: LogIndex { spans.first?.firstIndex ?? lastIndex.next }
    package var isEmpty: Bool { spans.isEmpty }
    /// Whether all entries can be read, so that only the entry before them is in doubt.
    package var isReadable: Bool { spans.allSatisfy { $0.term != nil } }
    /// The last position of the log; nil if its term is unknown.
    package var last: LogID? { lastTerm.map { LogID(term: $0, index: lastIndex) } }

    mutating func append(_ term: Term?, count: Int = 1) {
        guard count > 0 else { return }
        if spans.isEmpty || spans[spans.count - 1].term != term {
            spans.append(Span(firstIndex: lastIndex.next, term: term))
        }
        lastIndex = lastIndex + count
        lastTerm = term
    }

    /// Appends those runs of `terms` that are not in this tail yet.
    mutating func append(_ terms: TermRuns) {
        for (position, run) in terms.runs.enumerated() {
            let end = position + 1 < terms.runs.count ? terms.runs[position + 1].firstIndex : terms.last.index.next
            append(run.term, count: end - max(run.firstIndex, lastIndex.next))
        }
    }

    /// Appends a tail that begins where this one ends.
    mutating func append(_ other: CorruptTail) {
        for (position, span) in other.spans.enumerated() {
            let end = position + 1 < other.spans.count ? other.spans[position + 1].firstIndex : other.lastIndex.next
            append(span.term, count: end - span.firstIndex)
        }
        if let last = other.last {
            vouch(for: last)
        }
    }

    /// Sets the last position, which the storage knows independently of the entry.
    mutating func vouch(for last: LogID) {
        if last.index > lastIndex {
            append(nil, count: last.index - lastIndex)
        }
        lastTerm = last.term
    }

    /// Returns the term at `index`; nil if it is outside this tail or cannot be read.
    package func term(at index: LogIndex) -> Term? {
        guard index <= lastIndex, let at = spans.lastIndex(where: { $0.firstIndex <= index }) else { return nil }
        if index == lastIndex { return lastTerm }
        return spans[at].term
    }

    /// Returns the term of the first readable entry after `index`.
    func nextTerm(after index: LogIndex) -> Term? {
        guard index < lastIndex else { return nil }
        for (position, span) in spans.enumerated() where span.term != nil {
            let end = position + 1 < spans.count ? spans[position + 1].firstIndex.previous : lastIndex
            if end > index { return span.term }
        }
        return lastTerm
    }

    /// Returns the index of the first entry in `batch` that diverges from the known entries of this tail. From there on
    /// this tail has nothing in common with the sender's log.
    func conflict(with batch: EntryBatch) -> LogIndex? {
        for position in 0..<batch.count {
            let id = batch.id(at: position)
            guard id.index <= lastIndex else { return nil }
            if let term = term(at: id.index), term != id.term { return id.index }
        }
        let last = batch.id(at: batch.count - 1)
        // Terms never decrease, so a later entry with a lower term did not follow this one.
        if let next = nextTerm(after: last.index), next < last.term { return last.index.next }
        return nil
    }

    /// Returns whether the entries after `last` may have followed a different entry, where `last` has replaced an
    /// unreadable one. Entries of one term come from one leader, which has them in this order. An entry of a later term
    /// may follow either, and so may an entry that is unreadable now but perhaps not after the next start.
    func isInDoubt(behind last: LogID) -> Bool {
        guard let next = term(at: last.index.next) else { return true }
        return next > last.term
    }

    /// Removes the entries up to `index`, which are valid again.
    mutating func removeFirst(through index: LogIndex) {
        guard index >= firstIndex else { return }
        guard index < lastIndex else {
            spans = []
            return
        }
        while spans.count > 1, spans[1].firstIndex <= index.next {
            spans.removeFirst()
        }
        spans[0].firstIndex = index.next
        if index >= lostSnapshot {
            lostSnapshot = .zero
        }
    }
}

extension CorruptTail: CustomStringConvertible {
    /// The unreadable entries, or all if every entry can be read: `entries 7 to 9, 12`.
    package var description: String {
        let isReadable = isReadable
        var parts: [String] = []
        for (position, span) in spans.enumerated() where span.term == nil || isReadable {
            let end = position + 1 < spans.count ? spans[position + 1].firstIndex.previous : lastIndex
            parts.append(span.firstIndex == end ? "\(end)" : "\(span.firstIndex) to \(end)")
        }
        let more = parts.count > 8 ? " and \(parts.count - 8) more" : ""
        return "entries \(parts.prefix(8).joined(separator: ", "))\(more)"
    }
}
