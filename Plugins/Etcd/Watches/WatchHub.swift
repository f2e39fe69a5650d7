#if Etcd
import NIOCore
import RaftCore
import RaftDaemon
import RaftKeyValue
import Synchronization

/// Follows the node for all watchers of one event loop.
///
/// After each batch of commands, the node's thread looks up the changed keys in the hub's ``Watchers``. Only if
/// one is concerned does it wake the event loop, with a copy of the store. So idle watchers cost a put no change of
/// threads, and no copy. Everything else happens on the event loop.
final class WatchHub {
    /// The state that the event loop shares with the node's thread.
    ///
    /// The node's thread uses it only while the event loop waits for a copy. So `watchers` is at the revision of the
    /// copy that is being served, and the node never waits for the reading of a page.
    private final class Shared: Sendable {
        struct State {
            var watchers: Watchers
            /// The watchers that have fallen behind since the event loop has last looked.
            var woken: [Watchers.ID] = []
            var isCopyWanted = false
            var copies = 0
            var accessVersion: UInt64 = 0
        }

        let state: Mutex<State>

        init(_ limits: Limits) {
            state = Mutex(State(watchers: Watchers(pageBytes: 256 << 10, wholeRevisionsUpTo: limits.revisionBytes)))
        }

        /// Runs on the node's thread. Returns the store if the event loop needs it.
        func advance(to machine: KeyValueMachine) -> KeyValueMachine? {
            state.withLock { state in
                state.woken += state.watchers.advance(to: machine)
                let version = machine.access.version
                if exchange(&state.accessVersion, with: version) != version, machine.access.isEnabled {
                    state.isCopyWanted = true
                }
                guard exchange(&state.isCopyWanted, with: false) || !state.woken.isEmpty else { return nil }
                state.copies += 1
                return machine
            }
        }
    }

    /// The time for passing new events on, after which the remaining watchers are served round robin with those that
    /// are behind.
    private static var longestStep: TimeAmount { .milliseconds(250) }
    /// The least time between the starts of two passes over the history. Clients reconnect one by one, and each pass
    /// should serve many.
    private static var passInterval: TimeAmount { .milliseconds(100) }

    /// The number of the latest copy of the store. A copy with a higher number is made later than now.
    var copyNumber: Int { shared.state.withLock { $0.copies } }

    private let node: LoopNode
    private let limits: Limits
    private var shared: Shared
    private var watchers: [Watchers.ID: Watcher] = [:]
    private var lastKey: Watchers.ID = 0
    private var groups: [ObjectIdentifier: WatchGroup] = [:]
    private var due = CircularBuffer<WatchGroup>()
    private var following: (copies: RaftStream<KeyValueMachine>, task: Task<Void, Never>)?
    private var lastEvents: EventList?
    /// The earliest start of the next pass over the history.
    private var nextPass = NIODeadline.distantPast
    /// The groups with watchers that wait for that time. A timer is set while there are any.
    private var throttled: [WatchGroup] = []
    /// The version of the users and roles against which all groups were checked.
    private var accessVersion: UInt64 = 0

    init(_ node: LoopNode, _ limits: Limits) {
        self.node = node
        self.limits = limits
        shared = Shared(limits)
    }

    // MARK: Members

    func add(_ group: WatchGroup) {
        groups[ObjectIdentifier(group)] = group
        // Replies need the header.
        node.whenKnown { [self] in follow() }
    }

    func remove(_ group: WatchGroup) {
        groups[ObjectIdentifier(group)] = nil
        guard groups.isEmpty else { return }
        following.take()?.task.cancel()
        due.removeAll()
        // The closed stream may still be using the old one.
        shared = Shared(limits)
    }

    /// Adds a watcher, and returns whether it is behind.
    func insert(_ watcher: Watcher) -> Bool {
        lastKey += 1
        watcher.key = lastKey
        watchers[lastKey] = watcher
        node.meter.addWatches(1)
        return shared.state.withLock { [request = watcher.request, key = lastKey] state in
            state.watchers.insert(request, as: key)
            return state.watchers.isBehind(key)
        }
    }

    func remove(_ watcher: Watcher) {
        watchers[watcher.key] = nil
        node.meter.addWatches(-1)
        shared.state.withLock { [key = watcher.key] in $0.watchers.remove(key) }
    }

    /// Returns the revision up to which a watcher has had all events, and whether the store has no later one for it.
    /// Nil if the watcher starts later.
    func progress(of watcher: Watcher) -> (revision: Revision, isCurrent: Bool)? {
        shared.state.withLock { [key = watcher.key] state in
            state.watchers.progress(of: key).map { ($0, !state.watchers.isBehind(key)) }
        }
    }

    /// Returns the next page of a watcher; nil if it needs a pass over the history that may not start yet.
    func nextPage(of watcher: Watcher, in machine: KeyValueMachine) throws -> EventPage? {
        var isThrottled = false
        let page = try shared.state.withLock { [key = watcher.key] state in
            try state.watchers.nextPage(of: key, in: machine) {
                // Locks and elections do not resume, and a handover must not wait.
                guard watcher.owner.call.method == .watch else { return true }
                isThrottled = node.loop.now < nextPass
                if !isThrottled { nextPass = node.loop.now + Self.passInterval }
                return !isThrottled
            }
        }
        return isThrottled ? nil : page
    }

    /// Calls ``WatchGroup/resumeThrottled()`` when the next pass over the history may start.
    func resumeAtNextPass(_ group: WatchGroup) {
        throttled.append(group)
        guard throttled.count == 1 else { return }
        node.loop.assumeIsolated().scheduleTask(deadline: nextPass) { [self] in
            for group in exchange(&throttled, with: []) { group.resumeThrottled() }
        }
    }

    /// Returns events in the form of etcd's API. Watchers with the same events follow each other, and share the result.
    func list(of events: [KeyValueEvent]) -> EventList {
        if let lastEvents, lastEvents.events == events { return lastEvents }
        let list = EventList(events)
        lastEvents = list
        return list
    }

    // MARK: Following the node

    /// Has a group served with a copy of the store, although no key has changed.
    func serveSoon(_ group: WatchGroup) {
        if !exchange(&group.isDue, with: true) { due.append(group) }
        requestCopy()
    }

    private func requestCopy() {
        let wasWanted = shared.state.withLock { exchange(&$0.isCopyWanted, with: true) }
        if !wasWanted { following?.copies.requestProgress() }
    }

    private func follow() {
        guard following == nil, !groups.isEmpty else { return }
        let copies = node.raft.observe(.stale) { [shared] in shared.advance(to: $0) }
        let hub = NIOLoopBound(self, eventLoop: node.loop)
        let task = node.start {
            do {
                for try await machine in copies where !Task.isCancelled { hub.value.serve(machine) }
            } catch {
                if !Task.isCancelled { hub.value.handleEnd(error) }
            }
        }
        following = (copies, task)
    }

    private func handleEnd(_ error: any Error) {
        following = nil
        guard EtcdError(error) == .tooManyRequests else {
            for group in groups.values { group.call.fail(error) }
            return
        }
        // Clients do not resume a watch that fails with this error.
        node.loop.assumeIsolated().scheduleTask(in: .milliseconds(5)) { [self] in
            requestCopy()
            follow()
        }
    }

    private func serve(_ machine: KeyValueMachine) {
        defer { lastEvents = nil }
        let served = shared
        if exchange(&accessVersion, with: machine.access.version) != machine.access.version {
            for group in groups.values { group.checkRights(in: machine) }
        }
        let stepEnd = node.loop.now + Self.longestStep
        for key in served.state.withLock({ exchange(&$0.woken, with: []) }) {
            guard let watcher = watchers[key] else { continue }
            if watcher.owner.call.hasCapacity, node.loop.now < stepEnd {
                watcher.owner.sendPage(to: watcher, from: machine)
            } else {
                watcher.owner.enqueue(watcher)
            }
        }
        // Groups that become due meanwhile come last, and get a later state.
        let sliceEnd = node.loop.now + limits.timeSlice
        for _ in 0..<due.count {
            // If the last group has closed meanwhile, new ones are not at the revision of this copy.
            guard shared === served, let group = due.popFirst() else { break }
            group.isDue = false
            group.catchUp(with: machine) { node.loop.now < sliceEnd }
            group.receiver?.handleState(machine)
            if node.loop.now >= sliceEnd { break }
        }
        if !due.isEmpty { requestCopy() }
    }
}
#endif
