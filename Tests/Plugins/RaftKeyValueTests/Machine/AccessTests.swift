import RaftCore
import RaftTesting
import TestHelpers
import Testing

@testable import RaftKeyValue

@Suite("Users, roles and tokens of the store")
struct AccessTests {
    private static let digest = [UInt8](repeating: 9, count: 32)
    private static let login = AccessChange.logIn(user: "app", passwordHash: [2], tokenDigest: digest)
    static let token = KeyValueCaller.token(digest: digest)
    private static let put = KeyValueCommand.put(key: [1, 2], value: [])

    /// Returns a store with authentication, in which `token` is that of the user `app`, who has each of the roles.
    static func store(_ roles: [[KeyValuePermission]] = [[.init(.readWrite, .prefix([1]))]]) throws -> DrivenMachine {
        var store = try DrivenMachine()
        let roles = roles.enumerated().map { KeyValueRole(name: "\($0)", permissions: $1) }
        let users = [
            KeyValueUser(name: "root", passwordHash: [1], roles: ["root"]),
            KeyValueUser(name: "app", passwordHash: [2], roles: roles.map(\.name)),
        ]
        store.machine.access = try KeyValueAccess(isEnabled: true, revision: 7, users: users, roles: roles)
        try store.apply(.access(login))
        return store
    }

    @Test(
        "A span or a lease is allowed exactly if a permission has each of its keys",
        arguments: 1...40 as ClosedRange<UInt64>)
    func union(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        // Each bound and its successor is here, so these keys show every gap.
        let bounds: [[UInt8]] = [[1], [1, 0], [2], [2, 0], [3], [4]]
        let keys = bounds + bounds.map { $0 + [0] }
        let spans = bounds.flatMap { key in (bounds + [[], [0]]).map { KeySpan(key: key, rangeEnd: $0) } }.filter {
            !$0.isEmpty
        }
        let kinds: [KeyValuePermission.Kind] = [.read, .write, .readWrite]
        let roles = (0..<2).map { _ in
            (0..<3).map { _ in
                KeyValuePermission(kinds[random.index(below: 3)], spans[random.index(below: spans.count)])
            }
        }
        func covers(_ keys: [[UInt8]], without kind: KeyValuePermission.Kind) -> Bool {
            keys.allSatisfy { key in roles.joined().contains { $0.kind != kind && $0.span.contains(key) } }
        }
        for span in spans {
            var store = try Self.store(roles)
            let inside = keys.filter { span.contains($0) }
            let mayRead = (try? store.machine.require(.read(span), of: Self.token)) != nil
            let mayDelete = store.refusal(of: .checked(.delete(DeleteRequest(span)), caller: Self.token)) == nil
            #expect(
                mayRead == covers(inside, without: .write) && mayDelete == covers(inside, without: .read), "\(span)")
            let attached = inside.filter { _ in random.index(below: 2) == 0 }
            for id in [5, 6] as [LeaseID] { try store.apply(.grant(id, timeToLive: .seconds(9))) }
            for key in keys { try store.apply(.put(key: key, value: [], lease: attached.contains(key) ? 5 : 6)) }
            let mayRevoke = store.refusal(of: .checked(.revoke(5), caller: Self.token)) == nil
            #expect(mayRevoke == covers(attached, without: .read), "\(attached)")
        }
    }

    @Test("A token lasts an hour, and a command in its second half renews it", arguments: [(1799, 3600), (1800, 5400)])
    func lifetime(usedAt: Int, end: Int) throws {
        var store = try Self.store()
        let stream = store.machine.access.lasting(Self.token)
        try store.wait(.seconds(usedAt))
        try store.reload()
        try store.apply(.checked(Self.put, caller: Self.token))
        try store.wait(.seconds(end - usedAt - 1))
        #expect(store.machine.access.admits(Self.token))
        try store.wait(.seconds(1))
        #expect(store.refusal(of: .checked(Self.put, caller: Self.token)) == .invalidToken)
        #expect(store.machine.access.admits(stream) && store.machine.access.tokens.deadline == nil)
    }

    @Test(
        "A new password, a deleted user and a pause of authentication end tokens and streams",
        arguments: [
            [.setPassword(user: "app", passwordHash: [2])], [.deleteUser("app"), .addUser("app", passwordHash: [2])],
            [.disable, .enable],
        ] as [[AccessChange]])
    func ends(changes: [AccessChange]) throws {
        var store = try Self.store()
        let stream = store.machine.access.lasting(Self.token)
        for change in changes {
            try store.apply(.access(change))
            try store.reload()
        }
        for caller in [Self.token, stream] {
            #expect(store.refusal(of: .checked(Self.put, caller: caller)) == .invalidToken)
        }
        #expect(store.machine.revision == 1)
    }

    @Test("A restore ends the tokens, and keeps users and authentication")
    func restore() throws {
        var store = try Self.store()
        store.machine.beginNewCluster(timeSince1970: .zero)
        try store.reload()
        let refusals = [Self.token, .anonymous, .user("app")].map { store.refusal(of: .checked(Self.put, caller: $0)) }
        #expect(refusals == [.invalidToken, .emptyUserName, nil] && store.machine.access.revision == 7)
    }

    @Test("A full table of tokens loses its oldest one", .slow)
    func fullTable() {
        var table = TokenTable()
        for number in 0...Int64(TokenTable.maximumCount) { table.issue(number.sortable, login: 1, at: number) }
        let isKept = [0, 1].map { (number: Int64) in number.sortable.withUnsafeBytes { table[$0] != nil } }
        #expect(table.count == TokenTable.maximumCount && isKept == [false, true])
    }

    @Test("A refused change changes nothing")
    func refusals() throws {
        let cases: [(AccessChange, KeyValueError.Code)] = [
            (.addUser("", passwordHash: []), .emptyUserName), (.addUser("app", passwordHash: []), .userExists),
            (.addRole("0"), .roleExists), (.grantRole("x", user: "app"), .roleNotFound),
            (.deleteUser("x"), .userNotFound), (.revokeRole("root", user: "app"), .roleNotGranted),
            (.revokePermission(.key([1]), role: "0"), .permissionNotGranted),
            (.deleteUser("root"), .invalidAccessChange), (.deleteRole("root"), .invalidAccessChange),
            (.revokeRole("root", user: "root"), .invalidAccessChange),
            (.grantPermission(.init(.read, KeySpan(key: [2], rangeEnd: [1])), role: "0"), .invalidAccessChange),
            (.logIn(user: "app", passwordHash: [3], tokenDigest: Self.digest), .wrongPassword),
        ]
        var store = try Self.store()
        let before = try store.snapshotBytes()
        for (change, code) in cases { #expect(store.refusal(of: .access(change)) == code) }
        try store.reload()
        #expect(try store.snapshotBytes() == before)
    }

    @Test("Names that differ only in their Unicode form are different users")
    func names() throws {
        var store = try Self.store()
        for name in ["\u{E9}", "e\u{301}"] { try store.apply(.access(.addUser(name, passwordHash: []))) }
        #expect(throws: KeyValueError.permissionDenied) {
            try store.machine.require(.user("\u{E9}"), of: .user("e\u{301}"))
        }
    }

    @Test("Users and roles are bounded")
    func size() throws {
        var store = try Self.store()
        let name = { (number: Int) in String(repeating: "r", count: 1000) + "\(number)" }
        let refused = (0..<9000).first { store.refusal(of: .access(.addRole(name($0)))) == .tooManyKeys }
        try store.apply(.access(.deleteRole(name(1000))))
        try store.apply(.access(.addRole(name(try #require(refused)))))
    }

    @Test("A Swift client needs the role operate to make a token, also if it names a caller (N3)")
    func role() throws {
        for command in [KeyValueCommand.access(Self.login), .checked(.access(Self.login), caller: .user("root"))] {
            #expect(
                try command.encoded().withUnsafeBytes { try KeyValueMachine._traits(ofEncoded: $0).role } == .operate)
        }
    }
}
