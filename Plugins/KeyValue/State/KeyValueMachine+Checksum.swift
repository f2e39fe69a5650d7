import RaftCore

extension KeyValueMachine {
    /// Returns a CRC-32C of all versions of keys from the compacted revision up to `revision`.
    ///
    /// Members with the same ``compactedRevision`` get the same result, whatever they have applied after `revision`.
    /// It reads each segment once, from its start to its end.
    /// - Parameter revision: The last revision that counts; 0 for the present one.
    /// - Throws: ``KeyValueError`` if `revision` is compacted or in the future; `StorageError` code `corrupt`.
    @_documentation(visibility: internal)
    public func checksum(at revision: Revision) throws -> UInt32 {
        try state.keys.check(readable: revision)
        let last = revision > 0 ? revision : self.revision
        // Compacted versions are freed in steps, and members may be at different steps.
        var keys = withoutTree.state.keys
        _ = keys.sweep(steps: .max, keeping: .max)

        var checksum: UInt32 = 0
        try keys.forEachLiveRow { position, change, value in
            try QueryCancellation.check()
            guard change.revision <= last else { return }
            let made = change.made(at: position)
            let key = change.row.key
            // Only what clients can see counts, so that the result does not depend on the format of rows.
            let numbers = (
                made.modRevision.littleEndian, made.createRevision.littleEndian, made.version.littleEndian,
                made.lease.littleEndian, Int64(key.count).littleEndian, Int64(value.count).littleEndian
            )
            checksum = withUnsafeBytes(of: numbers) { CRC32C.checksum($0, after: checksum) }
            checksum = CRC32C.checksum(key, after: checksum)
            checksum = CRC32C.checksum(value, after: checksum)
        }
        return checksum
    }
}
