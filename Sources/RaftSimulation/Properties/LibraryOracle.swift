import RaftCore
import RaftMembership

/// The library that must apply each entry (rule C17). It is computed from the committed entries alone.
struct LibraryOracle {
    /// The libraries after the entry at `since`.
    struct Use {
        var used: String
        var next: String?
        var since: LogIndex

        var latest: String { next ?? used }
    }

    /// The changes so far, oldest first.
    private var uses: [Use] = []

    /// The library that the first leader has recorded.
    var first: String? { uses.first?.used }

    func use(after index: LogIndex) -> Use? { uses.last { $0.since <= index } }

    /// Returns the first entry after which a member with this library can apply all later ones.
    func firstIndex(admitting library: String) -> LogIndex {
        guard let other = uses.lastIndex(where: { $0.used != library && $0.next != library }) else { return .zero }
        return uses[min(other + 1, uses.count - 1)].since
    }

    /// Reads the next committed entry, and returns the step of a switch that it is.
    mutating func record(_ entry: EntryBatch) -> CoveragePoint? {
        guard entry.kind(at: 0) == .session, case .library(let change) = entry.controlCommand(at: 0) else { return nil }
        let index = entry.firstIndex
        guard let use = uses.last else {
            if case .first(let library) = change { uses.append(Use(used: library, since: index)) }
            return nil
        }
        switch change {
        case .begin(let library) where library != use.used && library != use.next:
            uses.append(Use(used: use.used, next: library, since: index))
            return .switchBegun
        case .cancel where use.next != nil:
            uses.append(Use(used: use.used, since: index))
            return .switchCancelled
        case .end(use.since) where use.next != nil:
            uses.append(Use(used: use.latest, since: index))
            return .switchEnded
        default: return nil
        }
    }
}

extension SafetyProperties {
    func library(after index: LogIndex) -> LibraryOracle.Use? { libraries.use(after: index) }

    /// Returns whether the command at `index` must be refused, because the cluster is switching its library.
    func isSwitching(at index: LogIndex) -> Bool { library(after: index)?.next != nil }

    /// Checks that a command is applied with the library in use, and not during a switch.
    func checkLibrary(at index: LogIndex, on process: SimulatedProcess) {
        guard let own = process.library else { return }
        let id = process.node.id
        guard let use = library(after: index) else {
            return fail("C17", "node \(id) applies the command at \(index), but no library is recorded")
        }
        if let next = use.next {
            fail("C17", "node \(id) applies the command at \(index) during the switch to \(next)")
        } else if use.used != own {
            fail("C17", "node \(id) applies the command at \(index) with \(own), but the cluster uses \(use.used)")
        }
    }

    /// Checks that a state is synced at a change of the library, before the node acts on it.
    func checkSync(of use: LibraryUse, on node: SimulatedNode) {
        guard node.process?.hasPostponedSync == false else { return }
        let synced = node.disk.database.synced.position
        if synced < use.since {
            fail("C17", "\(node.id) reports the library of entry \(use.since), but has synced its state at \(synced)")
        }
    }
}
