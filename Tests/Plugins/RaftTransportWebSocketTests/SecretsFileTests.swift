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
        arguments: ["\(newSecret)\nshort", "\(newSecret) ", "# \(oldSecret)\n\(newSecret)", "a\nb\n\(newSecret)"])
    func removed(text: String) throws {
        #expect(try validSecrets(after: text) == [newSecret])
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
