import RaftCore

/// A limit in `RaftOptions`, and its key in the settings. The table of keys and the code that reads the settings both
/// use this list.
struct RaftLimit: Sendable {
    let name: String
    let path: any WritableKeyPath<RaftOptions, Int> & Sendable
    let isBytes: Bool
    let range: ClosedRange<Int>
    let summary: String

    var key: String { "raft.\(name)" }

    static let all: [RaftLimit] = [
        RaftLimit(
            name: "leaseDrift", path: \.leaseDrift, isBytes: false, range: 0...100,
            summary: "The maximum clock drift between two nodes, in percent; 100 for no leases"),
        RaftLimit(
            name: "maximumCommandBytes", path: \.maximumCommandBytes, isBytes: true, range: 1...1 << 28,
            summary: "The maximum size of a command"),
        RaftLimit(
            name: "cacheBytes", path: \.cacheBytes, isBytes: true, range: 1 << 16...1 << 40,
            summary: "The size of the recent entries that stay in memory"),
        RaftLimit(
            name: "diskReserve", path: \.diskReserve, isBytes: true, range: 0...1 << 40,
            summary: "The space that a state on disk keeps free, but at most an eighth of its disk; 0 for none"),
        RaftLimit(
            name: "snapshotEntries", path: \.snapshotEntries, isBytes: false, range: 0...1 << 40,
            summary: "The number of entries between two snapshots; 0 disables this trigger"),
        RaftLimit(
            name: "snapshotBytes", path: \.snapshotBytes, isBytes: true, range: 0...1 << 40,
            summary: "The size of the entries between two snapshots; 0 disables this trigger"),
        RaftLimit(
            name: "logRetained", path: \.logRetained, isBytes: false, range: 0...1 << 40,
            summary: "The number of entries before a snapshot that stay in the log, for followers that are behind"),
        RaftLimit(
            name: "logPinned", path: \.logPinned, isBytes: false, range: 0...1 << 40,
            summary: "The maximum number of entries that a leader keeps for followers that are catching up"),
        RaftLimit(
            name: "logPinnedBytes", path: \.logPinnedBytes, isBytes: true, range: 0...1 << 40,
            summary: "The maximum size of the old entries that a node with a state on disk keeps for offline members"),
        RaftLimit(
            name: "snapshotChunkBytes", path: \.snapshotChunkBytes, isBytes: true,
            range: 1...RaftOptions().maximumRequestBytes,
            summary: "The size of a snapshot chunk, which is one message"),
        RaftLimit(
            name: "snapshotRate", path: \.snapshotRate, isBytes: true, range: 0...1 << 40,
            summary: "The maximum rate of a snapshot transfer, in bytes per second; 0 for no limit"),
        RaftLimit(
            name: "maximumSessions", path: \.maximumSessions, isBytes: false, range: 1...1 << 20,
            summary: "The maximum number of client sessions; a new one replaces an unused one, or is rejected"),
        RaftLimit(
            name: "sessionResults", path: \.sessionResults, isBytes: false, range: 1...1 << 20,
            summary: "The number of results that a client session keeps until its client has received them"),
        RaftLimit(
            name: "sessionResultBytes", path: \.sessionResultBytes, isBytes: true, range: 1...1 << 30,
            summary:
                "The size of the results that a client session keeps; all sessions together keep at most 64 times this "
                + "size"
        ),
        RaftLimit(
            name: "idempotencyKeyBytes", path: \.idempotencyKeyBytes, isBytes: true, range: 1...1 << 30,
            summary:
                "The memory for idempotency keys, beyond which new ones are rejected; their results may take as much"),
    ]
}
