#if SQLite
import Foundation
import RaftCore
import TestHelpers
import Testing

@testable import RaftHrana

@Suite("A file of tokens, as editors save it")
struct TokensFileTests {
    /// The line for the token `abc`.
    private static let line = "write ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"

    private func load(_ bytes: [UInt8]) throws -> Tokens {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        try Data(bytes).write(to: URL(filePath: directory.path + "/tokens"))
        return try Tokens(readingFrom: directory.path + "/tokens")
    }

    @Test("A byte order mark is ignored")
    func mark() throws {
        #expect(try load(Array("\u{FEFF}\(Self.line)\r\n".utf8)).role(of: "abc") == .write)
    }

    @Test("A role and a hash may be in upper case")
    func upperCase() throws {
        #expect(try load(Array(Self.line.uppercased().utf8)).role(of: "abc") == .write)
    }

    @Test("A comment in Latin-1 is reported with its line, and a reload keeps the listed tokens (N8)")
    func encoding() {
        let error = #expect(throws: Tokens.Problem.self) { try load(Array("\n\(Self.line) Jos".utf8) + [0xE9]) }
        #expect(error?.description.hasSuffix("line 2 is not valid UTF-8: save it as UTF-8") == true)
        #expect(error?.isUnreadable == false)
        #expect(error?.remaining.role(of: "abc") == .write)
    }
}
#endif
