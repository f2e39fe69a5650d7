package import RaftMembership

/// A run of consecutive entries with the same term.
package struct TermRun: Hashable, Sendable {
    package var firstIndex: LogIndex
    package var term: Term

    package init(firstIndex: LogIndex, term: Term) {
        self.firstIndex = firstIndex
        self.term = term
    }
}

/// The run-length encoded terms of the whole log, so that the consistency check (§5.3) never reads storage.
///
/// `base` is the position before the first entry: zero, or the end of the snapshot. `last` equals `base` while the log
/// is empty (rule L12).
package struct TermRuns: Hashable, Sendable {
    package private(set) var base: LogID
    package private(set) var last: LogID
    package private(set) var runs: [TermRun]

    package init(base: LogID = .zero) {
        self.base = base
        last = base
        runs = []
    }

    /// Returns the term at `index`; nil if the index is compacted or past the end, never term 0 for those (rule L4).
    package func term(at index: LogIndex) -> Term? {
        if index == base.index { return base.term }
        guard index > base.index, index <= last.index else { return nil }
        return runs[run(holding: index)].term
    }

    /// Returns the last index whose term is at most `term`; the base if there is none.
    package func lastIndex(withTermAtMost term: Term) -> LogIndex {
        for position in runs.indices.reversed() where runs[position].term <= term {
            return position + 1 < runs.count ? runs[position + 1].firstIndex.previous : last.index
        }
        return base.index
    }

    package mutating func append(_ id: LogID) {
        precondition(id.index == last.index.next && id.term >= last.term, "entries are appended in order")
        if runs.last?.term != id.term {
            runs.append(TermRun(firstIndex: id.index, term: id.term))
        }
        last = id
    }

    /// Appends `count` entries of one term.
    package mutating func append(term: Term, count: Int) {
        guard count > 0 else { return }
        append(LogID(term: term, index: last.index.next))
        last.index = last.index + (count - 1)
    }

    /// Removes the entries after `index`, which must not be below the base.
    package mutating func truncate(after index: LogIndex) {
        precondition(index >= base.index, "the log is never cut below its base")
        guard index < last.index else { return }
        while let run = runs.last, run.firstIndex > index {
            runs.removeLast()
        }
        last = LogID(term: runs.last?.term ?? base.term, index: index)
    }

    /// Removes the entries up to `position`, which becomes the base (§7). If the position is past the end, or the log
    /// has a different entry there, the log becomes empty.
    package mutating func purge(through position: LogID) {
        guard position.index > base.index else { return }
        guard term(at: position.index) == position.term else {
            self = TermRuns(base: position)
            return
        }
        let kept = run(holding: position.index)
        runs.removeFirst(kept)
        base = position
        if position.index == last.index {
            runs = []
        } else if runs[0].firstIndex <= position.index {
            let hasMore = runs.count > 1 ? runs[1].firstIndex > position.index.next : true
            if hasMore {
                runs[0].firstIndex = position.index.next
            } else {
                runs.removeFirst()
            }
        }
    }

    private func run(holding index: LogIndex) -> Int {
        // A binary search for the last run that begins at or before the index. Most look-ups ask for the end of the
        // log.
        var low = 0
        var high = runs.count - 1
        if runs[high].firstIndex <= index { return high }
        while low < high {
            let middle = (low + high + 1) / 2
            if runs[middle].firstIndex <= index {
                low = middle
            } else {
                high = middle - 1
            }
        }
        return low
    }
}
