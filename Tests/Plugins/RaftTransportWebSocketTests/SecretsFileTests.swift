import Foundation
import RaftCore
import RaftTracing
import TestHelpers
import Testing

@testable import RaftTransportWebSocket

@Suite("A file of secrets that has a mistake")
struct SecretsFileTests {
    /// Returns the secrets that are valid after a file with both has been replaced by this text.
    private func validSecrets(after text: String) throws -> [String] {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        let path = try directory.write("\(oldSecret)\n\(newSecret)", to: "secrets")
        let file = try SecretsFile(at: path, tracer: .silent)
        try directory.write(text, to: "secrets")
        file.reload()
        #expect(file.problem != nil)
        return [oldSecret, newSecret].filter { file.secret(in: "Bearer \($0)") != nil }
    }

    @Test(
        "A removed secret is revoked, although another line is broken (N8)",
        arguments: [
            "\(newSecret)\nshort", "n \(newSecret.dropFirst())", "# \(oldSecret)\n\(newSecret)", "a\nb\n\(newSecret)",
        ])
    func removed(text: String) throws {
        #expect(try validSecrets(after: text) == [newSecret])
    }

    @Test("A removed secret is revoked, although another line is not UTF-8 (N8)")
    func encoding() throws {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        let path = try directory.write("\(oldSecret)\n\(newSecret)", to: "secrets")
        let file = try SecretsFile(at: path, tracer: .silent)
        try Data(Array("\(newSecret)\n".utf8) + [0xE9]).write(to: URL(filePath: path))
        file.reload()
        #expect(file.problem != nil)
        #expect([oldSecret, newSecret].filter { file.secret(in: "Bearer \($0)") != nil } == [newSecret])
    }

    @Test("A byte order mark, CRLF and spaces around a secret are no mistakes")
    func mark() throws {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        let path = try directory.write("\u{FEFF}\(oldSecret) \r\n \r\n", to: "secrets")
        #expect(try SecretsFile(at: path, tracer: .silent).first.authorization == "Bearer \(oldSecret)")
    }

    @Test("A new secret replaces both old ones, although the other line is broken (N8)")
    func replaced() throws {
        #expect(try validSecrets(after: "short\n" + String(repeating: "x", count: 32)).isEmpty)
    }

    @Test("A file without any secret changes nothing, because the node needs one", arguments: ["", "short"])
    func unusable(text: String) throws {
        #expect(try validSecrets(after: text) == [oldSecret, newSecret])
    }
}
