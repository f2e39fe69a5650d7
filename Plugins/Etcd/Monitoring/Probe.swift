#if Etcd
/// A request to `/livez` or `/readyz`, or to one of their checks.
struct Probe {
    enum Check: String, CaseIterable {
        case serializableRead = "serializable_read"
        case linearizableRead = "linearizable_read"
        case nonLearner = "non_learner"
        case dataCorruption = "data_corruption"
    }

    let method: Method
    let checks: [Check]
    private let isVerbose: Bool

    /// Reads the path and the query of a request. Nil if they name something else.
    init?(_ target: String) {
        let path = target.prefix { $0 != "?" }
        let parameters = target.dropFirst(path.count + 1).split(separator: "&")
        let isLive = path.hasPrefix("/livez")
        let root = isLive ? "/livez" : "/readyz"
        let known = isLive ? [.serializableRead] : Check.allCases
        method = isLive ? .live : .ready
        isVerbose = parameters.contains { $0 == "verbose" || $0.hasPrefix("verbose=") }
        if path == root {
            // Sound members report a difference too, and a load balancer must not drop them all.
            checks = known.filter { $0 != .dataCorruption && !parameters.contains("exclude=\($0.rawValue)") }
        } else {
            checks = known.filter { path == "\(root)/\($0.rawValue)" }
            if checks.isEmpty { return nil }
        }
    }

    /// Completes the call with the results, in etcd's form.
    func finish(_ call: Call, problems: [Check: String]) {
        let lines = checks.map { check in
            problems[check].map { "[-]\(check.rawValue) failed: \($0)\n" } ?? "[+]\(check.rawValue) ok\n"
        }.joined()
        call.finish(
            page: problems.isEmpty ? (isVerbose ? lines : "") + "ok\n" : lines, status: problems.isEmpty ? 200 : 503,
            contentType: "text/plain; charset=utf-8")
    }
}
#endif
