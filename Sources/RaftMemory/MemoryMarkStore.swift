package import RaftCore
import Synchronization

/// A mark in memory, for tests, simulations, and logs kept in memory. It outlives its node, but not the process.
package final class MemoryMarkStore: MarkStore {
    private let bytes = Mutex<[UInt8]?>(nil)

    package init() {}

    package var location: String { "in memory" }

    package func read() throws -> NodeMark? {
        guard let bytes = bytes.withLock({ $0 }) else { return nil }
        do {
            return try bytes.withUnsafeBytes { try NodeMark(decoding: $0) }
        } catch let error as StorageError {
            throw StorageError(error.code, "the mark in memory: \(error)")
        }
    }

    package func write(_ mark: NodeMark) throws { bytes.withLock { $0 = mark.encoded() } }

    /// The stored bytes, or nil if there are none. Set them to simulate a lost, corrupt or outdated mark.
    package var stored: [UInt8]? {
        get { bytes.withLock { $0 } }
        set { bytes.withLock { $0 = newValue } }
    }
}
