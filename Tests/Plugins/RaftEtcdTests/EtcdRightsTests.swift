#if Etcd
import Foundation
import NIOCore
import RaftCore
import RaftKeyValue
import RaftTesting
import SwiftProtobuf
import Testing

@testable import RaftEtcd

@Suite("The rights that each call of etcd's API needs")
struct EtcdRightsTests {
    /// A request, and the users who may make it beside root. Nil if it needs no user.
    private struct Row {
        let method: RaftEtcd.Method
        let role: ClientRole
        let users: [String]?
        let request: any SwiftProtobuf.Message

        init<Request: SwiftProtobuf.Message>(
            _ method: RaftEtcd.Method, _ type: Request.Type = PBEmpty.self, text: String = "", role: ClientRole = .read,
            users: [String]? = []
        ) throws {
            self.method = method
            self.role = role
            self.users = users
            request = try Request(textFormatString: text)
        }
    }

    private static func rows() throws -> [Row] {
        let all = ["reader", "writer", "both", "other"]
        let readers = ["reader", "both"]
        let writers = ["writer", "both"]
        let leader = "leader { key: 'a/7' rev: 2 lease: 7 }"
        var rows: [Row] = try [
            Row(.range, PBRange.self, text: "key: 'a'", users: readers),
            Row(.range, PBRange.self, text: "key: 'a' serializable: true count_only: true", users: readers),
            Row(.range, PBRange.self, text: "key: 'a' range_end: 'c'"),
            Row(.txn, PBTxn.self, users: all),
            Row(.txn, PBTxn.self, text: "compare { key: 'a' }", users: readers),
            Row(.txn, PBTxn.self, text: "failure { request_range { key: 'a' } }", users: readers),
            Row(
                .txn, PBTxn.self, text: "compare { key: 'a' } success { request_put { key: 'a' } }", role: .write,
                users: ["both"]),
            Row(.compact, PBAtRevision.self, text: "revision: 2", role: .write),
            Row(.watch, PBWatch.self, text: "create_request { key: 'a' }", users: readers),
            Row(.watch, PBWatch.self, text: "create_request { range_end: 'b' }"),
            Row(.grant, PBGrant.self, text: "TTL: 9", role: .write, users: all),
            Row(.revoke, PBLease.self, text: "ID: 7", role: .write, users: writers),
            Row(.keepAlive, PBLease.self, text: "ID: 7", role: .write, users: writers),
            Row(.timeToLive, PBLease.self, text: "ID: 7", users: all),
            Row(.timeToLive, PBLease.self, text: "ID: 7 keys: true", users: readers),
            Row(.leases, users: readers),
            Row(.lock, PBCandidate.self, text: "name: 'a' lease: 7", role: .write, users: ["both"]),
            Row(.campaign, PBCandidate.self, text: "name: 'a' lease: 7", role: .write, users: ["both"]),
            Row(.unlock, PBUnlock.self, text: "key: 'a/7'", role: .write, users: writers),
            Row(.proclaim, PBProclaim.self, text: leader, role: .write, users: ["both"]),
            Row(.resign, PBProclaim.self, text: leader, role: .write, users: ["both"]),
            Row(.leader, PBCandidate.self, text: "name: 'a'", users: readers),
            Row(.observe, PBCandidate.self, text: "name: 'a'", users: readers),
            Row(.memberList, users: all),
            Row(.status, users: all),
            Row(.authStatus, users: nil),
            Row(.alarm, users: all),
            Row(.alarm, PBAlarm.self, text: "action: DEACTIVATE", role: .operate),
            Row(.moveLeader, PBMoveLeader.self, text: "targetID: 2", role: .operate),
            Row(.authenticate, PBUser.self, text: "name: 'both' password: 'secret'", users: nil),
            Row(.user, PBName.self, text: "name: 'other'", users: ["other"]),
            Row(.permissions, PBRole.self, text: "role: 'other'", users: ["other"]),
            Row(.addUser, PBUser.self, text: "name: 'new' options { no_password: true }", role: .operate),
            Row(.deleteUser, PBName.self, text: "name: 'other'", role: .operate),
            Row(.changePassword, PBNewPassword.self, text: "name: 'other'", role: .operate),
            Row(.grantRole, PBGrantRole.self, text: "user: 'other' role: 'root'", role: .operate),
            Row(.revokeRole, PBRevokeRole.self, text: "name: 'other' role: 'other'", role: .operate),
            Row(.addRole, PBName.self, text: "name: 'new'", role: .operate),
            Row(.deleteRole, PBRole.self, text: "role: 'other'", role: .operate),
            Row(.grantPermission, PBGrantPermission.self, text: "name: 'other' perm { key: 'a' }", role: .operate),
            Row(.revokePermission, PBRole.self, text: "role: 'other' key: 'x' range_end: 'y'", role: .operate),
        ]
        rows += try [.users, .roles].map { try Row($0) }
        rows += try [.defragment, .hash, .snapshot, .enableAuth, .disableAuth].map { try Row($0, role: .operate) }
        let changes: [(isPut: Bool, text: String, users: [String])] = [
            (true, "key: 'a'", writers), (true, "key: 'a' prev_kv: true", ["both"]), (true, "key: 'x' lease: 7", []),
            (false, "key: 'a'", writers), (false, "key: 'a' prev_kv: true", ["both"]),
            (false, "key: 'a' range_end: 'c'", []),
        ]
        for (isPut, text, users) in changes {
            rows.append(
                isPut
                    ? try Row(.put, PBPut.self, text: text, role: .write, users: users)
                    : try Row(.delete, PBDelete.self, text: text, role: .write, users: users))
            // The operation is nested, and in a branch that does not run.
            let nested = "failure { request_txn { success { request_\(isPut ? "put" : "delete_range") { \(text) } } } }"
            rows.append(try Row(.txn, PBTxn.self, text: nested, role: .write, users: users))
        }
        return rows
    }

    /// The pages and probes, which need no user.
    private static let open: Set<RaftEtcd.Method> = [
        .version, .health, .healthWithoutAlarm, .localHealth, .live, .ready, .metrics, .checkHealth, .watchHealth,
    ]

    @Test(
        "Each call has a row, and passes only with its right, in both formats (N3)", arguments: RaftEtcd.Method.allCases
    )
    func table(method: RaftEtcd.Method) throws {
        guard !Self.open.contains(method) else { return #expect(method.right == nil) }
        let rows = try Self.rows().filter { $0.method == method }
        #expect(!rows.isEmpty, "add a row for this call")
        for row in rows {
            for token in ["", "forged", "reader", "writer", "both", "other", "root"] {
                let isAllowed = token == "root" || row.users?.contains(token) ?? true
                let refusal: EtcdError = token == "" ? .noUser : token == "forged" ? .invalidToken : .permissionDenied
                try expect(isAllowed ? nil : refusal.message, of: row, from: (token, row.role))
            }
            if row.role > .read {
                try expect("permission denied", of: row, from: ("root", row.role == .write ? .read : .write))
            }
        }
    }

    private func expect(_ refusal: String?, of row: Row, from caller: (token: String, role: ClientRole)) throws {
        let route = try #require(Route.calls.first { $0.method == row.method })
        for isGRPC in [true, false] {
            try EmbeddedGateway.run { gateway, _ in
                try gateway.addUsers()
                let state = { [cluster = gateway.cluster] in
                    "\(cluster.machine.status) \(cluster.machine.access.revision) \(cluster.isLeading)"
                }
                let before = state()
                let client = try gateway.connect(as: caller.role, http2: isGRPC)
                let answer: String
                let isServed: Bool
                if isGRPC {
                    let name = String(route.grpc.drop { $0 != "." }.dropFirst())
                    let stream = try client.open(name, row.request, headers: ["token": caller.token])
                    gateway.work()
                    let reasons =
                        try row.method == .watch
                        ? stream.replies(as: PBWatchReply.self).map(\.cancelReason)
                        : stream.replies(as: PBEmpty.self).map { _ in "" }
                    answer = stream.failure?.message ?? reasons.joined()
                    isServed = reasons.contains("")
                } else {
                    let body = try row.request.jsonString()
                    let headers = "Authorization: \(caller.token)\r\nContent-Length: \(body.utf8.count)"
                    let first = client.send("POST /v3/\(route.json) HTTP/1.1\r\n\(headers)\r\n\r\n\(body)")
                    gateway.work()
                    answer = first + client.text
                    isServed = answer.hasPrefix("HTTP/1.1 200") && !answer.contains("canceled")
                }
                let comment: Comment = "\(row.request) from \(caller), gRPC \(isGRPC): \(answer)"
                #expect(isServed == (refusal == nil), comment)
                if let refusal { #expect(answer.contains(refusal) && state() == before, comment) }
            }
        }
    }
}

extension EmbeddedGateway {
    /// Turns authentication on. Each user has the password `secret`, a role of the same name, and that name as a token.
    func addUsers() throws {
        let hash = [UInt8]("$2a$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW".utf8)
        let a = KeySpan.prefix([UInt8]("a".utf8))
        let permissions: [String: KeyValuePermission] = [
            "root": .init(.read, a), "reader": .init(.read, a), "writer": .init(.write, a),
            "both": .init(.readWrite, a),
            "other": .init(.readWrite, .prefix([UInt8]("x".utf8))),
        ]
        var changes: [AccessChange] = permissions.flatMap { name, permission -> [AccessChange] in
            [
                .addUser(name, passwordHash: hash), .addRole(name), .grantRole(name, user: name),
                .grantPermission(permission, role: name),
            ]
        }
        changes.append(.enable)
        changes += permissions.keys.map {
            .logIn(user: $0, passwordHash: hash, tokenDigest: Credentials.digest(of: $0))
        }
        try apply(changes.map { .access($0) })
        try apply([.grant(7, timeToLive: .seconds(9000)), .put(key: [UInt8]("a/7".utf8), value: [], lease: 7)])
    }

    /// Applies commands without a caller, in one batch.
    func apply(_ commands: [KeyValueCommand]) throws {
        var results: [Result<KeyValueOutput, EtcdError>] = []
        for command in commands { server.batches.propose(command, for: nil) { results.append($0) } }
        settle()
        for result in results { _ = try result.get() }
    }
}
#endif
