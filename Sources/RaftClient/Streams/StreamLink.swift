import NIOCore
import RaftCore

/// The streams of a client on one connection. Use it only on the client's event loop.
///
/// A stream is silent while nothing changes, but also when its node hangs or is partitioned from the leader. So the
/// link checks regularly that the node's state is recent. It also has the cursors of idle streams moved on, so that
/// they can be resumed on another member after old history was dropped.
final class StreamLink {
    /// The number of checks in a row that may fail. An election must not move the streams.
    private static let maximumSilentChecks = 3
    /// The number of streams whose cursors are moved at each check, on average. Each costs the node as much as
    /// two writes.
    private static let progressPerCheck = 100
    /// The number of checks after which the cursors are moved, however many streams there are.
    private static let longestWithoutProgress = 60

    let connection: ClientConnection
    private let route: ClientRoute
    private let router: ClientRouter
    private let onEmpty: () -> Void
    private var streams: [UInt64: ClientStream] = [:]
    private var timer: Scheduled<Void>?
    /// The check that has no answer yet.
    private var check: UInt64?
    private var silentChecks = 0
    private var checksWithoutProgress = 0
    /// The number of checks that have succeeded.
    private(set) var confirmations = 0

    init(_ connection: ClientConnection, _ route: ClientRoute, router: ClientRouter, onEmpty: @escaping () -> Void) {
        self.connection = connection
        self.route = route
        self.router = router
        self.onEmpty = onEmpty
        planCheck()
    }

    func add(_ stream: ClientStream) { streams[stream.id] = stream }

    func remove(_ stream: ClientStream) {
        guard streams.removeValue(forKey: stream.id) != nil, streams.isEmpty else { return }
        timer?.cancel()
        timer = nil
        if let check = check.take() { connection.forget(check) }
        onEmpty()
    }

    /// Records an answer of a stream. A check may be late because it waits behind many of them.
    func answered() { silentChecks = 0 }

    /// Makes streams that are opened from now on go to another node.
    func avoid() { router.avoid(route) }

    private var interval: Duration { max(router.options.attemptTimeout, .milliseconds(10)) }

    private func planCheck() {
        timer = router.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(interval)) { [self] in checkNode() }
    }

    private func checkNode() {
        guard silentChecks < Self.maximumSilentChecks else {
            avoid()
            let error = RaftError(.unreachable, "\(route.address) does not answer, or is cut off from the leader")
            for (_, stream) in streams.sorted(by: { $0.key < $1.key }) { stream.lost(error) }
            return
        }
        silentChecks += 1
        planCheck()
        guard check == nil else { return }
        check = connection.call(.logTime(.stale(atMost: interval))) { [self] result in
            check = nil
            guard case .success = result else { return }
            silentChecks = 0
            confirmations += 1
            checksWithoutProgress += 1
            guard checksWithoutProgress >= min(streams.count / Self.progressPerCheck, Self.longestWithoutProgress)
            else { return }
            checksWithoutProgress = 0
            connection.send(ClientRequest(.streamProgress(nil)))
        }
    }
}
