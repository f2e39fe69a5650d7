#if TestBuild
package import RaftMembership
#endif

extension EntryBatch {
    /// Creates a batch like `other` with different, unverified bytes, for tests that corrupt entries.
    package init(unverified bytes: [UInt8], like other: EntryBatch) {
        precondition(bytes.count == other.byteCount, "corruption preserves the size")
        let start = other.storage.offsets[Int(other.lower)]
        let offsets = other.storage.offsets[Int(other.lower)...Int(other.upper)].map { $0 - start }
        self.init(
            storage: Storage(bytes: bytes, offsets: offsets, firstIndex: other.firstIndex, isPlain: false),
            lower: 0,
            upper: other.count)
    }

    #if TestBuild
    /// Creates a batch of `count` entries of which only the lengths are checked, to break rule D3.
    package init(unverified bytes: [UInt8], firstIndex: LogIndex, count: Int) throws(StorageError) {
        var offsets: [UInt32] = [0]
        let corruption: StorageError? = bytes.withUnsafeBytes { buffer in
            var offset = 0
            do throws(StorageError) {
                for _ in 0..<count {
                    offset += try EntryHeader(UnsafeRawBufferPointer(rebasing: buffer[offset...])).totalLength
                    guard offset <= buffer.count else { throw .truncated }
                    offsets.append(UInt32(offset))
                }
                return nil
            } catch {
                return error
            }
        }
        if let corruption { throw corruption }
        self.init(
            storage: Storage(bytes: bytes, offsets: offsets, firstIndex: firstIndex, isPlain: false),
            lower: 0, upper: count)
    }
    #endif
}
