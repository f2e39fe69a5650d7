#if Etcd
import NIOCore
import RaftCore
import RaftKeyValue

/// Follows the node for all watchers of the gateway.
///
/// After the node has applied commands, the hub takes one copy of the state machine, reads the new events once, and
/// passes them to the watchers of their keys. So the number of watchers does not matter to the node.
final class WatchHub {
    /// The size of the events in one reply, unless one revision has more.
    static var pageBytes: Int { 256 << 10 }
    /// The number of new revisions, and of matches of events and spans in a page, above which the watchers read the
    /// history by themselves. That is slower, but happens in steps between which other calls are served.
    private static var largestStep: (revisions: Revision, matches: Int) { (50_000, 200_000) }

    /// The time for passing new events on, after which the remaining watchers read the history by themselves.
    private static var longestStep: TimeAmount { .milliseconds(250) }

    /// The revision up to which the watchers have had their events, except for those that are behind.
    private(set) var revision: Revision = 0
    /// The number of the last read of the state. A read with a higher number begins later than now.
    private(set) var readNumber = 0
    /// The memory that all watchers count for.
    private(set) var bytes = 0

    private let node: LoopNode
    private let limits: Limits
    private var index = SpanIndex()
    private var groups: [ObjectIdentifier: WatchGroup] = [:]
    private var due = CircularBuffer<WatchGroup>()
    private var watchersWithPrevious = 0
    private var following: Task<Void, Never>?
    private var isReading = false
    private var readsAgain = false

    init(_ node: LoopNode, _ limits: Limits) {
        self.node = node
        self.limits = limits
    }

    // MARK: Members

    func add(_ group: WatchGroup) {
        groups[ObjectIdentifier(group)] = group
        guard following == nil else { return }
        let applied = NIOLoopBound(
            { [self] (reached: Revision?) in if reached ?? .max > revision { read() } }, eventLoop: node.loop)
        following = node.start { [outputs = node.raft.outputs] in
            for await event in outputs {
                if case .output(let output, _) = event {
                    applied.value(output.revision)
                } else {
                    applied.value(nil)
                }
            }
            // If the node has stopped, this read fails and ends the calls.
            applied.value(nil)
        }
        read()
    }

    func remove(_ group: WatchGroup) {
        groups[ObjectIdentifier(group)] = nil
        // The node does not collect outputs while they have no reader.
        if groups.isEmpty { following.take()?.cancel() }
    }

    func insert(_ watcher: Watcher) {
        index.insert(watcher)
        bytes += watcher.bytes
        if watcher.withPrevious { watchersWithPrevious += 1 }
    }

    func remove(_ watcher: Watcher) {
        index.remove(watcher)
        bytes -= watcher.bytes
        if watcher.withPrevious { watchersWithPrevious -= 1 }
    }

    func serveSoon(_ group: WatchGroup) {
        if !exchange(&group.isDue, with: true) { due.append(group) }
        read()
    }

    // MARK: Following the node

    /// Reads the state. One read at a time, so that the states come in order.
    private func read() {
        guard !groups.isEmpty else { return due.removeAll() }
        guard !exchange(&isReading, with: true) else { return readsAgain = true }
        readNumber += 1
        node.copyState(linearizable: false) { [self] result in
            switch result {
            case .success(let machine): serve(machine)
            case .failure(let error) where EtcdError(error) == .tooManyRequests:
                // Clients do not resume a watch that ends with this error.
                node.loop.assumeIsolated().scheduleTask(in: .milliseconds(5)) { [self] in read() }
            case .failure(let error): for group in groups.values { group.call.fail(error) }
            }
            isReading = false
            if exchange(&readsAgain, with: false) { read() }
        }
    }

    private func serve(_ machine: KeyValueMachine) {
        let stepEnd = node.loop.now + Self.longestStep
        while revision < machine.revision, !index.isEmpty {
            guard machine.revision - revision <= Self.largestStep.revisions, node.loop.now < stepEnd,
                distributePage(of: machine, until: stepEnd)
            else {
                for group in index.groups.values {
                    for watcher in group.watchers { watcher.owner.fallBehind(watcher, at: revision + 1) }
                }
                break
            }
        }
        revision = machine.revision
        // Groups that become due meanwhile come last, and get a later state.
        let turnEnd = node.loop.now + limits.turn
        for _ in 0..<due.count {
            guard let group = due.popFirst() else { break }
            group.isDue = false
            group.catchUp(with: machine) { node.loop.now < turnEnd }
            group.receiver?.take(machine)
            if node.loop.now >= turnEnd { break }
        }
        if !due.isEmpty { read() }
    }

    /// Returns whether events are too large for one reply. Only those of a single revision can be.
    func isTooLarge(_ events: [KeyValueEvent]) -> Bool {
        func size(_ item: KeyValueItem) -> Int {
            KeyValueLimits.versionOverhead + item.key.count + item.value.count
        }
        return events.reduce(0) { $0 + size($1.item) + ($1.previous.map(size) ?? 0) } > limits.revisionBytes
    }

    /// Passes the next events to the watchers that are not behind.
    /// - Returns: False if it has done nothing, because they are compacted, too large or in too many spans.
    private func distributePage(of machine: KeyValueMachine, until end: NIODeadline) -> Bool {
        guard
            let page = try? machine.events(
                in: .all, from: revision + 1, withPrevious: watchersWithPrevious > 0, cutAt: Self.pageBytes),
            !isTooLarge(page.events)
        else { return false }
        var touched = [SpanIndex.Group]()
        var found = [SpanIndex.Group]()
        var matches = 0
        defer { for group in touched { group.events = [] } }
        for event in page.events {
            found.removeAll(keepingCapacity: true)
            index.findGroups(of: event.item.key, into: &found)
            guard !found.isEmpty else { continue }
            matches += found.count
            guard matches <= Self.largestStep.matches else { return false }
            let message = PBEvent(event)
            for group in found {
                if group.events.isEmpty { touched.append(group) }
                group.events.append(message)
            }
        }
        // A watcher that a receiver adds now must not miss this page.
        revision = page.next - 1
        for (group, watchers) in touched.map({ ($0, $0.watchers) }) {
            for watcher in watchers where !watcher.isBehind && watcher.position != nil {
                guard watcher.owner.call.hasRoom, node.loop.now < end else {
                    watcher.owner.fallBehind(watcher, at: group.events[0].kv.modRevision)
                    continue
                }
                let events = watcher.select(from: group.events)
                if !events.isEmpty {
                    watcher.owner.receiver?.take(events, through: revision, for: watcher, from: machine)
                }
            }
        }
        return true
    }
}
#endif
