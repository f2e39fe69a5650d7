/// The times of a cluster's last snapshot, backup and comparison of states, in milliseconds since 1970.
///
/// They are not persisted. Members exchange them, so they survive as long as one member runs.
package struct MaintenanceTimes: Hashable, Codable, Sendable {
    /// The time at which a member last took a snapshot.
    package var snapshot: UInt64?
    /// The time at which the last backup completed.
    package var backup: UInt64?
    /// The time at which a majority last had the same digest (rule C16).
    package var verify: UInt64?
    /// The time up to which the archive can restore all entries.
    package var archive: UInt64?

    package init() {}

    /// Adopts the later times of another member. It drops those in the future, which would hide all events until then.
    package mutating func merge(_ other: Self, now: UInt64) {
        for event in [\Self.snapshot, \.backup, \.verify, \.archive] {
            self[keyPath: event] = [self, other].compactMap { $0[keyPath: event] }.filter { $0 <= now }.max()
        }
    }
}
