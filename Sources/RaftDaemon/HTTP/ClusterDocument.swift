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
    /// The latest diagnosis and the history as JSON; nil before the first view.
    var json: String? {
        guard let (diagnosis, time, _) = latest else { return nil }
        let own = diagnosis.view.own.status
        let problems = diagnosis.problems.map {
            object([
                "kind": string($0.kind.rawValue), "severity": string($0.severity.rawValue), "node": number($0.node),
                "message": string($0.message), "advice": string($0.advice), "command": string($0.command),
            ])
        }
        let health = object([
            "level": string(diagnosis.level.rawValue), "headline": string(diagnosis.headline),
            "canLose": number(diagnosis.canLose), "problems": array(problems),
        ])
        func column(_ value: (Sample) -> UInt64?) -> String { array(samples.map { number(value($0)) }) }
        let history = object([
            "time": column(\.time), "writes": column(\.writes), "reads": column(\.reads),
            "commitP50Us": column { $0.commitMicroseconds?.median },
            "commitP99Us": column { $0.commitMicroseconds?.tail },
        ])
        let events = events.map {
            object([
                "time": number($0.time), "kind": string($0.kind), "severity": string($0.severity.rawValue),
                "node": number($0.node), "message": string($0.message),
            ])
        }
        return object([
            "time": number(time), "cluster": string(own.clusterName), "node": number(own.node),
            "term": number(diagnosis.authority.status.term), "leader": number(diagnosis.leader), "health": health,
            "members": array(diagnosis.members.map(member)), "history": history, "events": array(events),
        ]) + "\n"
    }

    private func member(_ row: Diagnosis.Row) -> String {
        let status = row.report?.status
        let disk = row.report.flatMap { report -> String? in
            guard report.usedBytes != nil || report.freeBytes != nil || report.status.isDiskFull else { return nil }
            return object([
                "usedBytes": number(report.usedBytes), "freeBytes": number(report.freeBytes),
                "full": "\(report.status.isDiskFull)",
            ])
        }
        let snapshot = (row.report?.snapshot).map {
            object(["bytes": number($0.bytes), "receivedBytes": number($0.acknowledgedBytes)])
        }
        return object([
            "id": number(row.id), "role": string(row.role.rawValue), "votes": "\(row.votes)",
            "address": string(row.record.addresses.first ?? ""), "reachable": "\(row.silence == nil)",
            "silentMs": number(row.silence?.milliseconds ?? 0), "ready": "\(row.state == .ready)",
            "state": string(row.state.rawValue), "term": number(status?.term),
            "commitIndex": number(status?.commitIndex),
            "appliedIndex": number(status?.appliedIndex), "lastIndex": number(status?.lastIndex),
            "lag": number(row.lag), "disk": disk ?? "null", "snapshot": snapshot ?? "null",
        ])
    }

    // MARK: JSON values

    private func object(_ members: KeyValuePairs<String, String>) -> String {
        "{" + members.map { "\"\($0)\":\($1)" }.joined(separator: ",") + "}"
    }

    private func array(_ values: [String]) -> String { "[" + values.joined(separator: ",") + "]" }

    private func number(_ value: (some CustomStringConvertible)?) -> String { value?.description ?? "null" }

    private func string(_ text: String) -> String {
        var bytes: [UInt8] = []
        EscapedText.append(text, .json, to: &bytes)
        return "\"" + String(decoding: bytes, as: UTF8.self) + "\""
    }
}
