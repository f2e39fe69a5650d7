#if TLS
import NIOCore
import NIOSSL
import NIOTLS
import RaftCore
import RaftPlatform
import RaftTracing

/// The handler behind that of swift-nio-ssl. Checks who the other end is, says in one line why TLS fails, and closes
/// connections whose certificates have expired, or were revoked or replaced.
final class TLSGate: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private enum Phase { case handshake, open, ended }

    private let tls: NIOSSLHandler
    private let certificates: Certificates
    private let verification: Verification
    /// When this process's certificate of this connection expires, or an authority above it.
    private let expiry: Expiry
    /// The number of replacements before this connection.
    private let replacements: Int
    /// Nil if this process has made the connection.
    private let listener: TLSListener?
    private var phase = Phase.handshake
    private var hasRead = false
    /// The certificates of the other end, after the handshake.
    private var path: CertificatePath?
    /// The owner of the other end's certificate, if its URI counts.
    private var owner: CertifiedIdentity?
    /// The time at which the connection closes because this process's certificates were replaced, in `MonotonicClock`
    /// nanoseconds. Nil before they were.
    private var end: UInt64?
    /// The time before `end` at which the connection is notified, with jitter to spread the reconnects.
    private let notice: Duration
    private var isNotified = false
    /// The IP address of the other end.
    private var other = "the other end"
    private var queue: ConnectionScheduler.Queue?
    private var timer: ConnectionScheduler.Timer?

    init(
        _ tls: NIOSSLHandler, _ certificates: Certificates, verification: Verification, expiry: Expiry,
        replacements: Int, listener: TLSListener?
    ) {
        self.tls = tls
        self.certificates = certificates
        self.verification = verification
        self.expiry = expiry
        self.replacements = replacements
        self.listener = listener
        notice = certificates.maximumAge * Double.random(in: 0.75...1)
    }

    var isInHandshake: Bool { phase == .handshake }

    func channelActive(context: ChannelHandlerContext) {
        if let address = context.remoteAddress?.ipAddress { other = address }
        queue = ConnectionScheduler.Queue(of: context.channel)
        // Cancelled at the end at the latest.
        schedule(in: TimeAmount(listener?.timeout ?? .seconds(5))) { [self] in
            fail(context, "has not completed the TLS handshake in time")
        }
        listener?.handshakes.append(context.channel, of: self)
        context.fireChannelActive()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is KeysRevoked {
            if let rejection = path?.revocation(by: certificates.revoked) { fail(context, rejection) }
            if phase == .open { check(context) }
            return
        }
        if let aborted = event as? HandshakeAborted {
            guard phase == .handshake else { return }
            return fail(context, aborted.reason)
        }
        guard phase == .handshake, case .handshakeCompleted(let negotiated)? = event as? TLSUserEvent else {
            return context.fireUserInboundEventTriggered(event)
        }
        guard let client = identifyOtherEnd(context) else { return }
        phase = .open
        listener?.handshakes.remove(self)
        HandshakeThrottle.complete(.tls, on: context.channel)
        // At another moment for each connection, as all could have been made at once.
        schedule(in: .nanoseconds(.random(in: 0...pause.nanoseconds))) { [self] in check(context) }
        if let negotiated { context.fireUserInboundEventTriggered(NegotiatedProtocol(name: negotiated)) }
        if listener != nil, case .certified(let name?, _, _) = client {
            context.fireUserInboundEventTriggered(CommonName(name: name))
        }
        guard let owner, !defersAdmission else { return context.fireUserInboundEventTriggered(client) }
        context.fireUserInboundEventTriggered(CertificateEvent.verified(owner))
    }

    private var defersAdmission: Bool { listener?.defersAdmission == true }

    /// Checks the certificate of the other end after the handshake. Returns nil if it has closed the connection.
    private func identifyOtherEnd(_ context: ChannelHandlerContext) -> TLSClient? {
        func reject(_ reason: String) -> TLSClient? {
            if defersAdmission { return .rejected(reason: reason) }
            fail(context, reason)
            return nil
        }
        guard let certificate = tls.peerCertificate.map(verification.fields) else {
            guard let listener, listener.clientCertificates != .required else { return reject("has no certificate") }
            return .anonymous
        }
        // Before the list is read, so that no change of it is missed.
        certificates.add(context.channel, of: self)
        var path = verification.path(of: certificate)
        if verification.hasVerified {
            // Also if it is rejected below, because the other end may still resume this connection.
            certificates.remember(path)
        } else if let earlier = certificates.lastPath(of: certificate) {
            path = earlier
        } else if !path.isProven {
            // A reply would carry a ticket for the same TLS session.
            fail(context, "tried to resume a TLS session that this process does not know: connect again")
            return nil
        }
        // BoringSSL checks no validity period in a resumed connection, nor that of a trusted intermediate.
        if let rejection = path.gap ?? path.invalidity(at: certificates.secondsSince1970)
            ?? path.revocation(by: certificates.revoked)
        {
            return reject(rejection)
        }
        if let owner = certificates.owner(of: path) {
            if let rejection = rejection(of: owner) { return reject("has the certificate of \(owner): \(rejection)") }
            self.owner = owner
        } else if !defersAdmission {
            return reject(
                path.rejection(of: certificate, certificate.lackOfIdentity(members: certificates.files.members)))
        }
        self.path = path
        certificates.watch(path.expiriesInFile, after: replacements)
        return .certified(
            commonName: certificate.commonName, owner: owner, ignoredOwner: owner == nil ? certificate.identity : nil)
    }

    private func rejection(of identity: CertifiedIdentity) -> String? {
        if let named = identity.cluster, named != certificates.cluster {
            return certificates.cluster.map { "use a certificate of this cluster, “\($0)”" }
                ?? "connect to it with a certificate that names its cluster"
        }
        if let listener { return listener.admit(identity) }
        return identity.isMember ? nil : "use a member's certificate there"
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        // Nothing is passed on after a rejection.
        guard phase == .open else { return }
        hasRead = true
        context.fireChannelRead(data)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if error is IOError || error is ChannelError { return context.fireErrorCaught(error) }
        if let failure = error as? NIOSSLError {
            // The others are about the end of a connection. It needs no farewell: the length of a message shows
            // whether it is complete.
            guard case .handshakeFailed(let cause) = failure else { return }
            // Programs that only look whether a port is open cause this too.
            if listener != nil, cause == .sslError([.eofDuringHandshake]) { return }
        }
        let failure = TLSFailure(error)
        guard failure.isRejection, let certificate = tls.peerCertificate else {
            return fail(context, failure.reason(at: certificates))
        }
        let leaf = verification.fields(of: certificate)
        fail(context, verification.rejection(of: leaf, at: certificates.secondsSince1970))
    }

    func channelInactive(context: ChannelHandlerContext) {
        if phase == .open, !hasRead, listener == nil {
            fail(
                context,
                "closed the connection after the TLS handshake: it may reject the certificate of "
                    + "\(certificates.ownerName), and its log says why")
        }
        ended()
        context.fireChannelInactive()
    }

    func handlerRemoved(context: ChannelHandlerContext) { ended() }

    // MARK: Age

    /// The time between two checks of whether the certificates have expired or were replaced. One check follows the
    /// expiry of the other end's within a second, so that its running requests stop (rule N3).
    private var pause: TimeAmount {
        let untilExpiry = path.map { max(1, $0.notAfter + 1 - certificates.secondsSince1970) } ?? 60
        return min(.seconds(min(60, untilExpiry)), max(.milliseconds(1), TimeAmount(certificates.maximumAge / 4)))
    }

    private func check(_ context: ChannelHandlerContext) {
        let now = certificates.secondsSince1970
        if let rejection = path?.invalidity(at: now) { return fail(context, rejection) }
        if let owner, let path, certificates.owner(of: path) == nil {
            return fail(context, "has the certificate of \(owner), whose authority the node does not trust any more")
        }
        if let rejection = path?.distrust(by: certificates.authorities) { return fail(context, rejection) }
        end = end ?? certificates.end(ofConnectionsAfter: replacements)
        guard let end else {
            guard now > expiry.time else { return schedule(in: pause) { [self] in check(context) } }
            return fail(
                context,
                "must not trust the certificate of \(certificates.ownerName), \(certificates.files.certificate), "
                    + "any more: \(expiry.authority ?? "it") expired on \(CertificateFields.date(expiry.time)), so "
                    + "replace it")
        }
        let untilEnd = Int64(clamping: end) - Int64(clamping: MonotonicClock.nanoseconds())
        // The old certificate may expire earlier.
        let left: Duration = min(.nanoseconds(untilEnd), .seconds(expiry.time - now))
        guard left > .zero else { return context.close(promise: nil) }
        let isDue = left <= notice
        schedule(in: min(pause, TimeAmount(isDue ? left : left - notice))) { [self] in check(context) }
        guard isDue, !isNotified else { return }
        isNotified = true
        context.fireUserInboundEventTriggered(CertificateEvent.replaced(closesIn: left))
    }

    private func schedule(in time: TimeAmount, _ body: @escaping () -> Void) {
        timer?.cancel()
        timer = queue?.schedule(in: time, body)
    }

    // MARK: End

    /// Reports why TLS fails, and closes the channel.
    /// - Parameter reason: A phrase about the other end, such as “has no certificate”.
    private func fail(_ context: ChannelHandlerContext, _ reason: String) {
        guard phase != .ended else { return }
        ended()
        if let listener {
            listener.rejected("\(other) \(reason)", other)
        } else {
            // The reason may quote a stranger's certificate, and a client's program gets this error without any sink.
            context.fireErrorCaught(TransportError("\(other) \(EscapedText.line(reason))"))
        }
        // Without the farewell of TLS, for which the other end could let this one wait.
        try? context.pipeline.syncOperations.context(handler: tls).close(promise: nil)
    }

    private func ended() {
        if phase == .handshake { listener?.handshakes.remove(self) }
        phase = .ended
        timer?.cancel()
        timer = nil
        certificates.removeChannel(of: self)
    }
}
#endif
