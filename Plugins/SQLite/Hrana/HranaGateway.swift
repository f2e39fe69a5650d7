#if SQLite
import NIOCore
import NIOHTTP1
import RaftCore
import RaftDaemon
import RaftSQLite
import Synchronization

/// The gateway that speaks Hrana, libSQL's protocol, as JSON over HTTP/1.1.
///
/// An ``HTTPConnection`` reads each request, and the ``StreamRouter`` runs it on a ``Stream``, here or on the leader.
final class HranaGateway: AuthenticatingGateway, RelayingGateway {
    let limits: Limits
    let router: StreamRouter
    /// The memory of requests and responses.
    let buffers: MemoryBudget
    /// Returns whether the node passes its own readiness probe.
    let isReady: @Sendable () -> Bool
    private let tokensPath: String?
    private let tokens: Mutex<Tokens>

    /// - Parameters:
    ///   - tokensPath: The file of bearer tokens; nil if there are none.
    ///   - reads: The guarantee of queries outside transactions.
    init(
        _ node: any RaftNode<SQLiteMachine>, relay: GatewayRelay, tokensPath: String? = nil, limits: Limits = Limits(),
        reads: ReadGuarantee = .linearizable, isReady: @escaping @Sendable () -> Bool = { true }
    ) throws(Tokens.Problem) {
        self.limits = limits
        self.isReady = isReady
        self.tokensPath = tokensPath
        router = StreamRouter(node, relay: relay, reads: reads, limits: limits)
        buffers = MemoryBudget(limit: limits.bufferedBytes)
        tokens = Mutex(try tokensPath.map(Tokens.init(readingFrom:)) ?? Tokens())
    }

    var applicationProtocols: [String] { ["http/1.1"] }

    func configure(_ channel: any Channel, for client: GatewayClient) throws {
        try HTTPConnection(of: self, role: client.role, meter: client.meter).attach(to: channel, audit: client.audit)
    }

    func configureWithoutRole(_ channel: any Channel, meter: GatewayMeter, audit: AuditLog) throws {
        try HTTPConnection(of: self, role: nil, meter: meter).attach(to: channel, audit: audit)
    }

    func run() async { await router.run() }

    func serveRelayed(_ request: [UInt8], role: ClientRole) async -> [UInt8] {
        let memory = makeShare()
        memory.add(request.count)
        return await router.serveRelayed(request, as: role, memory: memory).relayed
    }

    /// Returns the share of memory for one request and its response.
    func makeShare() -> MemoryBudget.Share { MemoryBudget.Share(of: buffers, exempt: limits.exemptBytes) }

    // MARK: Tokens

    var hasCredentials: Bool { tokensPath != nil }

    /// Returns the role of a request: that of its bearer token, or without one that of its connection.
    func authenticate(_ headers: HTTPHeaders, connectionRole: ClientRole?) throws(HranaError) -> ClientRole {
        let authorization = headers.first(name: "authorization") ?? ""
        let advice = "send the header “Authorization: Bearer TOKEN”"
        guard let token = authorization.isEmpty ? "" : HTTPSyntax.bearerToken(in: authorization) else {
            throw HranaError(.unauthorized, advice)
        }
        guard !token.isEmpty else {
            guard let connectionRole else { throw HranaError(.unauthorized, "the request has no token: \(advice)") }
            return connectionRole
        }
        guard let role = tokens.withLock({ $0 }).role(of: token) else {
            throw HranaError(.unauthorized, "the token is unknown: add its hash to the file gateways.hrana.tokens")
        }
        return role
    }

    /// Replaces the tokens, also if the file has a mistake. The old ones must not stay, because the same edit may have
    /// revoked one of them (rule N8).
    func reloadCredentials() throws {
        guard let tokensPath else { return }
        do {
            let new = try Tokens(readingFrom: tokensPath)
            tokens.withLock { $0 = new }
        } catch {
            tokens.withLock { $0 = error.remaining }
            let effect = error.remaining.isEmpty ? "no token is valid" : "only the tokens of correct lines are valid"
            throw Tokens.Problem(description: "\(effect): \(error)")
        }
    }
}
#endif
