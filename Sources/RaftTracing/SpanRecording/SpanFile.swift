import RaftPlatform
import Synchronization

/// An open file to which spans are appended. Only one thread may write to it, and any may reopen it.
final class SpanFile: Sendable {
    /// One opening of the file. A write retains it, so that `reopen` need not wait for a slow disk.
    private final class Handle: Sendable {
        let file: Descriptor<SystemError>

        init(_ file: consuming Descriptor<SystemError>) { self.file = file }
    }

    private let path: String
    private let handle: Mutex<Handle>
    private let resource: [TraceField]
    private let maximumBytes: Int
    /// Whether only a part of the last line was written.
    private let isLineIncomplete = Atomic(false)

    /// - Parameter maximumBytes: The maximum size of the file.
    init(path: String, resource: [TraceField], maximumBytes: Int = .max) throws(SpanFileError) {
        handle = Mutex(Handle(try Self.open(path)))
        self.path = path
        self.resource = resource
        self.maximumBytes = maximumBytes
    }

    /// Opens the path again, and creates the file if it was renamed or removed. After an error the old file stays open.
    func reopen() throws(SpanFileError) {
        let reopened = Handle(try Self.open(path))
        handle.withLock { $0 = reopened }
    }

    private static func open(_ path: String) throws(SpanFileError) -> Descriptor<SystemError> {
        // Other users may be able to write to the directory. Symbolic links are rejected, because they could lead to
        // another file, and `O_NONBLOCK` prevents waiting for the reader of a pipe.
        let flags = O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW | O_NONBLOCK
        do {
            return try Descriptor<SystemError>(path: path, flags: flags, mode: 0o640)
        } catch {
            throw SpanFileError(message: "cannot write spans to \(path): \(error)")
        }
    }

    /// Appends the spans as one line, and returns whether all of it was written.
    func append(_ spans: ArraySlice<FinishedSpan>) -> Bool {
        // After an incomplete line, start a new one, so that this one can be read.
        let start: [UInt8] = isLineIncomplete.load(ordering: .relaxed) ? [UInt8(ascii: "\n")] : []
        let bytes = start + OTLPText.line(spans, resource: resource)
        let current = handle.withLock { $0 }
        guard let size = try? current.file.size(), Int(size) <= maximumBytes - bytes.count else { return false }
        var rest = bytes[...]
        // The rest shows a failure.
        try? current.file.append(&rest)
        if rest.count < bytes.count { isLineIncomplete.store(!rest.isEmpty, ordering: .relaxed) }
        return rest.isEmpty
    }
}

/// The reason why a file for spans cannot be opened.
package struct SpanFileError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The reason in one line.
    package var message: String
    package var description: String { message }
}
