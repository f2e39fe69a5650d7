import NIOCore
import RaftNetwork

/// The handler in front of those of a gateway. It asks them to finish when the daemon stops or has new certificates,
/// and when the gateway closes. It also closes the connection of a member that was removed, and of a client whose role
/// has changed (rule N3).
final class GatewayConnection: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    /// The user event that tells that the gateway has closed.
    struct GatewayClosed: Sendable {
        /// The time that is left for the requests under way.
        let timeout: TimeAmount
    }

    /// The user event that tells of new settings for roles.
    struct RolesChanged: Sendable {
        let roles: GatewayRoles
    }

    private enum Phase { case open, quiescing, rejected }

    private let connection: Listener.Connection
    private let decision: GatewayRoles.Decision
    /// The owner of the client's certificate, if that is a member.
    private let member: CertifiedIdentity?
    private let admit: @Sendable (CertifiedIdentity) -> String?
    private var phase = Phase.open
    private var hasDeadline = false
    private var memberCheck: Scheduled<Void>?

    /// - Parameter admit: Returns why the owner of a certificate may not be a client, or nil.
    init(
        _ connection: Listener.Connection, decision: GatewayRoles.Decision,
        admit: @escaping @Sendable (CertifiedIdentity) -> String?
    ) {
        self.connection = connection
        self.decision = decision
        self.admit = admit
        member = connection.owner?.member == nil ? nil : connection.owner
    }

    func handlerAdded(context: ChannelHandlerContext) { scheduleMemberCheck() }

    func handlerRemoved(context: ChannelHandlerContext) { memberCheck.take()?.cancel() }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let changed = event as? RolesChanged {
            guard changed.roles.decide(on: connection) != decision else { return }
            return reject("a reload has changed its role, so it must connect again")
        }
        let isReplaced = if case .replaced? = event as? CertificateEvent { true } else { false }
        if let closed = event as? GatewayClosed { close(after: closed.timeout) }
        guard isReplaced || event is ChannelShouldQuiesceEvent || event is GatewayClosed else {
            return context.fireUserInboundEventTriggered(event)
        }
        // The gateway is asked only once.
        guard phase == .open else { return }
        phase = .quiescing
        context.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        checkMember()
        if phase != .rejected { context.fireChannelRead(data) }
    }

    func flush(context: ChannelHandlerContext) {
        // A client that follows a stream may never send again.
        checkMember()
        context.flush()
    }

    /// Repeats the check, because a request may submit commands for hours while its connection is silent.
    private func scheduleMemberCheck() {
        guard member != nil, phase != .rejected else { return }
        memberCheck = connection.channel.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(250)) { [self] in
            checkMember()
            scheduleMemberCheck()
        }
    }

    private func checkMember() {
        guard let member, phase != .rejected, let rejection = admit(member) else { return }
        reject("the certificate of \(member) is not accepted: \(rejection)")
    }

    /// Closes the connection later, whatever the gateway does. Only the first call has an effect.
    func close(after timeout: TimeAmount) {
        guard !exchange(&hasDeadline, with: true) else { return }
        let timer = connection.channel.eventLoop.scheduleTask(in: timeout) { [connection] in connection.close() }
        connection.channel.closeFuture.whenComplete { _ in timer.cancel() }
    }

    /// Logs the reason and closes the connection. The gateway gets no further byte.
    func reject(_ reason: String) {
        phase = .rejected
        connection.logRejection(reason)
        connection.close()
    }
}
