import RaftClient
import RaftCore
import RaftMembership
import RaftPlatform
import RaftTracing
import Synchronization

/// The data of the page for operators, `GET /cluster.json`. Any thread may use it.
final class ClusterDocument: Sendable {
    /// The age above which the data is not served, so that the page does not show a node that hangs as healthy.
    private static let maximumAge = Duration.seconds(5)

    private let state = Mutex<(history: ClusterHistory, text: String?)>((ClusterHistory(), nil))

    func record(_ view: ClusterView) {
        state.withLock { state in
            state.history.record(view, time: WallClock.nanoseconds() / 1_000_000, instant: Self.now)
            state.text = nil
        }
    }

    /// The JSON text, which is made once for each view; nil if there is no recent view.
    var text: String? {
        state.withLock { state in
            guard let latest = state.history.latest, Self.now - latest.instant <= Self.maximumAge else { return nil }
            state.text = state.text ?? state.history.json
            return state.text
        }
    }

    private static var now: Duration { .nanoseconds(MonotonicClock.nanoseconds()) }
}

extension ClusterHistory {
    /// The document of `raftctl status` for the latest view, with its time and the history; nil before the first view.
    var json: String? {
        guard let (diagnosis, time, _) = latest else { return nil }
        let history: JSON = [
            "time": samples.map(\.time), "writes": samples.map(\.writes), "reads": samples.map(\.reads),
            "commitP50Us": samples.map(\.commitMicroseconds?.median),
            "commitP99Us": samples.map(\.commitMicroseconds?.tail),
        ]
        let events = events.map { event -> JSON in
            [
                "time": event.time, "kind": event.kind, "severity": event.severity.rawValue,
                "node": event.node?.rawValue, "message": event.message,
            ]
        }
        var document = JSON.status(diagnosis)
        document.add("time", time)
        document.add("history", history)
        document.add("events", events)
        return EscapedText.safe(json: String(decoding: WireJSON.encode(document), as: UTF8.self)) + "\n"
    }
}
