package import RaftCore
import RaftMembership
import RaftTesting

/// A disk with delays and faults. Its contents survive the processes that use it.
package final class SimulatedDisk {
    package var image = DiskImage()
    /// The files of a user's own storage.
    let files = SimulatedFiles()
    /// The state of a state machine that keeps it on disk. It is apart from the data, and may survive its loss.
    var database = SimulatedDatabase()
    /// The content of the file with the records of its peers.
    var peers: [UInt8] = []
    var databaseFaults = DatabaseFaults()
    var space = SimulatedSpace()
    var databaseRandom = SeededRandom(seed: 0)
    /// The image with an interrupted write of a user's own storage. The write may or may not be on disk.
    var isInDoubt: DiskImage?
    /// The data of each member before it was lost. Other nodes do not know of the loss, so promises of that member
    /// still count.
    private var ghosts: [Member: DiskImage] = [:]
    /// The data of each member before its volume was restored, oldest first. The member lives on, and what it had
    /// acknowledged still counts.
    private var undone: [Member: [DiskImage]] = [:]
    /// The time from the submission of a write until it is durable, in nanoseconds.
    var delay: ClosedRange<UInt64>
    var extraDelay: UInt64 = 0
    /// The time until which no write completes.
    var hangsUntil: Instant?
    /// Whether the next sync fails. The data may or may not be written.
    var failsNextSync = false
    var isFull = false
    /// The size of a disk that the log, the snapshot files and the state share; nil if only faults fill it.
    package var capacity: Capacity?
    /// Older images that an operator may restore by mistake.
    private(set) var copies: [Copy] = []
    var random: SeededRandom

    package struct Capacity {
        package var total: Int
        /// The bytes that the state takes.
        var state: Int

        package init(total: Int, state: Int) {
            self.total = total
            self.state = state
        }
    }

    /// The space on a disk with a `capacity`.
    package var measuredSpace: DiskSpace? {
        guard let capacity else { return nil }
        var space = DiskSpace(
            total: capacity.total, available: capacity.total - capacity.state - image.logBytes - image.bodyBytes)
        space.device = 1
        return space
    }

    init(delay: ClosedRange<UInt64>, random: SeededRandom) {
        self.delay = delay
        self.random = random
    }

    /// Returns whether the node was this member and lost that member's data.
    func isFormer(_ member: Member?) -> Bool { member.map { ghosts[$0] != nil } ?? false }
    var hasLostData: Bool { !ghosts.isEmpty }

    /// Returns whether the volume of this member was restored, or holds an incarnation that has lost its data.
    func wasRestored(_ member: Member) -> Bool { undone[member] != nil || isFormer(member) }

    /// Returns whether an entry is in the log of a member that this node is, or was when that member lost data.
    func holds(_ entry: LogID, as member: Member) -> Bool {
        let log = ghosts[member] ?? (image.hardState?.member == member ? image : nil)
        return log?.term(at: entry.index) == entry.term
            || undone[member]?.contains { $0.term(at: entry.index) == entry.term } == true
    }

    /// Returns the entry with this index and term, if it is complete.
    func entry(at index: LogIndex, _ term: Term) -> EntryBatch? {
        if image.term(at: index) == term, !image.rotten.contains(index), let entry = image.entry(at: index) {
            return entry
        }
        for ghost in ghosts.values where ghost.term(at: index) == term {
            if let entry = ghost.entry(at: index), !ghost.rotten.contains(index) { return entry }
        }
        return nil
    }

    /// A copy of the data and the mark at the same moment.
    struct Copy {
        var image: DiskImage
        var mark: [UInt8]?
        var files: SimulatedFiles.State
        var database: SimulatedDatabase
        var peers: [UInt8]
    }

    /// Replaces the data on the disk.
    func replace(with copy: DiskImage, _ files: SimulatedFiles.State) {
        // After two losses, the first one took the data behind this member's promises.
        if let member = image.hardState?.member, ghosts[member] == nil { ghosts[member] = image }
        image = copy
        isInDoubt = nil
        self.files.state = files
        peers = []
    }

    /// Replaces everything on the disk with a snapshot of the volume.
    func restore(_ copy: Copy) {
        if let member = image.hardState?.member, member == copy.image.hardState?.member {
            undone[member, default: []].append(image)
            image = copy.image
            isInDoubt = nil
            files.state = copy.files
        } else {
            replace(with: copy.image, copy.files)
        }
        database = copy.database
        peers = copy.peers
    }

    /// Records the last log of a restored member that has just given up its incarnation.
    func retireRestoredMember() {
        for member in undone.keys where member != image.hardState?.member && ghosts[member] == nil {
            ghosts[member] = image
        }
    }

    func makeCopy(mark: [UInt8]?) -> Copy {
        // An operator keeps only intact copies.
        var database = database
        database.corrupt(nil)
        return Copy(image: image, mark: mark, files: files.state, database: database, peers: peers)
    }

    func keepCopy(mark: [UInt8]?) {
        copies.append(makeCopy(mark: mark))
        if copies.count > 4 { copies.removeFirst() }
    }

    func forgetCopies() { copies = [] }

    func nextDelay() -> UInt64 { random.next(in: delay) + extraDelay }
}
