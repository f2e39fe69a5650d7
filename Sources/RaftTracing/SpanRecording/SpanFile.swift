internal import Glibc
import Synchronization

/// An open file to which spans are appended. Only one thread may write to it.
final class SpanFile: Sendable {
    private let descriptor: CInt
    private let resource: [TraceField]
    private let maximumBytes: Int
    /// Whether only a part of the last line was written.
    private let isLineIncomplete = Atomic(false)

    /// - Parameter maximumBytes: The maximum size of the file.
    init(path: String, resource: [TraceField], maximumBytes: Int = .max) throws(SpanFileError) {
        // Other users may be able to write to the directory. Symbolic links are refused, because they could lead to
        // another file, and `O_NONBLOCK` prevents waiting for the reader of a pipe.
        descriptor = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0o640)
        guard descriptor >= 0 else {
            throw SpanFileError(message: "cannot write spans to \(path): \(String(cString: strerror(errno)))")
        }
        self.resource = resource
        self.maximumBytes = maximumBytes
    }

    deinit { close(descriptor) }

    /// Appends the spans as one line, and returns whether all of it was written.
    func append(_ spans: ArraySlice<FinishedSpan>) -> Bool {
        // After an incomplete line, start a new one, so that this one can be read.
        let start: [UInt8] = isLineIncomplete.load(ordering: .relaxed) ? [UInt8(ascii: "\n")] : []
        let bytes = start + OTLPText.line(spans, resource: resource)
        var status = stat()
        guard fstat(descriptor, &status) == 0, Int(status.st_size) <= maximumBytes - bytes.count else { return false }
        return write(bytes)
    }

    private func write(_ bytes: [UInt8]) -> Bool {
        bytes.withUnsafeBytes { bytes in
            var offset = 0
            while offset < bytes.count {
                let count = Glibc.write(descriptor, bytes.baseAddress.map { $0 + offset }, bytes.count - offset)
                if count < 0, errno == EINTR { continue }
                guard count > 0 else {
                    if offset > 0 { isLineIncomplete.store(true, ordering: .relaxed) }
                    return false
                }
                offset += count
            }
            isLineIncomplete.store(false, ordering: .relaxed)
            return true
        }
    }
}

/// The reason why a file for spans cannot be opened.
package struct SpanFileError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The reason in one line.
    package var message: String
    package var description: String { message }
}
