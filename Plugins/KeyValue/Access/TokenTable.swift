/// The tokens of users, by their digests and by their expiry times. Times are nanoseconds of the log's time.
///
/// Ticks remove tokens, and mark those in the second half of their time. So a read needs no clock to check one.
struct TokenTable: Sendable {
    struct Token {
        /// The ``KeyValueAccess/Account/login`` for which it was made.
        var login: Int64
        var end: Int64
    }

    static var digestBytes: Int { 32 }
    static var maximumCount: Int { 100_000 }
    private static var lifetime: Int64 { 3600 * 1_000_000_000 }
    /// The number of tokens that one tick removes. That takes a few milliseconds.
    private static var expiriesPerTick: Int { 2000 }

    /// The login and the end, under the digest.
    private var tokens = RowTree()
    /// Keys of end and digest.
    private var ends = RowTree()
    /// The latest end with which a token is in the second half of its time.
    private(set) var agedThrough: Int64
    /// The time of the next tick. It is kept here because the node asks for it after every batch of commands.
    private(set) var deadline: Int64?

    init(agedThrough: Int64 = 0) { self.agedThrough = agedThrough }

    var count: Int { tokens.count }

    subscript(digest: UnsafeRawBufferPointer) -> Token? { tokens.find(digest).map(Token.init) }

    /// Visits the tokens in the order of their digests.
    func scan(_ body: (_ digest: UnsafeRawBufferPointer, Token) -> Void) {
        tokens.scan(RowTree.Bounds()) { row in
            body(row.key, Token(row))
            return true
        }
    }

    /// Adds or renews a token, with its whole time from `now` on.
    mutating func issue(_ digest: [UInt8], login: Int64, at now: Int64) {
        set(digest, to: Token(login: login, end: now.addingClamped(Self.lifetime)))
    }

    /// Adds or replaces a token. A full table first loses its oldest one.
    mutating func set(_ digest: [UInt8], to token: Token) {
        if let old = digest.withUnsafeBytes({ self[$0] }) {
            remove(digest, end: old.end)
        } else if count >= Self.maximumCount, let oldest = first() {
            remove(oldest.digest, end: oldest.end)
        }
        tokens.set(digest, to: token.login, token.end)
        ends.set(token.end.sortable + digest)
        findDeadline()
    }

    mutating func tick(at now: Int64) {
        guard let deadline, deadline <= now else { return }
        agedThrough = now.addingClamped(Self.lifetime / 2)
        for _ in 0..<Self.expiriesPerTick {
            guard let oldest = first(), oldest.end <= now else { break }
            remove(oldest.digest, end: oldest.end)
        }
        findDeadline()
    }

    private mutating func remove(_ digest: [UInt8], end: Int64) {
        tokens.remove(digest)
        ends.remove(end.sortable + digest)
    }

    private mutating func findDeadline() {
        let half = first(endingFrom: agedThrough.addingClamped(1)).map { max(0, $0.end) - Self.lifetime / 2 }
        deadline = first().map { min($0.end, half ?? .max) }
    }

    private func first(endingFrom time: Int64 = .min) -> (end: Int64, digest: [UInt8])? {
        var found: (end: Int64, digest: [UInt8])?
        KeySpan.from(time.sortable).withBounds { bounds in
            ends.scan(bounds) { row in
                found = (Int64(sortable: row.key, at: 0), [UInt8](row.key[8...]))
                return false
            }
        }
        return found
    }
}

extension TokenTable.Token {
    fileprivate init(_ row: Row) { self.init(login: row.payload.number(at: 0), end: row.payload.number(at: 8)) }
}
