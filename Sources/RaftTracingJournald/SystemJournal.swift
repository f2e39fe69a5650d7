internal import RaftPlatform

#if Journald && os(Linux)
internal import CSystemd
#endif

/// The journal of this host, accessed through libsystemd.
struct SystemJournal: JournalWriter {
    private static let socket = "/run/systemd/journal/socket"

    /// Whether this build has libsystemd, and journald's socket exists.
    static var isAvailable: Bool {
        #if Journald && os(Linux)
        access(socket, W_OK) == 0
        #else
        false
        #endif
    }

    /// Writes a record, and returns false if there is no journal. Blocks while journald does not respond.
    func write(_ record: JournalRecord) -> Bool {
        #if Journald && os(Linux)
        // Without journald's socket, libsystemd reports success and drops the record. The socket can disappear at
        // any time, so it is checked for each record. This takes about one microsecond; the record takes about
        // twenty.
        guard Self.isAvailable else { return false }
        return record.bytes.withUnsafeBytes { bytes -> Bool in
            guard let base = bytes.baseAddress else { return false }
            var start = 0
            let items = record.ends.map { end -> iovec in
                defer { start = end }
                // libsystemd only reads the memory, but iovec needs a mutable pointer.
                return iovec(iov_base: UnsafeMutableRawPointer(mutating: base + start), iov_len: end - start)
            }
            return sd_journal_sendv(items, CInt(items.count)) >= 0
        }
        #else
        false
        #endif
    }
}
