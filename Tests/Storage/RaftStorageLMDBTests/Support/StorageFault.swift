import Glibc
import Synchronization

@testable import RaftStorageLMDB

/// Makes calls of a storage fail while it is set.
final class StorageFault: Sendable {
    private let point = Mutex<LMDBOptions.FaultPoint?>(nil)
    private let error = Atomic(EIO)

    func callAsFunction(_ point: LMDBOptions.FaultPoint) -> Int32? {
        self.point.withLock { $0 == point } ? error.load(ordering: .relaxed) : nil
    }

    func set(_ new: LMDBOptions.FaultPoint?, _ error: Int32 = EIO) {
        self.error.store(error, ordering: .relaxed)
        point.withLock { $0 = new }
    }
}

#if SANITIZED
/// Whether the tests run with a sanitizer. Then most crashes are left out: they are about files, and would take
/// minutes.
let isSanitized = true
#else
let isSanitized = false
#endif
