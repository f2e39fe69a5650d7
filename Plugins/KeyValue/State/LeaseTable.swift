/// The leases of a store, by number and by deadline, with the keys that are attached to them.
struct LeaseTable: Sendable {
    /// A lease. Times are nanoseconds.
    struct Lease {
        var id: LeaseID
        var timeToLive: Int64
        var deadline: Int64
    }

    /// The time to live and the deadline, under the number.
    private var leases = RowTree()
    /// Keys of deadline and number.
    private var deadlines = RowTree()
    /// Keys of number and attached key.
    private var attachments = RowTree()
    /// The size of the attached keys.
    private var attachedBytes = 0
    /// The earliest deadline and its lease. It is kept here because the node asks for it after every batch of commands.
    private(set) var earliest: (deadline: Int64, id: LeaseID)?
    /// The state of the generator from which the store chooses numbers.
    var chosen: Int64 = 0

    var count: Int { leases.count }
    /// An estimate of the memory for the leases, and for their copies of the attached keys.
    var memoryBytes: Int { 80 * count + attachedBytes + attachedBytes / 8 + 24 * attachments.count }

    subscript(id: LeaseID) -> Lease? { id.rawValue.sortable.withUnsafeBytes { leases.find($0) }.map(Lease.init) }

    /// Visits the leases in the order of their numbers, until `body` returns false.
    func scan(after id: LeaseID? = nil, _ body: (Lease) throws -> Bool) rethrows {
        let span = KeySpan.from(id.map { $0.rawValue.sortable + [0] } ?? [])
        try span.withBounds { try leases.scan($0) { try body(Lease($0)) } }
    }

    /// Returns a positive number that no lease has.
    /// - Parameter now: The log's time in nanoseconds. It is the only input that differs between two clusters which
    ///   get the same commands.
    mutating func chooseID(at now: Int64) -> LeaseID {
        chosen &+= now
        while true {
            chosen &+= 1
            // An odd factor permutes the numbers. It keeps them away from the small ones that clients choose.
            let id = LeaseID(rawValue: chosen &* 0x1E37_79B9_7F4A_7C15 & .max)
            if id != 0, self[id] == nil { return id }
        }
    }

    /// Adds or replaces a lease.
    mutating func set(_ lease: Lease) {
        let key = lease.id.rawValue.sortable
        if let old = self[lease.id] { deadlines.remove(old.deadline.sortable + key) }
        leases.set(key, to: lease.timeToLive, lease.deadline)
        deadlines.set(lease.deadline.sortable + key)
        findEarliest()
    }

    /// Removes a lease. The caller detaches its keys.
    mutating func remove(_ id: LeaseID) {
        guard let old = self[id] else { return }
        leases.remove(id.rawValue.sortable)
        deadlines.remove(old.deadline.sortable + id.rawValue.sortable)
        findEarliest()
    }

    /// Gives a lease its whole time to live from `now` on.
    /// - Returns: The time to live, or nil if the lease does not exist.
    @discardableResult
    mutating func renew(_ id: LeaseID, at now: Int64) -> Int64? {
        guard var lease = self[id] else { return nil }
        lease.deadline = now.addingClamped(lease.timeToLive)
        set(lease)
        return lease.timeToLive
    }

    mutating func renewAll(at now: Int64) {
        let before = self
        before.scan { renew($0.id, at: now) != nil }
    }

    private mutating func findEarliest() {
        var found: (deadline: Int64, id: LeaseID)?
        deadlines.scan(RowTree.Bounds()) { row in
            found = (Int64(sortable: row.key, at: 0), LeaseID(rawValue: Int64(sortable: row.key, at: 8)))
            return false
        }
        earliest = found
    }

    // MARK: Attached keys

    mutating func move(_ key: [UInt8], from old: LeaseID?, to new: LeaseID?) {
        attachedBytes += (new == nil ? 0 : key.count) - (old == nil ? 0 : key.count)
        if let old { attachments.remove(old.rawValue.sortable + key) }
        if let new { attachments.set(new.rawValue.sortable + key) }
    }

    func keyCount(of id: LeaseID) -> Int { KeySpan.prefix(id.rawValue.sortable).withBounds { attachments.count($0) } }

    /// Returns the first key of a lease that is not below `start`.
    func firstKey(of id: LeaseID, from start: [UInt8]) -> [UInt8]? {
        var span = KeySpan.prefix(id.rawValue.sortable)
        span.key += start
        var found: [UInt8]?
        span.withBounds { bounds in
            attachments.scan(bounds) { row in
                found = [UInt8](row.key[8...])
                return false
            }
        }
        return found
    }

    /// Returns the keys of a lease in order, cut after the one with which they reach `bytes`.
    func keys(of id: LeaseID, cutAt bytes: Int = .max) -> [[UInt8]] {
        var keys: [[UInt8]] = []
        var size = 0
        KeySpan.prefix(id.rawValue.sortable).withBounds { bounds in
            attachments.scan(bounds) { row in
                keys.append([UInt8](row.key[8...]))
                size += row.key.count
                return size < bytes
            }
        }
        return keys
    }
}

extension LeaseTable.Lease {
    fileprivate init(_ row: Row) {
        self.init(
            id: LeaseID(rawValue: Int64(sortable: row.key, at: 0)), timeToLive: row.payload.number(at: 0),
            deadline: row.payload.number(at: 8))
    }
}

extension Int64 {
    /// Eight bytes that sort as the numbers do.
    var sortable: [UInt8] { Swift.withUnsafeBytes(of: (self ^ .min).bigEndian) { [UInt8]($0) } }

    init(sortable bytes: UnsafeRawBufferPointer, at offset: Int) {
        self = Int64(bigEndian: bytes.loadUnaligned(fromByteOffset: offset, as: Int64.self)) ^ .min
    }

    /// Adds a number that is not negative. The result is at most `max`.
    func addingClamped(_ other: Int64) -> Int64 {
        let (sum, overflow) = addingReportingOverflow(other)
        return overflow ? .max : sum
    }
}

extension Duration {
    /// The whole nanoseconds, clamped to 64 bits.
    var clampedNanoseconds: Int64 { Int64(clamping: attoseconds / 1_000_000_000) }
}
