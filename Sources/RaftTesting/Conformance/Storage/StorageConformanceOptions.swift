/// The options of a ``StorageConformance``. The defaults suit a storage that keeps files in its directory and locks
/// it.
public struct StorageConformanceOptions: Sendable {
    /// The seed of all random choices.
    public var seed: UInt64 = 1

    // MARK: The storage

    /// Whether the data outlives the object. If not, the storage is neither reopened nor damaged nor crashed.
    public var keepsFiles = true
    /// Whether a directory can be opened only once at a time.
    public var locksDirectory = true
    /// Whether disk is allocated ahead, so that hard states and purges find room when there is none for entries (rule
    /// D4).
    public var keepsReserve = false
    /// Records system calls, so that the suite can crash the storage at each of them, and let each of them fail. The
    /// product `RaftCrashRecorder` has one: `.systemCalls`. Without a recorder these properties are skipped.
    public var recorder: CrashRecorder?
    /// The files whose content means nothing after the process has ended, such as a lock file, as patterns of the
    /// shell. They are left out of crashes and damage.
    public var scratchFiles: [String] = []
    /// By file name, the bytes that no checksum covers. Damage there may take the storage back by one commit, which the
    /// mark shows (rule M10). Damage anywhere else must be found.
    public var uncheckedBytes: [String: [Range<Int>]] = [:]

    // MARK: Effort

    /// The size of the largest command, in bytes.
    public var largestEntry = 4 << 20
    /// The number of entries in the largest commit.
    public var mostEntries = 10_000
    /// The number of random histories.
    public var histories = 3
    /// The number of commits in each random history.
    package var historyLength = 60
    /// The number of times that a byte in the files is changed.
    public var damages = 150
    /// The number of commits that are crashed, and fail, at each of their system calls.
    public var crashedCommits = 8

    public init() {}
}
