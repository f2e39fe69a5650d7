#if SQLite
import GRDBSQLite
import Synchronization

/// The changed copies of the method tables of open files, for one kind of change. Any thread may use it.
///
/// The original table follows its copy, so a changed method finds it at `file.pointee.pMethods[1]`. A file can
/// therefore have only one such change.
final class MethodTables: Sendable {
    /// The address of each pair of tables, by that of the original. A pair lasts as long as the process.
    private let pairs = Mutex<[Int: Int]>([:])
    private let change: @Sendable (inout sqlite3_io_methods) -> Void

    init(change: @escaping @Sendable (inout sqlite3_io_methods) -> Void) { self.change = change }

    /// Gives the changed methods to a file that has just been opened.
    func install(on file: UnsafeMutablePointer<sqlite3_file>) {
        guard let original = file.pointee.pMethods else { return }
        let key = Int(bitPattern: original)
        let address = pairs.withLock { pairs in
            if let known = pairs[key] { return known }
            let pair = UnsafeMutablePointer<sqlite3_io_methods>.allocate(capacity: 2)
            pair.initialize(repeating: original.pointee, count: 2)
            change(&pair.pointee)
            pairs[key] = Int(bitPattern: pair)
            return Int(bitPattern: pair)
        }
        file.pointee.pMethods = UnsafePointer(bitPattern: address)
    }
}
#endif
