package import RaftCore
import RaftPlatform

/// Reads a finished body. Keeps the file open, so that it stays readable after its name is removed.
package final class SnapshotFileReader: SnapshotReader {
    private let file: StorageFile
    private let size: UInt64

    /// - Throws: `StorageError` code `corrupt` if the file does not have `size` bytes.
    package init(_ file: consuming StorageFile, size: UInt64) throws(StorageError) {
        let found = try file.size()
        guard found == size else {
            throw StorageError(.corrupt, "\(file.path) is corrupt: it has \(found) bytes instead of \(size)")
        }
        self.file = file
        self.size = size
    }

    package func read(at offset: UInt64, count: Int) throws -> [UInt8] {
        guard offset < size, count > 0 else { return [] }
        let wanted = Int(min(UInt64(count), size - offset))
        let bytes = try [UInt8](unsafeUninitializedCapacity: wanted) { buffer, initialized in
            initialized = try file.read(into: UnsafeMutableRawBufferPointer(buffer), at: offset)
        }
        guard bytes.count == wanted else {
            throw StorageError(.corrupt, "\(file.path) is corrupt: it ends before byte \(offset + UInt64(wanted))")
        }
        return bytes
    }
}
