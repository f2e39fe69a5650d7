package import NIOCore
package import RaftCore
import RaftPlatform
package import RaftTracing
import Synchronization

/// The certificates that this process uses for its TLS connections, or for those of one gateway.
///
/// Looks at the files every minute, on a thread of its own, and loads them when they have changed. New connections use
/// the new certificates at once. Older ones get the event
/// ``CertificateEvent/replaced(closesIn:)``, and are closed when `maximumAge` has passed. A connection closes when a
/// certificate of either side expires, including that of an authority, or when a key of the peer is revoked.
///
/// Logs that certificates were replaced or cannot be loaded, and 30, 7 and 1 days before a
/// certificate expires that is in use. May be used from any thread.
package final class Certificates: Sendable {
    /// The connections that a set of files is for.
    package enum Use: Sendable {
        /// Those of a member or a client, whom the certificate names.
        case cluster
        /// Those that a gateway accepts, also with TLS 1.2. The certificate needs no URI. That of a client counts only
        /// if an authority of `node` has issued it.
        case gateway(node: Certificates?)

        var isGateway: Bool { if case .gateway = self { true } else { false } }
    }

    private struct State {
        var loaded: LoadedCertificates
        /// The number of times that other files were loaded.
        var replacements = 0
        /// When the present files were loaded, in `MonotonicClock` nanoseconds.
        var loadedAt = MonotonicClock.nanoseconds()
        /// The owner that the certificate must have. Nil if any will do.
        var owner: CertifiedIdentity?
        var revoked: Set<KeyFingerprint>
        /// The trusted authorities that have verified other processes since the files were loaded.
        var watched: Set<Expiry> = []
        /// For each certificate, the number of days before its expiry at which the last warning was logged.
        var warnedDays: [Expiry: Int64] = [:]
        /// The reason why the last reload has failed; nil if it has succeeded.
        var rejection: TransportError?
        /// The result of the last periodic reload, so that each failure is logged once.
        var loggedRejection: TransportError?
        /// The open connections, by their gate.
        var channels: [ObjectIdentifier: any Channel] = [:]
        #if TLS
        /// The last verified path of each key.
        var paths: [KeyFingerprint: CertificatePath] = [:]
        #endif

        /// The expiry of each certificate that is in use, the earliest first.
        var expiries: [Expiry] { watched.union(loaded.expiries).sorted { $0.time < $1.time } }
    }

    package let files: TLSFiles
    let use: Use
    /// The time for which a connection may continue after the certificates were replaced with which it was made.
    package let maximumAge: Duration
    private let tracer: RaftTracer
    private let clock: @Sendable () -> UInt64
    private let state: Mutex<State>
    /// Held while files are read and loaded, so that older ones never replace newer ones.
    private let loading = Mutex(())
    private let alarm = AlarmThread(name: "raft-tls")

    /// Loads the certificates. Reads files, so do not call it on an event loop.
    ///
    /// - Parameter clock: Returns the time of day in nanoseconds since 1970, for tests. Nil for the system's clock.
    /// - Throws: One line that names the file and says what to do. In a build without the trait `TLS`, always.
    package init(
        _ files: TLSFiles, for use: Use = .cluster, maximumAge: Duration = .seconds(3600), tracer: RaftTracer = .silent,
        clock: (@Sendable () -> UInt64)? = nil
    ) throws(TransportError) {
        self.files = files
        self.use = use
        self.maximumAge = maximumAge
        self.tracer = tracer
        let clock = clock ?? { WallClock.nanoseconds() }
        self.clock = clock
        let loaded = try LoadedCertificates(
            files, try FileContents(files), for: use, at: Int64(clock() / 1_000_000_000))
        let revoked = try KeyFingerprint.set(files.revokedKeys)
        if use.isGateway, let rejection = loaded.defect ?? loaded.revocation(by: revoked) {
            throw TransportError(rejection)
        }
        state = Mutex(State(loaded: loaded, revoked: revoked))
        warnOfExpiry()
        scheduleReloadCheck()
    }

    /// The owner of the certificate; nil for that of a gateway.
    package var identity: CertifiedIdentity? { state.withLock { $0.loaded.identity } }

    /// The owner of the certificate, for messages.
    var ownerName: String { state.withLock { $0.loaded.ownerName } }

    /// The name of the cluster whose URIs count; nil for the gateway of a node without certificates.
    var cluster: String? {
        if case .gateway(let node) = use { return node?.cluster }
        return state.withLock { $0.loaded.identity?.cluster ?? $0.owner?.cluster }
    }

    /// The DNS names in the certificate.
    package var hostNames: [String] { state.withLock { $0.loaded.hostNames } }

    /// The time until the first certificate expires that is in use: this process's own, or that of an authority.
    /// Negative after that.
    package var timeToExpiry: Duration {
        .seconds(state.withLock { $0.expiries.first?.time ?? 0 } - secondsSince1970)
    }

    /// A warning of the first certificate in use whose renewal is overdue; nil if there is none.
    package var expiryProblem: RaftProblem? {
        let now = secondsSince1970
        guard let expiry = state.withLock({ $0.expiries }).first(where: { now >= $0.overdueFrom }) else { return nil }
        return RaftProblem(describe(expiry, at: now), advice: "renew it; the node loads new files within a minute")
    }

    /// The warning for the status, from a failed reload until one succeeds.
    package var reloadProblem: RaftProblem? {
        guard let rejection = state.withLock({ $0.rejection }) else { return nil }
        return RaftProblem(
            "the old certificates stay in use: \(rejection.message)",
            advice: "correct the files of the certificates; the node loads them within a minute, or at a reload")
    }

    /// The time of day, with which the validity of certificates is compared.
    var secondsSince1970: Int64 { Int64(clock() / 1_000_000_000) }

    /// Demands that the certificate belongs to `owner`, and that the files can complete a handshake with themselves,
    /// now and after each replacement.
    ///
    /// A certificate that has expired or is not valid yet only causes a warning. The clock may be wrong after a boot,
    /// and a node that runs loads renewed files by itself.
    /// - Throws: One line that names the file and the cause.
    package func require(_ owner: CertifiedIdentity) throws(TransportError) {
        let (loaded, revoked) = state.withLock { state in
            if state.loaded.identity?.covers(owner) == true { state.owner = owner }
            return (state.loaded, state.revoked)
        }
        try Self.check(loaded, of: owner, in: files)
        if let rejection = loaded.defect ?? loaded.revocation(by: revoked) { throw TransportError(rejection) }
    }

    /// Throws one line with the cause if `owner` could not connect with these files now.
    /// - Parameters:
    ///   - owner: The owner; nil for the files of a gateway.
    ///   - withKey: Whether to read the private key. Without it, everything else is checked.
    package static func check(_ files: TLSFiles, of owner: CertifiedIdentity?, withKey: Bool = true)
        throws(TransportError)
    {
        let now = Int64(WallClock.nanoseconds() / 1_000_000_000)
        let revoked = try KeyFingerprint.set(files.revokedKeys)
        let use: Use = owner == nil ? .gateway(node: nil) : .cluster
        let loaded = try LoadedCertificates(files, try FileContents(files, withKey: withKey), for: use, at: now)
        if let owner { try check(loaded, of: owner, in: files) }
        if let rejection = loaded.defect ?? loaded.invalidity(at: now) ?? loaded.revocation(by: revoked) {
            throw TransportError(rejection)
        }
    }

    private static func check(_ loaded: LoadedCertificates, of owner: CertifiedIdentity, in files: TLSFiles)
        throws(TransportError)
    {
        guard loaded.identity?.covers(owner) != true else { return }
        throw TransportError(
            "certificate \(files.certificate) belongs to \(loaded.ownerName): use the certificate of \(owner)")
    }

    /// Loads the files if they have changed, for example after SIGHUP. Reads files, so do not call it on an event loop.
    ///
    /// - Returns: Whether they had changed.
    /// - Throws: One line that names the file and says what to do. The old certificates then stay in use.
    @discardableResult
    package func reload() throws(TransportError) -> Bool {
        try loading.withLock { _ throws(TransportError) -> Bool in
            let result = Result { () throws(TransportError) -> Bool in try loadIfChanged() }
            state.withLock { state in
                if case .failure(let error) = result { state.rejection = error } else { state.rejection = nil }
            }
            return try result.get()
        }
    }

    private func loadIfChanged() throws(TransportError) -> Bool {
        let now = secondsSince1970
        if state.withLock({ $0.loaded.isOutdated(at: now) }) { renewContexts() }
        let contents = try FileContents(files)
        let (present, owner, revoked) = state.withLock { ($0.loaded, $0.owner, $0.revoked) }
        guard contents != present.contents else {
            if let rejection = present.revocation(by: revoked) { throw TransportError(rejection) }
            return false
        }
        let loaded = try LoadedCertificates(files, contents, for: use, at: now)
        if let owner { try Self.check(loaded, of: owner, in: files) }
        // A client that uses the certificate of a member may never have trusted its authority.
        let defect = owner != nil || present.defect == nil ? loaded.defect : nil
        if let rejection = defect ?? loaded.invalidity(at: now) ?? loaded.revocation(by: revoked) {
            throw TransportError(rejection)
        }
        state.withLock { state in
            state.loaded = loaded
            state.replacements += 1
            state.loadedAt = MonotonicClock.nanoseconds()
            state.watched = []
            state.warnedDays = [:]
        }
        tracer.notice(
            .certificatesReplaced, "new certificates are in use: \(files.certificate) belongs to \(loaded.ownerName)")
        warnOfExpiry()
        return true
    }

    /// Loads the present contents again. That chooses the authorities that are valid now, and no earlier connection can
    /// be resumed any more. Call it with the lock `loading`.
    private func renewContexts() {
        let contents = state.withLock { $0.loaded.contents }
        // They were loaded before.
        guard let loaded = try? LoadedCertificates(files, contents, for: use, at: secondsSince1970) else { return }
        state.withLock { state in
            if state.loaded.expiries != loaded.expiries { state.watched = [] }
            state.loaded = loaded
        }
    }

    private func scheduleReloadCheck() {
        alarm.set(0, at: MonotonicClock.nanoseconds() + 60_000_000_000) { [weak self] in
            guard let self else { return }
            look()
            scheduleReloadCheck()
        }
    }

    /// Loads changed files, and warns once of each problem.
    package func look() {
        var rejection: TransportError?
        do throws(TransportError) { try reload() } catch { rejection = error }
        let isNew = state.withLock { state in
            defer { state.loggedRejection = rejection }
            return state.loggedRejection != rejection
        }
        if isNew, let rejection {
            tracer.error(
                .certificatesRejected, "the old certificates stay in use: \(rejection)",
                fields: [.reason("\(rejection)")])
        }
        warnOfExpiry()
    }

    private func warnOfExpiry() {
        let now = secondsSince1970
        let (loaded, expiries) = state.withLock { ($0.loaded, $0.expiries) }
        func warn(_ problem: String, advice: String = "", of expiry: Expiry, days: Int64) {
            guard state.withLock({ $0.warnedDays.updateValue(days, forKey: expiry) }) != days else { return }
            tracer.warning(.certificateExpiring, "\(problem)\(advice)", fields: [.reason(problem)])
        }
        if loaded.expiries.allSatisfy({ now <= $0.time }), let notYetValid = loaded.invalidity(at: now) {
            warn(notYetValid, of: Expiry(time: 0, authority: nil), days: 0)
        }
        for expiry in expiries {
            let left = expiry.time - now
            guard let days = ([0, 1, 7, 30] as [Int64]).first(where: { left <= $0 * 86_400 }) else { continue }
            warn(describe(expiry, at: now), advice: ": replace it", of: expiry, days: days)
        }
    }

    private func describe(_ expiry: Expiry, at now: Int64) -> String {
        let name = expiry.authority ?? "certificate \(files.certificate)"
        let left = expiry.time - now
        guard left > 0 else { return "\(name) has expired, and connections that need it are rejected" }
        guard left >= 3600 else { return "\(name) expires in \(left / 60) minutes" }
        return "\(name) expires in \(left / 86_400) days and \(left / 3600 % 24) hours"
    }

    /// Includes trusted authorities in the warnings and in ``timeToExpiry``, because another process needs them.
    /// - Parameter replacements: The number of replacements before its connection.
    func watch(_ expiries: [Expiry], after replacements: Int) {
        state.withLock { if $0.replacements == replacements { $0.watched.formUnion(expiries) } }
    }

    // MARK: Revoked keys

    var revoked: Set<KeyFingerprint> { state.withLock { $0.revoked } }

    /// Replaces the list of revoked keys, and closes the open connections that use one. Do not call it on an event
    /// loop.
    package func revoke(_ keys: Set<KeyFingerprint>) {
        guard keys != revoked else { return }
        loading.withLock { _ in
            state.withLock { $0.revoked = keys }
            // A resumed connection does not show the intermediate authorities of the other end.
            renewContexts()
            checkConnections()
        }
    }

    /// Closes the open connections whose keys or authorities are no longer trusted, without waiting for their timers.
    package func checkConnections() {
        let channels = state.withLock { Array($0.channels.values) }
        for channel in channels { channel.pipeline.fireUserInboundEventTriggered(KeysRevoked()) }
    }

    #if TLS
    var authorities: Authorities { state.withLock { $0.loaded.authorities } }

    /// Keeps a verified path for resumed connections, in which the other end shows no intermediate authorities.
    func remember(_ path: CertificatePath) {
        state.withLock { state in
            if state.paths.count >= 4096 { state.paths = [:] }
            state.paths[path.leaf.fingerprint] = path
        }
    }

    /// Returns the path by which this certificate was last verified; nil if it is not known any more.
    func lastPath(of leaf: CertificateFields) -> CertificatePath? {
        state.withLock { $0.paths[leaf.fingerprint] }.flatMap { $0.leaf == leaf ? $0 : nil }
    }

    /// Returns the owner that a verified certificate names; nil unless an authority of the cluster has issued it.
    func owner(of path: CertificatePath) -> CertifiedIdentity? {
        guard case .gateway(let node) = use else { return path.leaf.identity(members: files.members) }
        guard let node, let owner = path.leaf.identity(members: node.files.members),
            let own = path.path(to: node.state.withLock { $0.loaded.authorities }),
            own.invalidity(at: secondsSince1970) == nil, own.revocation(by: revoked) == nil
        else { return nil }
        return owner
    }
    #endif

    /// Sends ``KeysRevoked`` to a channel from now on.
    func add(_ channel: any Channel, of gate: AnyObject) {
        let id = ObjectIdentifier(gate)
        state.withLock { $0.channels[id] = channel }
    }

    func removeChannel(of gate: AnyObject) {
        let id = ObjectIdentifier(gate)
        state.withLock { $0.channels[id] = nil }
    }

    // MARK: Connections

    /// Adds TLS to a channel that connects to a member. Call it on the event loop, in the bootstrap's
    /// `channelInitializer`, before you add handlers of your own.
    ///
    /// The other end must have the certificate of a member of the same cluster. Your handlers get
    /// ``CertificateEvent/verified(_:)`` before the first byte. What they write before that waits. If TLS fails, they
    /// get a `TransportError` of one line in `errorCaught`, and the channel is closed. For accepted channels there is
    /// ``TLSListener``.
    package func secureClient(_ channel: any Channel) throws {
        try addHandlers(to: channel, listener: nil)
    }

    func addHandlers(to channel: any Channel, listener: TLSListener?) throws {
        let (loaded, replacements) = state.withLock { ($0.loaded, $0.replacements) }
        try channel.pipeline.syncOperations.addHandlers(
            loaded.handlers(for: self, replacements: replacements, listener: listener))
    }

    /// Returns when the connections must end that were made after this number of replacements, in `MonotonicClock`
    /// nanoseconds. Nil while they may continue.
    func end(ofConnectionsAfter replacements: Int) -> UInt64? {
        state.withLock { state in
            guard state.replacements > replacements else { return nil }
            return state.loadedAt + UInt64(clamping: TimeAmount(maximumAge).nanoseconds)
        }
    }
}

extension LoadedCertificates {
    fileprivate var ownerName: String { identity?.description ?? "the gateway" }
}

/// The user event that tells a gate of a new list of revoked keys, or of new authorities.
struct KeysRevoked: Sendable {}

/// The user event with the protocol that ALPN has chosen, if any. Comes before ``CertificateEvent/verified(_:)``.
struct NegotiatedProtocol: Sendable {
    let name: String
}

/// A user event of a channel with TLS.
package enum CertificateEvent: Sendable {
    /// The other end has proven who it is. Comes once, before its first byte.
    case verified(CertifiedIdentity)
    /// This process's certificates were replaced after the connection was made. Make another one: this one is closed
    /// after the time `closesIn`. Comes once, when at least half of `Certificates.maximumAge` is left, unless the old
    /// certificate expires earlier.
    case replaced(closesIn: Duration)
}
