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
        let file: TextFile
        do {
            file = try TextFile(path: path, maximumBytes: Self.maximumBytes, allowsPipe: false)
        } catch {
            // A comment in another encoding is a mistake like any other, which leaves the correct lines valid.
            var remaining = Tokens()
            _ = remaining.add(String(decoding: error.bytes, as: UTF8.self))
            throw Problem(
                description: "\(path) cannot be read: \(error.message)", isUnreadable: error.code == .unavailable,
                remaining: remaining)
        }
        try self.init(file.text, path: path)
    }

    init(_ text: String, path: String) throws(Problem) {
        if let mistake = add(text) { throw Problem(description: "\(path):\(mistake)", remaining: self) }
    }

    /// Adds the tokens of all correct lines, and returns the first mistake after the number of its line.
    private mutating func add(_ text: String) -> String? {
        var mistake: String?
        for line in TextFile.lines(of: text) where !line.text.hasPrefix("#") {
            guard let message = addLine(line.text.split(whereSeparator: \.isWhitespace)) else { continue }
            mistake = mistake ?? "\(line.number): \(message)"
        }
        return mistake
    }

    /// Adds the token of a line, and returns the line's mistake, if any.
    ///
    /// The message never quotes the line, which may have a token in place of its hash.
    private mutating func addLine(_ words: [Substring]) -> String? {
        guard let role = ClientRole.allCases.first(where: { "\($0)" == words[0].lowercased() }) else {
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
