/// Situations that an exploration must have reached to be meaningful. They are counted over distinct states.
package enum ModelLandmark: Int, CaseIterable, Sendable {
    // Landmarks of a state.
    /// Leaders of two terms, one after the other or side by side.
    case twoElections
    /// Two nodes lead at once, in different terms.
    case twoLeaders
    /// Two logs have different entries at one index.
    case conflictingSuffix
    /// More entries are committed than at the root.
    case commit
    // Landmarks of the step that leads into a state.
    case election
    /// A follower removed conflicting entries, and its log now agrees with its leader's.
    case repair
    case stepDown
    case crash
    /// A crash lost a write in progress, or part of one.
    case lostWrite
    /// The engine was told that a later write is durable before it was told so of an earlier one.
    case outOfOrderCompletion
    case duplicateDelivery
    case loss
    case rejectedVote
    case proposal
    case readAnswered
    case followerReadAnswered
    case readFailed
    case amnesia
    /// A leader suspected a node of having lost data.
    case suspect
    case unknownKind
    case emptyRequest
    case jointEntered
    case jointLeft
    case removed
    /// A follower campaigned without a pre-vote because its leader had handed leadership over to it.
    case transfer
    /// A node took a snapshot and named it on disk.
    case snapshotTaken
    /// A node restored the state from its leader's snapshot.
    case snapshotInstalled
    /// A crash during the installation of a snapshot: the body was incomplete, not yet named, or not yet restored.
    case installCrash

    package var name: String { "\(self)" }
}

/// A set of landmarks.
struct ModelLandmarks: OptionSet, Sendable {
    let rawValue: UInt32
    init(rawValue: UInt32) { self.rawValue = rawValue }
    init(_ landmark: ModelLandmark) { rawValue = 1 << UInt32(landmark.rawValue) }
}
