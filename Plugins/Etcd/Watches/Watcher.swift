#if Etcd
import RaftKeyValue

/// A position in the history of a span. It has no queue: if its client is slow, it stays behind.
final class Watcher {
    let span: KeySpan
    let owner: WatchGroup
    /// The first revision that the client has asked for.
    let start: Revision
    /// The first revision that the watcher has not had. Not kept up to date unless it is behind.
    var next: Revision
    /// Whether the watcher reads the history by itself. Otherwise it has had all up to ``WatchHub/revision``.
    var isBehind = false
    /// The place in its group of the ``SpanIndex``; nil after its end.
    var position: Int?

    var id: Int64 = 0
    var withPrevious = false
    var omitsPuts = false
    var omitsDeletes = false
    var allowsFragments = false
    var wantsProgress = false
    /// Whether it has had events in this interval of progress replies.
    var hadEvents = false
    /// The revision of the last event that it has had; 0 before the first one.
    var lastEventRevision: Revision = 0

    init(_ span: KeySpan, from start: Revision, in owner: WatchGroup) {
        self.span = span
        self.owner = owner
        self.start = start
        next = start
    }

    /// The memory that the watcher counts for.
    var bytes: Int { 512 + span.key.count + span.rangeEnd.count }

    /// Returns those of the span's events that this watcher wants, in the form that it wants.
    func select(from events: [PBEvent]) -> [PBEvent] {
        var events = events
        if omitsPuts || omitsDeletes || events.first.map({ $0.kv.modRevision < next }) ?? false {
            events.removeAll { $0.kv.modRevision < next || ($0.type == .put ? omitsPuts : omitsDeletes) }
        }
        guard !withPrevious else { return events }
        for index in events.indices where events[index].hasPrevKv { events[index].clearPrevKv() }
        return events
    }
}

/// The receiver of the events of a ``WatchGroup``.
protocol WatchReceiver: AnyObject {
    /// Takes the events of whole revisions, at least one. The watcher has now had all up to `revision`.
    func take(_ events: [PBEvent], through revision: Revision, for watcher: Watcher, from machine: KeyValueMachine)
    /// Tells that the watcher was removed, because a revision that it needs is compacted or too large. In the
    /// second case, its `next` is the revision after that one.
    func lost(_ watcher: Watcher, in machine: KeyValueMachine)
    /// Takes the state that ``WatchGroup/askForState()`` has asked for. All watchers that are not behind are at it.
    func take(_ machine: KeyValueMachine)
}

/// The watchers of one call. They advance only while the call has room for replies.
final class WatchGroup {
    let call: Call
    private(set) var receiver: (any WatchReceiver)?
    /// Whether the group is in the hub's list for the next state.
    var isDue = false

    private let hub: WatchHub
    private var watchers: [ObjectIdentifier: Watcher] = [:]
    /// The watchers that are behind, and some that have ended since.
    private var behind: ArraySlice<Watcher> = []
    private var behindCount = 0

    init(of call: Call, in hub: WatchHub) {
        self.call = call
        self.hub = hub
    }

    var isEmpty: Bool { watchers.isEmpty }
    var isBehind: Bool { behindCount > 0 }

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

    /// Goes on after the call had no room.
    func resume() { if isBehind { askForState() } }

    func add(_ watcher: Watcher) throws(EtcdError) {
        guard receiver != nil else { return }
        let limits = call.connection.server.options.limits
        let held = call.connection.watchBytes
        let share = Limits.share(of: limits.watchBytes, holding: held, adding: watcher.bytes)
        guard held + watcher.bytes <= limits.watchBytesOfConnection, hub.bytes + watcher.bytes <= share
        else { throw .tooManyRequests }
        watchers[ObjectIdentifier(watcher)] = watcher
        call.connection.watchBytes += watcher.bytes
        hub.insert(watcher)
        if watcher.next <= hub.revision { fallBehind(watcher, at: watcher.next) }
    }

    func remove(_ watcher: Watcher) {
        guard watchers.removeValue(forKey: ObjectIdentifier(watcher)) != nil else { return }
        call.connection.watchBytes -= watcher.bytes
        hub.remove(watcher)
        if exchange(&watcher.isBehind, with: false) { behindCount -= 1 }
        if behind.count > 2 * behindCount { behind = behind.filter(\.isBehind)[...] }
    }

    func removeAll() { for watcher in watchers.values { remove(watcher) } }

    /// Lets a watcher read the history by itself, from `revision` on.
    func fallBehind(_ watcher: Watcher, at revision: Revision) {
        guard !watcher.isBehind else { return }
        watcher.isBehind = true
        watcher.next = max(watcher.next, revision)
        behind.append(watcher)
        behindCount += 1
        if call.hasRoom { askForState() }
    }

    /// Gives the watchers that are behind a page each, in turns.
    /// - Parameter hasTime: Called after each page.
    func catchUp(with machine: KeyValueMachine, while hasTime: () -> Bool) {
        var goesOn = true
        while call.hasRoom, goesOn, let watcher = behind.popFirst() {
            guard watcher.isBehind else { continue }
            defer { goesOn = hasTime() }
            let page = try? machine.events(
                in: watcher.span, from: watcher.next, withPrevious: watcher.withPrevious, cutAt: WatchHub.pageBytes)
            guard let page, !hub.isTooLarge(page.events) else {
                if let page { watcher.next = page.next }
                remove(watcher)
                receiver?.lost(watcher, in: machine)
                continue
            }
            let events = watcher.select(from: page.events.map(PBEvent.init))
            watcher.next = page.next
            if page.next > machine.revision {
                watcher.isBehind = false
                behindCount -= 1
            } else {
                behind.append(watcher)
            }
            if !events.isEmpty { receiver?.take(events, through: page.next - 1, for: watcher, from: machine) }
        }
        if behind.isEmpty { behind = [] }
        if call.hasRoom { resume() }
    }
}
#endif
