import RaftCore
import RaftKeyValue
import RaftSimulation
import RaftTesting

/// A client that watches random keys from random revisions, one watch after another.
///
/// Property `watches`: a watch gets exactly the events of the model, in whole revisions, and at the end it has them
/// all. It ends only if a revision that it has not passed is compacted.
final class Watcher<Machine: KeyValueLike> {
    private let log: KeyValueLog<Machine>
    private let actor: SimulatedActor<Machine>
    private var request = WatchRequest(.all)
    /// The open watch. It is weak because its callback holds this object.
    private weak var stream: SimulatedStream<Machine>?
    /// The lowest revision at which the watch may be created; nil after its creation.
    private var earliest: Revision?
    /// The first revision that the watch has not had; nil until a watch without a start is created.
    private var next: Revision?

    init(of log: KeyValueLog<Machine>) {
        self.log = log
        actor = log.world.makeActor()
    }

    /// Opens a watch if there is none, or does something to the open one, and repeats that until the run ends.
    func begin() {
        guard !log.world.isEnding else { return }
        switch stream == nil ? 0 : actor.random.index(below: 30) {
        case 0: open()
        case 1: actor.freeze(for: .milliseconds(actor.random.next(in: 100...1500)))
        case 2..<6: stream?.requestProgress()
        default: break
        }
        actor.after(.milliseconds(actor.random.next(in: 10...500)), begin)
    }

    private func open() {
        var requests = RandomRequests(seed: actor.random.next(), model: log.model, serial: 0)
        request = WatchRequest(
            actor.random.chance(200) ? .all : requests.span(),
            from: actor.random.chance(500) ? requests.revision() + actor.random.pick([0, 0, 0, 5]) : nil,
            withPrevious: actor.random.chance(500), omitting: actor.random.pick([[], [], [], [.put], [.delete]]),
            reportsProgress: actor.random.chance(500))
        // A stale watch also goes on at nodes that are behind it, and that may need a snapshot.
        let isStale = actor.random.chance(500)
        earliest = isStale ? 1 : log.model.state.revision
        next = request.start
        actor.trace("watches from \(next.map { "revision \($0)" } ?? "now") on")
        stream?.close()
        stream = actor.stream(.watch(request), isStale ? .stale : .linearizable) { [self] result in
            switch result {
            case .success(.watch(let update)): check(update)
            case .success(let other): fail("gets \(String(describing: other))")
            case .failure(let error): checkEnd(error)
            }
        }
    }

    private func check(_ update: WatchUpdate) {
        actor.trace("gets \(update.summary)")
        switch update {
        case .created(let revision):
            guard let earliest = earliest.take(), revision >= earliest, revision <= log.model.state.revision else {
                return fail("is created twice, or at the wrong revision \(revision)")
            }
            next = next ?? revision + 1
        case .events(let events, let through):
            log.world.count(.watchEvents)
            if events.isEmpty { fail("gets an update without events") }
            check(events, through: through)
        case .progress(let through):
            log.world.count(.watchProgress)
            if !request.reportsProgress { fail("gets progress that it has not asked for") }
            check([], through: through)
        }
    }

    private func check(_ events: [KeyValueEvent], through last: Revision) {
        guard earliest == nil, let first = next, last >= first - 1, last <= log.model.state.revision else {
            return fail("gets an update through revision \(last)")
        }
        var wanted = (first..<last + 1).flatMap(log.model.events(of:)).filter {
            request.span.covers($0.item.key) && !request.omitting.contains($0.kind)
        }
        for (position, event) in zip(wanted.indices, events) {
            let isCompacted = event.previous == nil && log.compactions.contains(event.revision)
            if !request.withPrevious || isCompacted { wanted[position].previous = nil }
        }
        if events != wanted { fail("gets \(events) through revision \(last), but the log has \(wanted)") }
        next = last + 1
    }

    private func checkEnd(_ error: RaftError) {
        let refusal = Refusal(error)
        stream = nil
        guard refusal.code == .compacted, let compacted = refusal.revision, log.compactions.contains(compacted),
            let next, next < compacted
        else { return fail("ends: \(error)") }
        log.world.count(.watchCompacted)
    }

    /// Checks that no event is missing which is older than a second.
    func checkAtEnd() {
        guard log.world.hasRecovered, stream != nil else { return }
        guard earliest == nil, let next else { return fail("is never created") }
        let last = log.revision(at: log.world.now - 1_000_000_000)
        if last >= next { check([], through: last) }
    }

    private func fail(_ what: String) {
        let position = next.map { "at revision \($0)" } ?? "at its start"
        log.world.fail("watches", "the watch of \(request.span), \(position), \(what)")
    }
}

extension WatchUpdate {
    fileprivate var summary: String {
        if case .events(let events, let last) = self { "\(events.count) events through \(last)" } else { "\(self)" }
    }
}
