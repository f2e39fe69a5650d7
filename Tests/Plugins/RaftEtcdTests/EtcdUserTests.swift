#if Etcd
import Foundation
import NIOCore
import RaftCore
import RaftKeyValue
import RaftMembership
import RaftTesting
import SwiftProtobuf
import Synchronization
import Testing

@testable import RaftEtcd

@Suite("Passwords, tokens and streams of users")
struct EtcdUserTests {
    /// The jobs of a hasher, until the test runs them.
    private final class HeldJobs: Sendable {
        private let jobs = Mutex<[@Sendable () -> Void]>([])

        var hasher: PasswordHasher { PasswordHasher { job in self.jobs.withLock { $0.append(job) } } }

        func runOne() { jobs.withLock { $0.popLast() }?() }
        func run() { for job in jobs.withLock({ exchange(&$0, with: []) }) { job() } }
    }

    private let range = PBRange.with { $0.key = data("a") }
    private let put = KeyValueCommand.put(key: [UInt8]("a/7".utf8), value: [1], lease: 7)

    private func user(_ name: String, _ password: String) -> PBUser {
        .with {
            $0.name = name
            $0.password = password
        }
    }

    private func watch(_ key: String) -> PBWatch { .with { $0.createRequest.key = data(key) } }

    @Test("Only the user's own, whole password gives a token")
    func passwords() throws {
        try EmbeddedGateway.run { gateway, client in
            try client.call("Auth/UserAdd", user("new", "pässword"))
            #expect(try client.open("Auth/UserAdd", user("cut", "a\0b")).failure?.code == .invalidArgument)
            try gateway.addUsers()
            try gateway.apply([.access(.addUser("none", passwordHash: []))])
            // The hash of root is the decoy for the first three.
            for wrong in [
                user("unknown", "secret"), user("none", "secret"), user("none", ""), user("both", "secret\0x"),
                user("both", ""),
            ] {
                #expect(try client.open("Auth/Authenticate", wrong).failure == .wrongPassword)
            }
            let token = try client.call("Auth/Authenticate", user("new", "pässword"), as: PBTokenReply.self).token
            #expect(
                try client.open("Cluster/MemberList", PBEmpty(), headers: ["token": token]).replies(as: PBEmpty.self)
                    .count == 1)
            #expect(try client.open("Cluster/MemberList", PBEmpty()).failure == .noUser)
        }
    }

    @Test("A token may have the scheme Bearer", arguments: ["both", "Bearer both", "bearer both", "Basic both"])
    func bearer(header: String) throws {
        try EmbeddedGateway.run { gateway, client in
            try gateway.addUsers()
            let failure = try client.open("KV/Range", range, headers: ["authorization": header]).failure
            #expect(failure == (header == "Basic both" ? .invalidToken : nil))
        }
    }

    @Test("Neither the oldest nor the newest login always goes first, and a second one of a connection goes last")
    func orderOfLogins() throws {
        let held = HeldJobs()
        try EmbeddedGateway.run(with: { $0.passwords = held.hasher }) { gateway, flooding in
            try gateway.addUsers()
            let logins = try ([flooding, flooding] + (0..<20).map { _ in try gateway.connect() }).map { client in
                defer { gateway.settle() }
                return try client.open("Auth/Authenticate", user("both", "secret"))
            }
            logins[21].cancel()
            var order: [Int] = []
            for _ in 0..<21 {
                held.runOne()
                gateway.settle()
                order += logins.indices.filter { logins[$0].hasEnded && !order.contains($0) }
            }
            #expect(order.count == 21 && order.popLast() == 1)
            // By chance, this fails once in 10^18 runs.
            #expect(order != order.sorted() && order != order.sorted(by: >))
        }
    }

    @Test("Waiting logins are bounded, and one fails if its password changes meanwhile")
    func waitingLogins() throws {
        let held = HeldJobs()
        try EmbeddedGateway.run {
            $0.passwords = held.hasher
            $0.limits.passwords = 4
        } _: { gateway, client in
            try gateway.addUsers()
            let flood = try (0..<3).map { _ in try client.open("Auth/Authenticate", user("both", "secret")) }
            let other = try gateway.connect().open("Auth/Authenticate", user("other", "secret"))
            try gateway.apply([.access(.setPassword(user: "both", passwordHash: [1]))])
            held.run()
            #expect(
                flood.count { $0.failure == .wrongPassword } == 2 && flood.contains { $0.failure == .tooManyRequests })
            #expect(try other.replies(as: PBTokenReply.self).first?.token.count == 64)
        }
    }

    @Test("A command that began while authentication was off is refused if it is applied later")
    func order() throws {
        try EmbeddedGateway.run { gateway, client in
            gateway.cluster.failure = RaftError(.notLeader, "test")
            let early = try client.open("KV/Put", PBPut("a"))
            gateway.settle()
            gateway.cluster.failure = nil
            try gateway.addUsers()
            gateway.advance(by: .seconds(1))
            #expect(early.failure == .noUser)
            // Further ones do not reach the log.
            let index = gateway.cluster.status().lastIndex
            #expect(try client.open("KV/Put", PBPut("a")).failure == .noUser)
            #expect(gateway.cluster.status().lastIndex == index)
            try gateway.apply([.access(.disable)])
            try client.put("a")
        }
    }

    @Test(
        "A watch, an observer and a waiting lock end with their right, and the stream goes on",
        arguments: [false, true])
    func revocation(withEvent: Bool) throws {
        try EmbeddedGateway.run { gateway, client in
            try gateway.addUsers()
            try gateway.apply([.access(.grantRole("other", user: "both"))])
            let stream = try client.open("Watch/Watch", headers: ["token": "both"])
            for key in ["a/7", "m", "x"] { try stream.send(watch(key)) }
            #expect(try stream.replies().map(\.watchID) == [0, -1, 1])
            let name = PBCandidate.with { $0.name = data("a") }
            let observer = try client.open("Election/Observe", name, headers: ["token": "both"])
            let lock = try client.open("Lock/Lock", name, headers: ["token": "both"])
            #expect(try observer.replies(as: PBEmpty.self).count == 1 && !lock.hasEnded)

            try gateway.apply([.access(.deleteRole("both"))] + (withEvent ? [put] : []))
            let reason = "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
            #expect(try stream.replies().map(\.cancelReason) == [reason])
            #expect(try observer.replies(as: PBEmpty.self).isEmpty)
            #expect(observer.failure == .permissionDenied && lock.failure == .permissionDenied)
            try gateway.apply([put, .put(key: [UInt8]("x".utf8), value: [])])
            #expect(try stream.replies().map(\.watchID) == [1])
        }
    }

    @Test(
        "Watches, an observer and a waiting lock fail when their token is revoked, and the watches can resume (N3)",
        arguments: [AccessChange.setPassword(user: "both", passwordHash: [1]), .deleteUser("both")])
    func revokedToken(by change: AccessChange) throws {
        try EmbeddedGateway.run { gateway, client in
            try gateway.addUsers()
            let stream = try client.open("Watch/Watch", headers: ["token": "both"])
            for key in ["a/7", "a/quiet"] { try stream.send(watch(key)) }
            let start = try #require(try stream.replies().last).header.revision
            let unaffected = try client.open("Watch/Watch", headers: ["token": "reader"])
            try unaffected.send(watch("a/7"))
            #expect(try unaffected.replies().map(\.canceled) == [false])
            let name = PBCandidate.with { $0.name = data("a") }
            let observer = try client.open("Election/Observe", name, headers: ["token": "both"])
            let lock = try client.open("Lock/Lock", name, headers: ["token": "both"])
            #expect(try observer.replies(as: PBEmpty.self).count == 1)

            try gateway.apply([.access(change), put])
            let last = try stream.replies()
            // etcd's Go client resumes only watches that are not cancelled, and only after this code.
            #expect(last.allSatisfy { $0.events.isEmpty && !$0.canceled })
            #expect(stream.failure?.code == .unavailable)
            // The quiet watch resumes after the lock's write, so that a compaction up to there does not cancel it.
            #expect(last.contains { $0.watchID == 1 && $0.header.revision > start })
            #expect(try observer.replies(as: PBEmpty.self).isEmpty)
            #expect(observer.failure == .invalidToken)
            #expect(lock.failure == .invalidToken)
            #expect(try unaffected.replies().map(\.events.count) == [1])
        }
    }

    @Test("A snapshot that is being sent fails when its user loses the role root (N3)")
    func revokedSnapshot() throws {
        try EmbeddedGateway.run { gateway, client in
            for key in ["b", "c"] { try client.put(key, String(repeating: "x", count: 600_000)) }
            try gateway.addUsers()
            try gateway.apply([.access(.grantRole("root", user: "both"))])
            let stream = try client.open("Maintenance/Snapshot", PBEmpty(), headers: ["token": "both"])
            #expect(stream.failure == nil)
            try gateway.apply([.access(.revokeRole("root", user: "both"))])
            gateway.work()
            #expect(stream.failure == .permissionDenied)
        }
    }

    @Test("A call whose connection is closed submits no further command (N3)", arguments: [false, true])
    func closedConnection(isRenewal: Bool) throws {
        try EmbeddedGateway.run { gateway, client in
            try client.grant(7)
            let connection = try #require(client.connection)
            let call = connection.open(99, RequestHead(verb: "POST", path: "/v3/kv/put"))
            let index = gateway.cluster.status().lastIndex
            connection.closed()
            // As the second command of a call does, or one that has waited for a read.
            if isRenewal {
                gateway.server.batches.renew([7], for: call) { _ in }
            } else {
                gateway.server.batches.propose(put, for: call) { _ in }
            }
            gateway.settle()
            #expect(gateway.cluster.status().lastIndex == index)
        }
    }

    @Test("A watch and a waiting read without a user end when authentication is turned on")
    func enabling() throws {
        try EmbeddedGateway.run { gateway, client in
            let stream = try client.open("Watch/Watch", watch("a/7"))
            let lists = try (0..<2).map { _ in try client.open("Auth/UserList", PBEmpty()) }
            #expect(try stream.replies().count == 1)
            try gateway.addUsers()
            gateway.work()
            #expect(try stream.replies().map(\.cancelReason) == [EtcdError.noUser.cancelReason])
            // The worker had begun one of them, with the earlier state.
            #expect(lists.count { $0.failure == .noUser } == 1)
        }
    }

    @Test("A read renews its token, and a stream survives token expiry, but not a new password")
    func time() throws {
        try EmbeddedGateway.run { gateway, client in
            try gateway.addUsers()
            let watches = try client.open("Watch/Watch", headers: ["token": "both"])
            let renewals = try client.open("Lease/LeaseKeepAlive", headers: ["token": "both"])
            for _ in 0..<3 {
                try watches.send(watch("a"))
                try renewals.send(PBLease.with { $0.id = 7 })
                #expect(try watches.replies().map(\.canceled) == [false])
                #expect(try renewals.replies(as: PBLeaseReply.self).map(\.ttl) == [9000])
                #expect(try client.open("KV/Range", range, headers: ["token": "reader"]).failure == nil)
                gateway.cluster.advance(by: .seconds(2400))
            }
            #expect(try client.open("KV/Range", range, headers: ["token": "both"]).failure == .invalidToken)
            // A change of another user makes the gateway check all watches again.
            try gateway.apply([.access(.deleteUser("other")), .put(key: [UInt8]("a".utf8), value: [])])
            #expect(try watches.replies().map(\.events.count) == [1, 1, 1])
            try gateway.apply([.access(.setPassword(user: "both", passwordHash: [1]))])
            try renewals.send(PBLease.with { $0.id = 7 })
            #expect(renewals.failure == .invalidToken)
            #expect(watches.failure == .tokenOfWatchRevoked)
        }
    }

    @Test("Renewals of one turn keep their callers, and a refused one ends only its own stream")
    func renewals() throws {
        try EmbeddedGateway.run { gateway, client in
            try gateway.addUsers()
            let streams = try [("both", 7), ("other", 7), ("other", 8)].map { (token: String, lease: Int64) in
                try client.open("Lease/LeaseKeepAlive", PBLease.with { $0.id = lease }, headers: ["token": token])
            }
            #expect(streams.map(\.failure) == [nil, .permissionDenied, nil] && streams.allSatisfy(\.hasEnded))
        }
    }
}
#endif
