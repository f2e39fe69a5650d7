#if Etcd
import Foundation
import RaftCore
import RaftDaemon
import RaftTracing
import SwiftProtobuf
import Testing

@testable import RaftEtcd

@Suite("The etcd gateway logs failed logins, denied calls and the actions of operators")
struct EtcdAuditTests {
    private let sink = MemorySink()

    private func run(as role: ClientRole = .operate, _ body: (EmbeddedGateway, Client) throws -> Void) throws {
        try EmbeddedGateway.run { gateway, _ in
            try gateway.addUsers()
            let client = try gateway.connect(as: role)
            client.connection?.audit = AuditLog(tracer: RaftTracer(sink: sink, level: .info))
            try body(gateway, client)
        }
    }

    private func values(_ key: String, of kind: EventKind) -> [String?] {
        sink.events(of: kind).map { $0.fields.first { $0.key == "raft." + key }?.value.description }
    }

    private func user(_ name: String, _ password: String) -> PBUser {
        .with {
            $0.name = name
            $0.password = password
        }
    }

    @Test("A failed login names only a user that exists, and no password or token")
    func logins() throws {
        try run { _, client throws in
            for login in [user("root", "hunter2"), user("hunter2", "root")] {
                #expect(try client.open("Auth/Authenticate", login).failure == .wrongPassword)
            }
            #expect(try client.open("KV/Put", PBPut("a"), headers: ["token": "hunter2"]).failure == .invalidToken)
        }
        #expect(values("user", of: .loginFailed) == ["root", nil, nil])
        #expect(!"\(sink.events)".contains("hunter2"))
    }

    @Test("A denied write, read, watch and change are logged with their user (N3)")
    func denials() throws {
        try run { gateway, client in
            let other = ["token": "other"]
            _ = try client.open("KV/Range", PBRange.with { $0.key = data("a") }, headers: other).failure
            _ = try client.open("KV/Put", PBPut("a"), headers: other).failure
            try client.open("Watch/Watch", headers: other).send(PBWatch.with { $0.createRequest.key = data("a") })
            gateway.settle()
            _ = try client.open("Auth/AuthDisable", PBEmpty(), headers: other).failure
            _ = try client.open("KV/Put", PBPut("a")).failure
        }
        let calls = ["KV/Range", "KV/Put", "Watch/Watch", "Auth/AuthDisable", "KV/Put"]
        #expect(values("operation", of: .callDenied) == calls.map { "etcdserverpb." + $0 })
        #expect(values("user", of: .callDenied) == ["other", "other", "other", "other", nil])
        #expect(sink.events(of: .operationCompleted).isEmpty)
    }

    @Test("A call beyond the role of the connection is logged (N3)")
    func role() throws {
        try run(as: .read) { _, client in _ = try client.open("KV/Put", PBPut("a"), headers: ["token": "root"]).failure
        }
        #expect(sink.events(of: .callDenied).count == 1)
    }

    @Test("Changes and backups are logged with their user, even one that revokes the user's token")
    func operations() throws {
        try run { gateway, client in
            let root = ["token": "root"]
            for _ in 1...2 { _ = try client.open("Auth/UserAdd", user("new", "hunter2"), headers: root).failure }
            _ = try client.open("KV/Put", PBPut("a"), headers: root).failure
            _ = try client.open("Maintenance/Snapshot", PBEmpty(), headers: root).failure
            gateway.work()
            _ = try client.open("Auth/AuthDisable", PBEmpty(), headers: root).failure
        }
        let operations = ["add user new", "add user new", "start a snapshot of revision 3", "disable authentication"]
        #expect(values("operation", of: .operationCompleted) == operations)
        #expect(values("outcome", of: .operationCompleted) == ["done", "rejected", "done", "done"])
        #expect(values("user", of: .operationCompleted) == Array(repeating: "root", count: 4))
    }
}
#endif
