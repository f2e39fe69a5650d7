#if SQLite
import RaftSQLite

/// The token that links a request to the previous one of its stream.
///
/// It needs no signature, because a client can reach each state with statements. Our Python driver knows its layout,
/// and carries the last two fields over to a new stream.
struct Baton: Equatable {
    /// The key under which the leader holds the stream, which is valid once.
    ///
    /// It is nil for a stream without a transaction or stored SQL. Any member accepts such a baton, at any time.
    var key: UInt128?
    /// The state from which the stream continues if there is no key, or if the leader no longer knows it.
    var state = ReplicatedConnection.State()

    /// Creates the key of a held stream from the system's secure generator.
    static func randomKey() -> UInt128 { .random(in: .min ... .max) }

    var isHeld: Bool { key != nil }

    /// Whether the leader held an open transaction for it.
    var hasHeldTransaction: Bool { isHeld && state.hasLostTransaction }

    var text: String {
        let fields = [
            key.map { String($0, radix: 16) } ?? "state", state.foreignKeys?.description ?? "unset",
            "\(state.defersForeignKeys)", "\(state.hasLostTransaction)", "\(state.lastRowID)", "\(state.changes)",
        ]
        return fields.joined(separator: ".")
    }
}

extension Baton {
    /// Reads a baton; nil if no gateway can have issued it.
    init?(_ text: String) {
        let fields = text.split(separator: ".", maxSplits: 5).map(String.init)
        guard fields.count == 6, let defers = Bool(fields[2]), let isLost = Bool(fields[3]),
            let lastRowID = Int64(fields[4]), let changes = Int64(fields[5])
        else { return nil }
        key = UInt128(fields[0], radix: 16)
        guard key != nil || fields[0] == "state" else { return nil }
        state.foreignKeys = Bool(fields[1])
        state.defersForeignKeys = defers
        state.hasLostTransaction = isLost
        state.lastRowID = lastRowID
        state.changes = changes
    }
}

/// Looks for the baton of a transaction in a body that is discarded as it arrives, and so cannot be parsed.
struct BatonSearch {
    /// In a string, JSON escapes the second quote, so SQL and values do not match by accident.
    private static let key = Array(#""baton""#.utf8)
    /// More than the key, the longest baton, and any usual white space between them.
    private static let overlap = 256

    /// Whether the body so far has a baton with ``Baton/hasHeldTransaction``.
    private(set) var hasFoundTransaction = false
    /// The last bytes, because a baton may span two parts of the body.
    private var tail: [UInt8] = []

    /// Searches the next part of the body.
    mutating func search(_ bytes: some Sequence<UInt8>) {
        guard !hasFoundTransaction else { return }
        let window = tail + bytes
        tail = Array(window.suffix(Self.overlap))
        let quote = UInt8(ascii: "\"")
        for start in window.indices where window[start] == quote && window[start...].starts(with: Self.key) {
            let rest = window[(start + Self.key.count)...].prefix(Self.overlap)
            let parts = rest.split(separator: quote, maxSplits: 2, omittingEmptySubsequences: false)
            if parts.count == 3, Baton(String(decoding: parts[1], as: UTF8.self))?.hasHeldTransaction == true {
                hasFoundTransaction = true
                return
            }
        }
    }
}
#endif
