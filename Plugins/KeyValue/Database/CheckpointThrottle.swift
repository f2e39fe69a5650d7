/// The pauses between the steps of a checkpoint.
///
/// An unthrottled checkpoint occupies the drive and a core, on all members at the same time, and each fsync of the log
/// then takes several times as long. Commands continue during a checkpoint, so it can afford to be slow.
struct CheckpointThrottle {
    private let segmentBytes: Int
    /// The start of the present step.
    private var start: ContinuousClock.Instant
    /// The number of commits at the end of the last step.
    private var commits: Int

    init(segmentBytes: Int, commits: Int, at now: ContinuousClock.Instant) {
        self.segmentBytes = segmentBytes
        self.commits = commits
        start = now
    }

    /// Completes a step, and returns the pause before the next one.
    ///
    /// There is none without new commits, for the store is then idle or waits for this checkpoint. There is also none
    /// once the saver falls behind, so that commits need not wait for it.
    mutating func endStep(commits: Int, dirtyBytes: Int, at now: ContinuousClock.Instant) -> Duration {
        let mayPause = commits != self.commits && dirtyBytes < segmentBytes + segmentBytes / 2
        let pause = mayPause ? min(max(now - start, .zero) * 4, .milliseconds(20)) : .zero
        self.commits = commits
        start = now + pause
        return pause
    }
}
