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
    /// The reason why a file cannot be used, as the end of a sentence about its setting.
    struct Problem: Error, CustomStringConvertible {
        let description: String
        var isUnreadable = false
    }

    private static let maximumBytes = 1 << 20

    private var roles: [[UInt8]: ClientRole] = [:]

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
        for (index, line) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated() {
            let words = line.split(whereSeparator: \.isWhitespace)
            guard let first = words.first, !first.hasPrefix("#") else { continue }
            // The message never quotes the line, which may have a token in place of its hash.
            func problem(_ message: String) -> Problem { Problem(description: "\(path):\(index + 1): \(message)") }
            guard let role = ClientRole.allCases.first(where: { "\($0)" == first }) else {
                throw problem("the line must begin with read, write or operate")
            }
            guard words.count > 1, case .blob(let hash)? = SQLValue(hex: words[1]), hash.count == SHA256.byteCount
            else {
                throw problem("the role must be followed by the 64 digits from “printf %s TOKEN | sha256sum”")
            }
            guard roles.updateValue(role, forKey: hash) == nil else { throw problem("the hash is given twice") }
        }
    }

    /// Returns the name of an authenticated request's token in the audit log: the first 8 digits of its hash.
    static func name(in headers: HTTPHeaders) -> String? {
        let words = headers.first(name: "authorization")?.split(separator: " ", maxSplits: 1) ?? []
        guard words.count == 2 else { return nil }
        let hash = SHA256.hash(data: Array(words[1].drop { $0 == " " }.utf8))
        return "token " + Array(hash).prefix(4).map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    /// Returns the role of a token; nil if it is unknown.
    func role(of token: Substring) -> ClientRole? {
        var hash = SHA256()
        Array(token.utf8).withUnsafeBytes { hash.update(bufferPointer: $0) }
        return roles[hash.finalize().withUnsafeBytes { Array($0) }]
    }
}
#endif
