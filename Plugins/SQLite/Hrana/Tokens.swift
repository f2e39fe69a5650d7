#if SQLite
import Crypto
import NIOHTTP1
import RaftCore
import RaftFiles
import RaftSQLite

/// The roles of bearer tokens, by their SHA-256 hash. Each line of their file is `ROLE HASH`, and then any comment.
///
/// A fast hash is enough, because a token is a long random text and not a password.
struct Tokens {
    /// The first mistake in a file, as the end of a sentence about its setting.
    struct Problem: Error, CustomStringConvertible {
        let description: String
        var isUnreadable = false
        /// The tokens of the file's correct lines; none if it cannot be read.
        var remaining = Tokens()
    }

    private static let maximumBytes = 1 << 20

    private var roles: [[UInt8]: ClientRole] = [:]

    var isEmpty: Bool { roles.isEmpty }

    init() {}

    init(readingFrom path: String) throws(Problem) {
        var bytes: [UInt8]
        do {
            let file = try File(opening: path)
            bytes = [UInt8](repeating: 0, count: min(try file.size(), Self.maximumBytes + 1))
            let count = try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: 0) }
            bytes.removeSubrange(count...)
        } catch {
            throw Problem(description: "cannot be read: \(error)", isUnreadable: true)
        }
        guard bytes.count <= Self.maximumBytes else { throw Problem(description: "\(path) is larger than 1 MiB") }
        try self.init(String(decoding: bytes, as: UTF8.self), path: path)
    }

    init(_ text: String, path: String) throws(Problem) {
        var mistake: String?
        for (index, line) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated() {
            let words = line.split(whereSeparator: \.isWhitespace)
            guard let first = words.first, !first.hasPrefix("#") else { continue }
            guard let message = addLine(words) else { continue }
            mistake = mistake ?? "\(path):\(index + 1): \(message)"
        }
        if let mistake { throw Problem(description: mistake, remaining: self) }
    }

    /// Adds the token of a line, and returns the line's mistake, if any.
    ///
    /// The message never quotes the line, which may have a token in place of its hash.
    private mutating func addLine(_ words: [Substring]) -> String? {
        guard let role = ClientRole.allCases.first(where: { "\($0)" == words[0] }) else {
            return "the line must begin with read, write or operate"
        }
        guard words.count > 1, case .blob(let hash)? = SQLValue(hex: words[1]), hash.count == SHA256.byteCount else {
            return "the role must be followed by the 64 digits from “printf %s TOKEN | sha256sum”"
        }
        let earlier = roles[hash]
        roles[hash] = min(role, earlier ?? role)
        return earlier == nil ? nil : "the hash is given twice"
    }

    /// Returns the name of an authenticated request's token in the audit log: the first 8 digits of its hash.
    static func name(in headers: HTTPHeaders) -> String? {
        let token = headers.first(name: "authorization").flatMap(HTTPSyntax.bearerToken)
        guard let token, !token.isEmpty else { return nil }
        let hash = SHA256.hash(data: Array(token.utf8))
        return "token " + Array(hash).prefix(4).map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    /// Returns the role of a token; nil if it is unknown.
    func role(of token: String) -> ClientRole? {
        var hash = SHA256()
        Array(token.utf8).withUnsafeBytes { hash.update(bufferPointer: $0) }
        return roles[hash.finalize().withUnsafeBytes { Array($0) }]
    }
}
#endif
