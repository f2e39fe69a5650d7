package import RaftMembership

/// A member's measurement of the disk space that one large command may take (rule C21).
package struct SpaceReport: Hashable, Sendable {
    package var bytes = Int.max
    /// The last entry that was applied before the measurement.
    package var index = LogIndex.zero
}

extension HeartbeatReply {
    /// The sender's measurement, rounded down. It is stored in the padding of this struct, the largest of all messages.
    var space: SpaceReport {
        get {
            guard availableKibibytes != .max else { return SpaceReport() }
            let index = accepted.rawValue - min(accepted.rawValue, UInt64(entriesSinceMeasurement))
            return SpaceReport(bytes: Int(availableKibibytes) << 10, index: LogIndex(index))
        }
        set {
            availableKibibytes = newValue.bytes == .max ? .max : min(UInt32(clamping: newValue.bytes >> 10), .max - 1)
            entriesSinceMeasurement = availableKibibytes == .max ? 0 : UInt32(clamping: accepted - newValue.index)
        }
    }
}
