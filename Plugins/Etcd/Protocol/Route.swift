#if Etcd
import RaftCore
import RaftKeyValue

/// A call of etcd's API, or one of its pages.
enum Method: Int, CaseIterable {
    case range, put, delete, txn, compact, watch
    case grant, revoke, keepAlive, timeToLive, leases
    case lock, unlock, campaign, proclaim, resign, leader, observe
    case memberList, status, alarm, defragment, hash, snapshot, moveLeader
    case authStatus, authenticate, enableAuth, disableAuth
    case addUser, user, users, deleteUser, changePassword, grantRole, revokeRole
    case addRole, permissions, roles, deleteRole, grantPermission, revokePermission
    case checkHealth, watchHealth
    case version, metrics, health, healthWithoutAlarm, localHealth, live, ready

    /// The lowest role that may make the call. Txn and Alarm need more for some requests.
    var role: ClientRole {
        switch self {
        case .put, .delete, .compact, .grant, .revoke, .keepAlive, .lock, .unlock, .campaign, .proclaim, .resign:
            .write
        case .defragment, .hash, .snapshot, .moveLeader: .operate
        case .enableAuth, .disableAuth, .addUser, .deleteUser, .changePassword, .grantRole, .revokeRole: .operate
        case .addRole, .deleteRole, .grantPermission, .revokePermission: .operate
        default: .read
        }
    }

    /// The first ``Call/right`` of the call. It is `root` for most, so that a service which sets none shows nothing.
    var right: KeyValueRight? {
        switch self {
        case .authenticate, .authStatus, .checkHealth, .watchHealth: nil
        case .keepAlive, .memberList, .status: .anyUser
        default: isPage ? nil : .root
        }
    }

    var isPage: Bool {
        switch self {
        case .version, .metrics, .health, .healthWithoutAlarm, .localHealth, .live, .ready: true
        default: false
        }
    }

    var takesStream: Bool { self == .watch || self == .keepAlive }
    var givesStream: Bool { takesStream || self == .observe || self == .snapshot || self == .watchHealth }
    /// Whether the call may last for any time.
    var isEndless: Bool { givesStream || self == .lock || self == .campaign }
}

/// The paths of the calls.
enum Route {
    /// Each call with its path in gRPC, and in JSON below `/v3/`.
    static let calls: [(method: Method, grpc: String, json: String)] = [
        (.range, "etcdserverpb.KV/Range", "kv/range"),
        (.put, "etcdserverpb.KV/Put", "kv/put"),
        (.delete, "etcdserverpb.KV/DeleteRange", "kv/deleterange"),
        (.txn, "etcdserverpb.KV/Txn", "kv/txn"),
        (.compact, "etcdserverpb.KV/Compact", "kv/compaction"),
        (.watch, "etcdserverpb.Watch/Watch", "watch"),
        (.grant, "etcdserverpb.Lease/LeaseGrant", "lease/grant"),
        (.revoke, "etcdserverpb.Lease/LeaseRevoke", "lease/revoke"),
        (.keepAlive, "etcdserverpb.Lease/LeaseKeepAlive", "lease/keepalive"),
        (.timeToLive, "etcdserverpb.Lease/LeaseTimeToLive", "lease/timetolive"),
        (.leases, "etcdserverpb.Lease/LeaseLeases", "lease/leases"),
        (.lock, "v3lockpb.Lock/Lock", "lock/lock"),
        (.unlock, "v3lockpb.Lock/Unlock", "lock/unlock"),
        (.campaign, "v3electionpb.Election/Campaign", "election/campaign"),
        (.proclaim, "v3electionpb.Election/Proclaim", "election/proclaim"),
        (.resign, "v3electionpb.Election/Resign", "election/resign"),
        (.leader, "v3electionpb.Election/Leader", "election/leader"),
        (.observe, "v3electionpb.Election/Observe", "election/observe"),
        (.memberList, "etcdserverpb.Cluster/MemberList", "cluster/member/list"),
        (.status, "etcdserverpb.Maintenance/Status", "maintenance/status"),
        (.alarm, "etcdserverpb.Maintenance/Alarm", "maintenance/alarm"),
        (.defragment, "etcdserverpb.Maintenance/Defragment", "maintenance/defragment"),
        (.hash, "etcdserverpb.Maintenance/HashKV", "maintenance/hashkv"),
        (.snapshot, "etcdserverpb.Maintenance/Snapshot", "maintenance/snapshot"),
        (.moveLeader, "etcdserverpb.Maintenance/MoveLeader", "maintenance/transfer-leadership"),
        (.authStatus, "etcdserverpb.Auth/AuthStatus", "auth/status"),
        (.authenticate, "etcdserverpb.Auth/Authenticate", "auth/authenticate"),
        (.enableAuth, "etcdserverpb.Auth/AuthEnable", "auth/enable"),
        (.disableAuth, "etcdserverpb.Auth/AuthDisable", "auth/disable"),
        (.addUser, "etcdserverpb.Auth/UserAdd", "auth/user/add"),
        (.user, "etcdserverpb.Auth/UserGet", "auth/user/get"),
        (.users, "etcdserverpb.Auth/UserList", "auth/user/list"),
        (.deleteUser, "etcdserverpb.Auth/UserDelete", "auth/user/delete"),
        (.changePassword, "etcdserverpb.Auth/UserChangePassword", "auth/user/changepw"),
        (.grantRole, "etcdserverpb.Auth/UserGrantRole", "auth/user/grant"),
        (.revokeRole, "etcdserverpb.Auth/UserRevokeRole", "auth/user/revoke"),
        (.addRole, "etcdserverpb.Auth/RoleAdd", "auth/role/add"),
        (.permissions, "etcdserverpb.Auth/RoleGet", "auth/role/get"),
        (.roles, "etcdserverpb.Auth/RoleList", "auth/role/list"),
        (.deleteRole, "etcdserverpb.Auth/RoleDelete", "auth/role/delete"),
        (.grantPermission, "etcdserverpb.Auth/RoleGrantPermission", "auth/role/grant"),
        (.revokePermission, "etcdserverpb.Auth/RoleRevokePermission", "auth/role/revoke"),
    ]

    /// The beginnings of the paths of calls that are left out, and what to use instead.
    private static let advice: [(grpc: String, json: String, text: String)] = [
        (
            "etcdserverpb.Cluster/", "cluster/member/",
            "etcd's API cannot change the members here: use raftctl member"
        ),
        ("etcdserverpb.Maintenance/Hash", "maintenance/hash", "this server has no hash of its files: use HashKV"),
        (
            "etcdserverpb.Maintenance/Downgrade", "maintenance/downgrade",
            "etcd's API cannot downgrade this server: see its guide on upgrades"
        ),
        ("etcdserverpb.KV/RangeStream", "kv/rangestream", "this server has no RangeStream: use Range with a limit"),
    ]

    /// All calls of gRPC. Those of its health service have no path in JSON.
    static let grpcCalls: [(method: Method, grpc: String)] =
        calls.map { ($0.method, $0.grpc) } + [
            (.checkHealth, "grpc.health.v1.Health/Check"), (.watchHealth, "grpc.health.v1.Health/Watch"),
        ]

    private static let grpc = grpcCalls.map { (path: Array("/\($0.grpc)".utf8), method: $0.method) }
    private static let json = Dictionary(
        uniqueKeysWithValues: calls.map { ($0.json[...], $0.method) } + [
            ("kv/lease/revoke", .revoke), ("kv/lease/timetolive", .timeToLive), ("kv/lease/leases", .leases),
        ])

    /// Returns the name of a method in metrics and spans: that of gRPC, or the path of a page.
    static func name(of method: Method) -> String? {
        switch method {
        case .version: "/version"
        case .health, .healthWithoutAlarm, .localHealth: "/health"
        case .live: "/livez"
        case .ready: "/readyz"
        case .metrics: "/metrics"
        default: grpcCalls.first { $0.method == method }?.grpc
        }
    }

    static func method(grpc path: UnsafeRawBufferPointer) -> Method? {
        // The frequent calls come first, so this is quicker than a hash.
        grpc.first { $0.path.count == path.count && $0.path.elementsEqual(path) }?.method
    }

    /// Returns the error for a path that has no method.
    static func rejection(grpc path: String) -> EtcdError {
        let text = advice.first { path.hasPrefix("/" + $0.grpc) }?.text
        return EtcdError(.unimplemented, text ?? "this server does not implement this call of etcd's v3 API")
    }

    static func method(http verb: String, _ target: String) throws(EtcdError) -> Method {
        let path = target.prefix { $0 != "?" }
        if let prefix = ["/v3/", "/v3beta/"].first(where: { path.hasPrefix($0) }) {
            let rest = path.dropFirst(prefix.count)
            if let method = json[rest] {
                guard verb == "POST" else { throw EtcdError(.unimplemented, "this path takes only POST") }
                return method
            }
            if let text = advice.first(where: { rest.hasPrefix($0.json) })?.text {
                throw EtcdError(.unimplemented, text)
            }
        }
        // etcd 3.5 without that API answers with the same status, 404.
        if path == "/v2" || path.hasPrefix("/v2/") {
            throw EtcdError(.notFound, "this server has no API v2: set the client to API v3, such as etcd3 in Patroni")
        }
        switch path {
        case "/version": return .version
        case "/health":
            let parameters = target.dropFirst(path.count + 1).split(separator: "&")
            if parameters.contains("serializable=true") { return .localHealth }
            return parameters.contains("exclude=NOSPACE") ? .healthWithoutAlarm : .health
        case "/metrics": return .metrics
        default:
            guard let probe = Probe(target) else { throw EtcdError(.notFound, "Not Found") }
            return probe.method
        }
    }
}
#endif
