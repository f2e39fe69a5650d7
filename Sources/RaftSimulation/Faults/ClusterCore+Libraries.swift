import RaftCore
import RaftMembership
import RaftTesting

// An operator who switches the library of a cluster, and makes mistakes (rule C17).
extension ClusterCore {
    /// Begins a switch, and then cancels it or restarts the nodes with the next library.
    func switchLibrary(_ fault: PlannedFault, on leader: SimulatedNode) {
        var random = SeededRandom(seed: fault.salt, of: .stateFaults)
        let use = properties.library(after: properties.lastCommitted)
        let next = use?.next.map(Self.number) ?? fault.number + 1
        let isCancelled = random.chance(250)
        let pauses = nodes.map { _ in random.next(in: 0...fault.span) }
        change(.begin("Library \(next)"), on: leader) { [unowned self] in
            guard isCancelled else {
                for (node, pause) in zip(nodes, pauses) {
                    world.after(pause) { [unowned self] in if !areFaultsOver { restart(node, with: next) } }
                }
                return
            }
            world.after(fault.span) { [unowned self] in change(.cancel, on: nodes.first(where: \.isLeader) ?? leader) }
        }
        // Not every call gets through, and a member that was behind may need the former library once more.
        endFault(after: 2 * fault.span + 2_000_000_000) { [unowned self] in
            if !areFaultsOver { restartWithRightLibraries() }
        }
    }

    func startWithWrongLibrary(_ node: SimulatedNode, _ fault: PlannedFault) {
        restart(node, with: fault.salt % 2 == 0 ? 0 : fault.number + 1)
        endFault(after: 2 * fault.span) { [unowned self] in if !areFaultsOver { restartWithRightLibraries() } }
    }

    /// Corrects the libraries of the core now, and from time to time until the run ends.
    func alignLibraries() {
        restartWithRightLibraries()
        world.after(3_000_000_000) { [unowned self] in alignLibraries() }
    }

    /// Gives every node the cluster's latest library, if a voter that is not quarantined can continue with that. The
    /// others then need its snapshot. Otherwise each node gets the library for its own next entry.
    private func restartWithRightLibraries() {
        guard let latest = properties.library(after: properties.lastCommitted)?.latest else { return }
        let first = properties.libraries.firstIndex(admitting: latest)
        let membership = properties.committedConfiguration.membership
        let nodes = nodes.filter { !areFaultsOver || $0.isInCore }
        let hasSource = nodes.contains { node in
            membership.voters.contains(node.id) && !membership.audit.isQuarantined(node.id)
                && membership.members.contains { $0.member.id == node.id && properties.isIntact($0.member) }
                && node.disk.database.synced.position >= first
                && node.disk.database.synced.position <= node.disk.image.last.index
        }
        for node in nodes {
            let own = properties.library(after: max(node.disk.database.committed.position, node.disk.image.base.index))
            restart(
                node, with: Self.number(of: hasSource ? latest : own?.latest ?? properties.libraries.first ?? latest))
        }
    }

    private func restart(_ node: SimulatedNode, with library: Int) {
        if node.library != library { world.trace.record(world.now, .event(node.id, "gets library \(library)")) }
        node.library = library
        guard let running = node.process?.library, Self.number(of: running) != library else { return }
        world.steers(.libraryCorrected, if: areFaultsOver)
        crash(node, restartAfter: 50_000_000)
    }

    private static func number(of library: String) -> Int { Int(library.drop { !$0.isNumber }) ?? 0 }

    private func change(
        _ change: LibraryChange, on node: SimulatedNode, succeeded: @escaping @Sendable () -> Void = {}
    ) {
        guard !areFaultsOver, let process = node.process else { return }
        let proposal = CallbackProposal<Void>(payload: [], session: .library(change), isRemote: true) { result in
            if case .success = result, !process.isDead { succeeded() }
        }
        process.driver?.submit(proposal: proposal)
    }
}
