/// The options of a ``StorageConformance``. The defaults suit a storage that keeps files in its directory and locks
/// it.
public struct StorageConformanceOptions: Sendable {
    /// The seed of all random choices.
    public var seed: UInt64 = 1

    // MARK: The storage

    /// Whether the data outlives the object. If not, the storage is not reopened, corrupted or crashed.
    public var keepsFiles = true
    /// Whether a directory can be opened only once at a time.
    public var locksDirectory = true
    /// Whether disk space is preallocated, so that hard states and purges succeed when entries no longer fit (rule D4).
    public var keepsReserve = false
    /// Records system calls, so that the suite can crash the storage at each of them, and make each of them fail. The
    /// product `RaftCrashRecorder` has one: `.systemCalls`. Without a recorder these properties are skipped.
    public var recorder: CrashRecorder?
    /// Shell patterns for files whose content is meaningless after the process exits, such as a lock file. They are
    /// excluded from crash and corruption tests.
    public var scratchFiles: [String] = []
    /// The bytes that no checksum covers, by file name. Corruption there may roll the storage back by one commit, which
    /// the mark detects (rule M10). Corruption anywhere else must be detected.
    public var uncheckedBytes: [String: [Range<Int>]] = [:]

    // MARK: Effort

    /// The size of the largest command, in bytes.
    public var largestEntry = 4 << 20
    /// The number of entries in the largest commit.
    public var maximumCommitEntries = 10_000
    /// The number of random histories.
    public var histories = 3
    /// The number of commits in each random history.
    package var historyLength = 60
    /// The number of times that a byte in the files is corrupted.
    public var corruptions = 150
    /// The number of commits that are crashed, and fail, at each of their system calls.
    public var crashedCommits = 8

    public init() {}
}
