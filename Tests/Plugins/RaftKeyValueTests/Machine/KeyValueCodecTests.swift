import RaftKeyValue
import RaftTesting
import TestHelpers
import Testing

@Suite("The format of commands, outputs, queries and answers of the key-value state machine")
struct KeyValueCodecTests {
    private static let item = KeyValueItem(
        key: [1], value: [2], createRevision: 3, modRevision: 4, version: 5, lease: 6)
    private static let lease = KeyValueLease(
        id: -1, timeToLive: .seconds(2), deadline: .seconds(3), keyCount: 4, keys: [[5]])
    private static let page = RangeResult(revision: 1, items: [item, item], count: 7, more: true)
    private static let result = TransactionResult(
        revision: 1, succeeded: true,
        results: [
            .range(page), .put(PutResult(revision: 2, previous: item)), .delete(DeleteResult(revision: 3, deleted: 4)),
            .transaction(TransactionResult(revision: 5, succeeded: false)),
        ])

    /// Checks that messages are read back, that other lengths are refused, and that other bytes cause no trap.
    private func check<Message: Equatable>(
        _ messages: [Message], encode: (Message) throws -> [UInt8],
        decode: (UnsafeRawBufferPointer) throws -> Message
    ) throws {
        var random = SeededRandom(seed: 1)
        for message in messages {
            let bytes = try encode(message)
            #expect(try bytes.withUnsafeBytes(decode) == message)
            for wrong in [bytes + [0], Array(bytes.dropLast()), Array(bytes[..<random.index(below: bytes.count)])] {
                #expect(#expect(throws: KeyValueError.self) { try wrong.withUnsafeBytes(decode) }?.code == .malformed)
            }
            for _ in 1...(isProving ? 500 : 10) {
                var corrupt = bytes
                corrupt[random.index(below: bytes.count)] = UInt8(truncatingIfNeeded: random.next())
                guard let other = try? corrupt.withUnsafeBytes(decode) else { continue }
                #expect(try encode(other).withUnsafeBytes(decode) == other)
            }
        }
    }

    @Test("The description of a command has its keys, and no values or secrets")
    func description() {
        let secret = Array("secret".utf8)
        let delete = KeyValueCommand.delete(DeleteRequest(.prefix(Array("a/".utf8))))
        let texts: [KeyValueCommand: String] = [
            .put(key: [255, 1], value: secret): "put 0xff01 (6 bytes)",
            .compareAndSet(key: [97], expected: secret, new: secret):
                #"if ["a"] then [put "a" (6 bytes)] else [get "a"]"#,
            .checked(delete, caller: .token(digest: secret)): #"delete prefix "a/""#,
            .checked(delete, caller: .user("ada")): #"delete prefix "a/" as user "ada""#,
            .access(.addUser("ada", passwordHash: secret)): "add user ada",
            .access(.setPassword(user: "ada", passwordHash: secret)): "set the password of user ada",
            .access(.logIn(user: "ada", passwordHash: secret, tokenDigest: secret)): "log in user ada",
        ]
        for (command, text) in texts { #expect("\(command)" == text) }
    }

    @Test("Commands and queries are read back, and corrupt ones never cause a trap (V15, N2)")
    func requests() throws {
        var requests = RandomRequests(random: SeededRandom(seed: 1))
        let commands: [KeyValueCommand] = [
            .grant(nil, timeToLive: .seconds(1)), .revoke(0), .compact(-1), .compactThrough(1),
            .setLimits(KeyValueLimits()),
        ]
        let changes: [AccessChange] = [
            .enable, .disable, .addUser("u", passwordHash: [1]), .deleteUser("u"), .addRole("r"), .deleteRole("r"),
            .setPassword(user: "u", passwordHash: [1]), .grantRole("r", user: "u"), .revokeRole("r", user: "u"),
            .grantPermission(.init(.write, .prefix([1])), role: "r"), .revokePermission(.all, role: "r"),
            .logIn(user: "u", passwordHash: [1], tokenDigest: [2]),
        ]
        let checked = (changes.map(KeyValueCommand.access) + [.put(key: [1], value: [2], lease: 3)]).map {
            KeyValueCommand.checked($0, caller: .user("c"))
        }
        try check(checked, encode: { try $0.encoded() }, decode: KeyValueCommand.init(decoding:))
        try check(
            commands + (1...60).map { _ in requests.command() }, encode: { try $0.encoded() },
            decode: KeyValueCommand.init(decoding:))
        var skipping = RangeRequest(.all)
        skipping.skip = 3
        let queries: [KeyValueQuery] = [
            .range(skipping), .transaction(requests.transaction()), .lease(1, withKeys: true), .leases(after: nil),
            .leases(after: -2), .status,
        ]
        try check(
            queries + (1...30).map { _ in .range(requests.range()) }, encode: { try $0.encoded() },
            decode: KeyValueQuery.init(decoding:))
    }

    @Test("Outputs and answers are read back, and corrupt ones never cause a trap (V15, N2)")
    func results() throws {
        let outputs: [KeyValueOutput] = [
            .put(PutResult(revision: 1)), .delete(DeleteResult(revision: 1, deleted: 2, previous: [Self.item])),
            .transaction(Self.result), .granted(Self.lease, revision: 1), .renewed([nil, .seconds(2)], revision: 1),
            .done(revision: 1),
        ]
        try check(outputs, encode: { $0.encoded() }, decode: KeyValueOutput.init(decoding:))
        var store = try DrivenMachine()
        for number in [1, 1, 2, 3] { try store.put(number) }
        try store.apply(.compact(2))
        let answers: [KeyValueAnswer] = [
            .range(Self.page), .transaction(Self.result), .lease(Self.lease, revision: 1), .lease(nil, revision: 1),
            .leases([1, 2], more: true, revision: 3), .status(store.machine.status),
        ]
        try check(answers, encode: { $0.encoded() }, decode: KeyValueAnswer.init(decoding:))
    }

    @Test("The commands in a log keep their bytes")
    func bytes() throws {
        #expect(try KeyValueCommand.put(key: [97], value: [98]).encoded() == [2, 1, 0, 1, 0, 97, 1, 0, 0, 0, 98])
        #expect(try KeyValueCommand.delete(key: [97]).encoded() == [2, 2, 1, 0, 97, 0, 0, 0])
        #expect(try KeyValueCommand.keepAlive([3]).encoded() == [2, 7, 1, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0])
        #expect(try KeyValueCommand.tick.encoded() == [2, 9])
        let parts: [[UInt8]] = [
            [2, 3, 1, 0, 1, 0, 1, 0], [1, 0, 97, 0, 0, 0, 4, 1, 0, 0, 0, 98], [1, 0, 1, 0, 97, 0, 0, 0, 0],
            [0, 1, 0, 97, 0, 0, 0],
        ]
        #expect(
            try KeyValueCommand.compareAndSet(key: [97], expected: [98], new: []).encoded() == Array(parts.joined()))
    }

    @Test("A command that no node could decode is not encoded (C9)")
    func limits() {
        let key = [UInt8](repeating: 1, count: KeyValueLimits.keyBytes + 1)
        let value = [UInt8](repeating: 1, count: KeyValueLimits.valueBytes + 1)
        let cases: [(KeyValueCommand, KeyValueError.Code)] = [
            (.put(key: key, value: []), .keyTooLong), (.delete(key: key + [1]), .keyTooLong),
            (.put(key: [1], value: value), .valueTooLong),
            (.compareAndSet(key: [1], expected: value, new: []), .valueTooLong),
            (.keepAlive(Array(repeating: 1, count: KeyValueLimits.batchCount + 1)), .tooManyOperations),
            (
                .transaction(KeyValueTransaction(then: Array(repeating: .get(key: [1]), count: 10_001))),
                .tooManyOperations
            ),
        ]
        for (command, code) in cases {
            #expect(#expect(throws: KeyValueError.self) { try command.encoded() }?.code == code)
        }
    }

    @Test("Endless nesting and an unknown version are refused with the reason (N2)")
    func hostile() {
        func code<Message>(_ bytes: [UInt8], _ decode: (UnsafeRawBufferPointer) throws -> Message) -> KeyValueError
            .Code?
        {
            #expect(throws: KeyValueError.self) { _ = try bytes.withUnsafeBytes(decode) }?.code
        }
        func nested(_ level: [UInt8]) -> [UInt8] { [2, 3] + repeatElement(level, count: 20_000).joined() }
        #expect(code(nested([0, 0, 1, 0, 0, 0, 3]), KeyValueCommand.init(decoding:)) == .tooManyOperations)
        #expect(
            code(nested([0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 0, 0, 0, 3]), KeyValueOutput.init(decoding:))
                == .tooManyOperations)
        #expect(code([1, 1], KeyValueCommand.init(decoding:)) == .unknownVersion)
    }
}
