/// An error that a `Descriptor` can throw.
package protocol FileError: Error {
    /// Creates the error of the system from trying to `action` the file at `path`.
    init(system code: CInt, _ action: String, _ path: String)
}

/// An open file or directory that is closed when it goes out of scope. Its calls block as long as the disk does.
///
/// Each layer names the error that its own callers expect, so that no call needs a conversion.
package struct Descriptor<Failure: FileError>: ~Copyable, Sendable {
    package let number: CInt
    /// The path, for error messages.
    package var path: String

    /// Takes over a descriptor that is open already.
    package init(owning number: CInt, path: String) {
        self.number = number
        self.path = path
    }

    /// Opens a file with the flags of `open`. Child processes do not inherit it.
    /// - Parameter mode: The mode of a file that this call creates.
    package init(path: String, flags: CInt, mode: UInt32 = 0o600) throws(Failure) {
        number = try Self.call("open", path) { open(path, flags | O_CLOEXEC, mode_t(mode)) }
        self.path = path
    }

    /// Opens another reference to a descriptor of this process, such as standard output.
    package init(duplicating other: CInt, name: String) throws(Failure) {
        number = try Self.call("open", name) { fcntl(other, F_DUPFD_CLOEXEC, 0) }
        path = name
    }

    deinit { close(number) }

    /// Makes a system call, and retries it if a signal interrupts it.
    @inline(__always)
    private static func call<Result: SignedInteger>(
        _ action: String, _ path: String, body: () -> Result
    ) throws(Failure) -> Result {
        while true {
            let result = body()
            if result >= 0 { return result }
            guard errno == EINTR else { throw Failure(system: errno, action, path) }
        }
    }

    private func status() throws(Failure) -> stat {
        var status = stat()
        _ = try Self.call("access", path) { fstat(number, &status) }
        return status
    }

    package func size() throws(Failure) -> UInt64 { UInt64(try status().st_size) }

    /// Returns whether this is a regular file, and not a directory, a pipe or a device.
    package func isRegularFile() throws(Failure) -> Bool { try status().st_mode & S_IFMT == S_IFREG }

    // MARK: Reading

    /// Reads until `buffer` is full or the file ends. Returns the number of bytes read.
    /// - Parameter offset: The place to read from; nil to continue after the last read, which also a pipe can do.
    package func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64?) throws(Failure) -> Int {
        var done = 0
        while done < buffer.count, let base = buffer.baseAddress {
            let count = try Self.call("read", path) {
                guard let offset else { return RaftPlatform.read(number, base + done, buffer.count - done) }
                return pread(number, base + done, buffer.count - done, off_t(offset) + off_t(done))
            }
            if count == 0 { break }
            done += count
        }
        return done
    }

    /// Returns `count` bytes, or fewer at the end of the file. See `read(into:at:)`.
    package func read(at offset: UInt64?, count: Int) throws(Failure) -> [UInt8] {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: count, alignment: 1)
        defer { buffer.deallocate() }
        return Array(buffer[..<(try read(into: buffer, at: offset))])
    }

    /// Returns the rest of a file or a pipe; nil if that is more than `limit` bytes.
    package func readToEnd(atMost limit: Int) throws(Failure) -> [UInt8]? {
        let chunkBytes = 64 << 10
        var bytes: [UInt8] = []
        while true {
            let chunk = try read(at: nil, count: chunkBytes)
            bytes += chunk
            guard bytes.count <= limit else { return nil }
            guard chunk.count == chunkBytes else { return bytes }
        }
    }

    // MARK: Writing

    package func write(_ buffer: UnsafeRawBufferPointer, at offset: UInt64) throws(Failure) {
        var done = 0
        while done < buffer.count, let base = buffer.baseAddress {
            let count = try Self.call("write", path) {
                pwrite(number, base + done, buffer.count - done, off_t(offset) + off_t(done))
            }
            guard count > 0 else { throw Failure(system: EIO, "write", path) }
            done += count
        }
    }

    /// Writes behind the last write, which also a pipe can do.
    /// - Parameter bytes: The bytes to write. After an error, those that were not written are left.
    package func append(_ bytes: inout ArraySlice<UInt8>) throws(Failure) {
        while !bytes.isEmpty {
            let count = try Self.call("write", path) {
                bytes.withUnsafeBytes { RaftPlatform.write(number, $0.baseAddress, $0.count) }
            }
            guard count > 0 else { throw Failure(system: EIO, "write", path) }
            bytes = bytes.dropFirst(count)
        }
    }

    /// Cuts the file to `size` bytes, or extends it with zeros.
    package func resize(to size: UInt64) throws(Failure) {
        _ = try Self.call("resize", path) { ftruncate(number, off_t(size)) }
    }

    // A failed sync is never repeated: the kernel may have dropped the data, and report success the next time.

    /// Makes the content durable, and the metadata that is needed to read it.
    package func synchronizeData() throws(Failure) {
        guard Platform.synchronizeData(number) == 0 else { throw Failure(system: errno, "sync", path) }
    }

    /// Makes the content and all metadata durable.
    /// - Parameter ifPossible: Whether to accept a file that cannot be synced at all, such as a pipe or a device.
    package func synchronize(ifPossible: Bool = false) throws(Failure) {
        guard Platform.synchronize(number) == 0 || ifPossible && errno == EINVAL else {
            throw Failure(system: errno, "sync", path)
        }
    }
}
