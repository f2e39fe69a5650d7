#if Etcd
import RaftKeyValue

/// The gateway's side of one of the ``Watchers``: its call, and the options of etcd's API that the store does not know.
final class Watcher {
    let request: WatchRequest
    let owner: WatchGroup
    /// Its number in ``Watchers``.
    var key: Watchers.ID = 0
    /// Whether it is behind, and waits in its group to be scheduled or for a pass over the history.
    var isQueued = false
    /// The version of the users and roles in which its caller was last found to have the right for it.
    var accessVersion: UInt64

    /// Its number in its call.
    var id: Int64 = 0
    var allowsFragments = false
    /// Whether it has had events in this interval of progress replies.
    var hadEvents = false
    /// The revision of the last event that it has had; 0 before the first one.
    var lastEventRevision: Revision = 0

    /// - Parameter request: It must have a start.
    init(_ request: WatchRequest, in owner: WatchGroup) {
        self.request = request
        self.owner = owner
        accessVersion = owner.call.accessVersion ?? 0
    }

    /// The first revision that the client has asked for.
    var start: Revision { request.start ?? 0 }

    /// The memory that the watcher counts for.
    var bytes: Int { Limits.watchOverhead + request.span.key.count + request.span.rangeEnd.count }
}

/// The receiver of the events of a ``WatchGroup``.
protocol WatchReceiver: AnyObject {
    /// Handles the events of whole revisions, at least one. The watcher has now had all up to `revision`.
    func handleEvents(
        _ events: [KeyValueEvent], through revision: Revision, for watcher: Watcher, in machine: KeyValueMachine)
    /// Handles the removal of a watcher, because a revision that it needs is compacted or too large.
    /// - Parameter revision: The first revision that can be watched instead.
    func handleLoss(of watcher: Watcher, before revision: Revision, in machine: KeyValueMachine)
    /// Handles the state that ``WatchGroup/askForState()`` has asked for. All watchers that are not behind are at it.
    func handleState(_ machine: KeyValueMachine)
    /// Handles a watcher whose caller has lost the right to read its keys. It must end the watcher.
    func handleRefusal(_ error: EtcdError, of watcher: Watcher, at revision: Revision)
}

extension WatchReceiver {
    func handleState(_ machine: KeyValueMachine) {}
    func handleRefusal(_ error: EtcdError, of watcher: Watcher, at revision: Revision) {
        watcher.owner.call.fail(error)
    }
}

/// The watchers of one call. They advance only while the call has buffer space for replies.
final class WatchGroup {
    let call: Call
    private(set) var receiver: (any WatchReceiver)?
    /// Whether the group is in the hub's list for the next state.
    var isDue = false

    private let hub: WatchHub
    private var watchers: [ObjectIdentifier: Watcher] = [:]
    /// The watchers that are behind, and some that were cancelled since.
    private var queue: ArraySlice<Watcher> = []
    /// The watchers that wait until a pass over the history may start, and some that have been removed since.
    private var throttled: [Watcher] = []
    /// The number of watchers in `queue` and `throttled` that have not been removed.
    private var queuedCount = 0
    private var limits: Limits { call.connection.server.options.limits }
    private var totalBytes: SharedLimit { call.connection.server.totals.watchBytes }

    init(of call: Call, in hub: WatchHub) {
        self.call = call
        self.hub = hub
    }

    var isEmpty: Bool { watchers.isEmpty }
    var isBehind: Bool { queuedCount > 0 }

    func open(for receiver: any WatchReceiver) {
        self.receiver = receiver
        hub.add(self)
    }

    func close() {
        guard receiver.take() != nil else { return }
        removeAll()
        hub.remove(self)
    }

    func askForState() { hub.serveSoon(self) }

    /// Resumes after backpressure from the call.
    func resume() { if isBehind, !queue.isEmpty { askForState() } }

    /// Queues the watchers that have waited for the next pass over the history.
    func resumeThrottled() {
        queue += exchange(&throttled, with: []).filter(\.isQueued)
        if call.hasCapacity { resume() }
    }

    func add(_ watcher: Watcher) throws(EtcdError) {
        guard receiver != nil else { return }
        let held = call.connection.watchBytes
        guard held + watcher.bytes <= limits.watchBytesOfConnection, totalBytes.reserve(watcher.bytes, holding: held)
        else { throw .tooManyRequests }
        watchers[ObjectIdentifier(watcher)] = watcher
        call.connection.watchBytes += watcher.bytes
        if hub.insert(watcher) { enqueue(watcher) }
    }

    func remove(_ watcher: Watcher) {
        guard watchers.removeValue(forKey: ObjectIdentifier(watcher)) != nil else { return }
        call.connection.watchBytes -= watcher.bytes
        totalBytes.add(-watcher.bytes)
        hub.remove(watcher)
        if exchange(&watcher.isQueued, with: false) { queuedCount -= 1 }
        if queue.count > 2 * queuedCount { queue = queue.filter(\.isQueued)[...] }
    }

    func removeAll() { for watcher in watchers.values { remove(watcher) } }

    /// Queues a watcher that is behind.
    func enqueue(_ watcher: Watcher) {
        watcher.isQueued = true
        queue.append(watcher)
        queuedCount += 1
        if call.hasCapacity { askForState() }
    }

    /// Gives the watchers that are behind a page each, round robin.
    /// - Parameter hasTime: Called after each page.
    func catchUp(with machine: KeyValueMachine, while hasTime: () -> Bool) {
        while call.hasCapacity, let watcher = queue.popFirst() {
            guard exchange(&watcher.isQueued, with: false) else { continue }
            queuedCount -= 1
            sendPage(to: watcher, from: machine)
            guard hasTime() else { break }
        }
        if queue.isEmpty { queue = [] }
        if call.hasCapacity { resume() }
    }

    /// Cancels the watchers for which the caller has lost permission, or whose token is revoked (N3).
    func checkRights(in machine: KeyValueMachine) {
        for watcher in watchers.values { checkRight(of: watcher, in: machine) }
    }

    /// - Returns: Whether the watcher goes on.
    @discardableResult
    private func checkRight(of watcher: Watcher, in machine: KeyValueMachine) -> Bool {
        // The hub's copy can be older than the one that has admitted the watcher.
        guard machine.access.version > watcher.accessVersion else { return true }
        do { try machine.require(.read(watcher.request.span), of: call.caller) } catch {
            receiver?.handleRefusal(EtcdError(error), of: watcher, at: machine.revision)
            return false
        }
        watcher.accessVersion = machine.access.version
        return true
    }

    /// Passes the next events of a watcher that is behind to the receiver.
    func sendPage(to watcher: Watcher, from machine: KeyValueMachine) {
        guard checkRight(of: watcher, in: machine) else { return }
        let page: EventPage?
        do {
            page = try hub.nextPage(of: watcher, in: machine)
        } catch {
            remove(watcher)
            // After corruption, the client resumes at another member.
            guard let next = (error as? KeyValueError)?.revision else { return call.fail(error) }
            receiver?.handleLoss(of: watcher, before: next, in: machine)
            return
        }
        guard let page else {
            watcher.isQueued = true
            queuedCount += 1
            if throttled.isEmpty { hub.resumeAtNextPass(self) }
            throttled.append(watcher)
            return
        }
        if page.next <= machine.revision { enqueue(watcher) }
        if !page.events.isEmpty {
            receiver?.handleEvents(page.events, through: page.next - 1, for: watcher, in: machine)
        }
    }
}
#endif
