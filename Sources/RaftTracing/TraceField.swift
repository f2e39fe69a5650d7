/// A field of an event: a key and a value.
///
/// Keys have lower-case words with dots, such as `raft.term`. In text a sink writes `term`, for journald `RAFT_TERM`.
/// Scripts rely on the keys below, so do not change them.
public struct TraceField: Sendable {
    public let key: String
    public let value: TraceValue
    /// The position of the key in `KeyBlocks`, where the flight recorder finds it already encoded; 0 for all other
    /// keys.
    @usableFromInline let position: UInt8

    /// Creates a field with any key, such as `TraceField("shop.items", .uint(12))`.
    @inlinable
    public init(_ key: String, _ value: TraceValue) {
        self.init(key, value, position: 0)
    }

    @inlinable
    init(_ key: String, _ value: TraceValue, position: UInt8) {
        self.key = key
        self.value = value
        self.position = position
    }

    /// The cluster's name.
    @inlinable public static func cluster(_ name: String) -> TraceField {
        TraceField("raft.cluster", .string(name), position: 1)
    }
    /// The id of the node that recorded the event.
    @inlinable public static func node(_ id: UInt64) -> TraceField { TraceField("raft.node", .uint(id), position: 2) }
    /// The cluster's identity, which was chosen when the cluster was formed.
    @inlinable package static func identity(_ id: String) -> TraceField {
        TraceField("raft.identity", .string(id), position: 3)
    }
    /// The term in which the event happened.
    @inlinable public static func term(_ term: UInt64) -> TraceField {
        TraceField("raft.term", .uint(term), position: 4)
    }
    /// The role of the node that recorded the event, such as `leader` or `follower`.
    @inlinable package static func role(_ role: String) -> TraceField {
        TraceField("raft.role", .string(role), position: 5)
    }
    /// A log index.
    @inlinable public static func index(_ index: UInt64) -> TraceField {
        TraceField("raft.index", .uint(index), position: 6)
    }
    /// The id of the other node that is involved.
    @inlinable public static func peer(_ id: UInt64) -> TraceField { TraceField("raft.peer", .uint(id), position: 7) }
    /// An address, such as `unix:/run/raftd/1.sock`.
    @inlinable public static func address(_ address: String) -> TraceField {
        TraceField("raft.address", .string(address), position: 8)
    }
    /// The reason for the event, as a short phrase.
    @inlinable public static func reason(_ reason: String) -> TraceField {
        TraceField("raft.reason", .string(reason), position: 9)
    }
    /// A number of things, such as entries or proposals.
    @inlinable public static func count(_ count: Int) -> TraceField {
        TraceField("raft.count", .int(Int64(count)), position: 10)
    }
    /// The name of a message between nodes, or of a client's request.
    @inlinable package static func message(_ name: String) -> TraceField {
        TraceField("raft.message", .string(name), position: 11)
    }
    /// A new state, such as `probe`, `replicate` or `snapshot`.
    @inlinable package static func state(_ state: String) -> TraceField {
        TraceField("raft.state", .string(state), position: 12)
    }
    /// The outcome of a client's request: `done`, `rejected` or `unknown`.
    @inlinable package static func outcome(_ outcome: String) -> TraceField {
        TraceField("raft.outcome", .string(outcome), position: 13)
    }
    /// The name of a module that has its own trace level.
    @inlinable package static func module(_ name: String) -> TraceField {
        TraceField("raft.module", .string(name), position: 14)
    }
    /// A trace level.
    @inlinable package static func level(_ level: TraceLevel) -> TraceField {
        TraceField("raft.level", .string(level.name), position: 15)
    }
    /// A size in bytes.
    @inlinable public static func bytes(_ count: UInt64) -> TraceField {
        TraceField("raft.bytes", .uint(count), position: 16)
    }
    /// The path of a file or directory.
    @inlinable public static func path(_ path: String) -> TraceField {
        TraceField("raft.path", .string(path), position: 17)
    }
}

extension TraceField: Hashable {
    @inlinable
    public static func == (left: TraceField, right: TraceField) -> Bool {
        left.key == right.key && left.value == right.value
    }

    @inlinable
    public func hash(into hasher: inout Hasher) {
        hasher.combine(key)
        hasher.combine(value)
    }
}
