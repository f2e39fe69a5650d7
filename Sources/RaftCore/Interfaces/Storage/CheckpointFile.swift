/// The checkpoint file, which preserves an in-memory state from a clean shutdown to the next startup (rule C20).
package protocol CheckpointFile: Sendable {
    /// A number that differs between executables.
    var program: UInt64 { get }

    /// Replaces the file with the bytes that `fill` passes to its argument. After an error there is no new file.
    func write(_ fill: ((UnsafeRawBufferPointer) throws -> Void) throws -> Void) throws

    /// Opens the file; nil if there is none.
    func open() throws -> (reader: any SnapshotReader, size: UInt64)?

    func remove()
}
