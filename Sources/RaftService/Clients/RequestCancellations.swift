import NIOCore
import RaftCore
import RaftNetwork

/// The unanswered requests of one client connection that can be cancelled. Used on its event loop.
///
/// A request is cancelled when its client asks for that, disconnects, or loses its rights (rule N3).
final class RequestCancellations {
    /// The time between two checks that a member with requests has not been removed.
    private static let memberCheckInterval = TimeAmount.milliseconds(100)

    private let owner: CertifiedIdentity?
    private let hub: ClientConnections
    /// The requests by their numbers. As in `ServerConnection`, exclusivity needs no check at run time.
    @exclusivity(unchecked) private var requests: [UInt64: (call: ClientCall, cancel: () -> Void)] = [:]
    private var memberCheck: Scheduled<Void>?

    /// - Parameter owner: The owner of the client's certificate.
    init(owner: CertifiedIdentity?, hub: ClientConnections) {
        self.owner = owner
        self.hub = hub
    }

    /// Has `cancel` called if the call is cancelled before it is answered.
    func add(_ call: ClientCall, _ cancel: @escaping () -> Void) {
        let former = requests.updateValue((call, cancel), forKey: call.id)
        // Otherwise a client could make a request outlive its connection, by using its number again.
        if let former, former.call !== call {
            former.cancel()
        }
        scheduleMemberCheck()
    }

    /// Forgets a call that is answered.
    @inline(__always)
    func remove(_ call: ClientCall) {
        guard !requests.isEmpty, requests[call.id]?.call === call else { return }
        requests[call.id] = nil
    }

    func cancel(_ id: UInt64) { requests.removeValue(forKey: id)?.cancel() }

    func cancelAll() {
        memberCheck.take()?.cancel()
        for request in exchange(&requests, with: [:]).values {
            request.cancel()
        }
    }

    /// Cancels the requests of a member soon after its removal, even if it sends no further one.
    ///
    /// The connection stays open, because it may wait for the answer to that very removal.
    private func scheduleMemberCheck() {
        guard memberCheck == nil, !requests.isEmpty, let owner, owner.member != nil else { return }
        memberCheck = hub.eventLoop.assumeIsolated().scheduleTask(in: Self.memberCheckInterval) { [self] in
            memberCheck = nil
            if hub.rejection(owner) == nil {
                scheduleMemberCheck()
            } else {
                cancelAll()
            }
        }
    }
}
