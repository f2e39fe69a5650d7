#if Etcd
import NIOCore
import RaftCore
import RaftDaemon
import RaftKeyValue
import RaftMembership
import SwiftProtobuf

extension EtcdServer {
    // MARK: Probes

    /// Serves `/version`, `/health`, `/livez` and `/readyz`.
    func showPage(for call: Call) {
        guard call.method != .version else {
            return call.finish(
                page: #"{"etcdserver":"\#(EtcdGateway.version)","etcdcluster":"\#(EtcdGateway.version)"}"#)
        }
        // The first call of a thread comes before that thread knows whether there is a leader.
        guard node.isKnown else { return node.whenKnown { [self] in showPage(for: call) } }
        if let probe = call.probe { return run(probe, for: call) }
        checkRead(linearizable: call.method != .localHealth, for: call) { problem in
            call.finish(page: Health.json(for: problem), status: problem == nil ? 200 : 503)
        }
    }

    private func run(_ probe: Probe, from index: Int = 0, problems: [Probe.Check: String] = [:], for call: Call) {
        guard index < probe.checks.count, !call.hasEnded else { return probe.finish(call, problems: problems) }
        let check = probe.checks[index]
        let next = { [self] (problem: String?) in
            var problems = problems
            problems[check] = problem
            run(probe, from: index + 1, problems: problems, for: call)
        }
        switch check {
        case .serializableRead: checkRead(linearizable: false, for: call, then: next)
        case .linearizableRead: checkRead(linearizable: true, for: call, then: next)
        case .nonLearner:
            guard call.connection.hold(1024, for: .reads) else { return call.fail(EtcdError.tooManyRequests) }
            node.status { status in
                call.connection.release(1024, for: .reads)
                next(status.membership.isVoter(status.node) ? nil : "this member does not vote")
            }
        case .dataCorruption:
            collectMetrics(for: call) { next($0.stateDiverged ? "states have diverged: run raftctl verify" : nil) }
        }
    }

    /// Passes on why a read fails, or nil.
    private func checkRead(linearizable: Bool, for call: Call, then: @escaping (String?) -> Void) {
        if linearizable, call.connection.servesOnlyPages { return then(EtcdError.cannotServe.message) }
        // A probe wants its answer now, and not after the next election.
        if linearizable, !node.hasLeader { return then(Health.noLeader) }
        if linearizable, !options.isReady() { return then(EtcdError.cannotServe.message) }
        batches.copyState(linearizable: linearizable, for: call) {
            then(Health.problem(in: $0.map(\.status), for: call.method))
        }
    }

    /// Serves `grpc.health.v1.Health`. As in etcd, the only service has the empty name.
    func reportHealth(of service: PBName, to call: Call) throws {
        guard call.method == .watchHealth else {
            guard service.name.isEmpty else { throw EtcdError(.notFound, "unknown service") }
            return call.finish(with: PBHealthReply(isServing: options.isReady()))
        }
        guard service.name.isEmpty else { return call.send(PBHealthReply.with { $0.status = .serviceUnknown }) }
        let watch = HealthWatch(call, isReady: options.isReady)
        call.handler = watch
        watch.tick(at: node.loop.now)
    }

    // MARK: Metrics

    func showMetrics(for call: Call) {
        collectMetrics(for: call) { metrics in
            guard call.connection.hasCapacity else { return call.fail(EtcdError.tooManyRequests) }
            call.finish(page: metrics.page, contentType: "text/plain; version=0.0.4; charset=utf-8")
        }
    }

    private func collectMetrics(for call: Call, then: @escaping (EtcdMetrics) -> Void) {
        // About the memory of a report while it is translated.
        let bytes = 512 << 10
        guard call.connection.hold(bytes, for: .reads) else { return call.fail(EtcdError.tooManyRequests) }
        node.run { [metrics = options.metrics] _ in
            await metrics()
        } then: { result in
            call.connection.release(bytes, for: .reads)
            do { then(try result.get()) } catch { call.fail(error) }
        }
    }
}

/// The results of the probes that read the store, in etcd's words.
enum Health {
    static var noLeader: String { "RAFT NO LEADER" }

    /// Returns why a probe fails after a read, or nil.
    static func problem(in read: Result<KeyValueStatus, EtcdError>, for method: Method) -> String? {
        switch read {
        // A member that catches up is alive, and a restart would only delay it.
        case .failure(let error): error == .notCaughtUp ? nil : error == .noLeader ? noLeader : "RANGE ERROR"
        // The other probes pass, because clients must still reach a full store to delete keys.
        case .success(let status): method == .health && status.isOverLimit ? "ALARM NOSPACE" : nil
        }
    }

    /// Returns the body of `/health`.
    static func json(for problem: String?) -> String {
        #"{"health":"\#(problem == nil)","reason":"\#(problem ?? "")"}"#
    }
}

// The node's port for metrics stands for etcd's --listen-metrics-urls.
extension EtcdGateway: MonitoredGateway {
    func metrics(derivedFrom nodeMetrics: String) -> String { EtcdMetrics(of: nodeMetrics, keepsOwnSeries: false).page }

    func probe(_ target: String) async -> (isPassing: Bool, json: String)? {
        guard let method = try? Route.method(http: "GET", target),
            [.health, .healthWithoutAlarm, .localHealth].contains(method)
        else { return nil }
        let problem = await problem(for: method)
        return (problem == nil, Health.json(for: problem))
    }

    private func problem(for method: Method) async -> String? {
        let isLocal = method == .localHealth
        if !isLocal, await node.status().leader == nil { return Health.noLeader }
        if !isLocal, !options.isReady() { return EtcdError.cannotServe.message }
        let read = Task { [node] in
            // With `throws`, a `StorageError` is not wrapped, and so not reported as a lack of a leader.
            try await node.read(isLocal ? .stale : .linearizable) { machine throws in machine.status }
        }
        let timer = Task { [timeout = Duration(options.limits.timeout)] in
            try await Task.sleep(for: timeout)
            read.cancel()
        }
        defer { timer.cancel() }
        return Health.problem(in: await read.result.mapError(EtcdError.init), for: method)
    }
}

/// Tells a client that watches the health when the node's readiness changes, and when the gateway closes.
private final class HealthWatch: CallHandler {
    private let call: Call
    private let isReady: () -> Bool
    private var lastSent: Bool?

    init(_ call: Call, isReady: @escaping () -> Bool) {
        self.call = call
        self.isReady = isReady
    }

    func tick(at now: NIODeadline) { send(isServing: isReady()) }
    func connectionWillClose() { send(isServing: false) }
    func callEnded() {}

    private func send(isServing: Bool) {
        guard isServing != lastSent else { return }
        lastSent = isServing
        call.send(PBHealthReply(isServing: isServing))
    }
}

extension PBHealthReply {
    fileprivate init(isServing: Bool) {
        self.init()
        status = isServing ? .serving : .notServing
    }
}
#endif
