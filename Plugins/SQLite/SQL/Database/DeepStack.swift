#if SQLite
#if canImport(Glibc)
import CRaftStack
import Glibc

/// A stack of 1 GiB, on which SQLite works for clients. Only the pages that are used take memory.
///
/// SQLite recurses without a limit in several places: over the rows of `VALUES` with a window function, the names
/// in `USING`, the steps of a JSON path, and the terms of a full-text query. The last two are values, which no
/// check of the text can see. Within the limits for texts and values, these need at most 300 MiB.
///
/// One thread at a time may use it. Switching to it takes no system call.
final class DeepStack {
    private static let size = 1 << 30
    /// The part that keeps its pages between calls.
    private static let keptSize = 1 << 20
    /// The part at the end that must not be touched. It is a multiple of every size of pages.
    private static let guardSize = 1 << 16

    /// The lowest address; nil if the address space could not be reserved.
    private let base: UnsafeMutableRawPointer?
    private var job: (() -> Void)?

    init() {
        let flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK
        let mapped = mmap(nil, Self.size, PROT_READ | PROT_WRITE, flags, -1, 0)
        base = mapped == MAP_FAILED ? nil : mapped
        guard let base else { return }
        mprotect(base, Self.guardSize, PROT_NONE)
        madvise(base, Self.size, MADV_NOHUGEPAGE)
    }

    deinit {
        if let base { munmap(base, Self.size) }
    }

    /// Runs `body` on this thread, with this stack. Without one, it uses the stack of the thread.
    func run<Value>(_ body: () throws -> Value) throws -> Value {
        guard let base else { return try body() }
        var result: Result<Value, any Error>?
        withoutActuallyEscaping(body) { body in
            job = { result = Result(catching: body) }
            raft_call_on_stack(
                Unmanaged.passUnretained(self).toOpaque(),
                { Unmanaged<DeepStack>.fromOpaque($0).takeUnretainedValue().job?() }, base, Self.size)
            job = nil
        }
        // A deep recursion has left return addresses just below the kept part. The last page is still zero.
        let kept = base + Self.size - Self.keptSize
        if memcmp(kept - 4096, base + Self.guardSize, 4096) != 0 { madvise(base, kept - base, MADV_DONTNEED) }
        guard let result else { return try body() }
        return try result.get()
    }
}
#else
/// The stack of the calling thread, because macOS has no supported way to switch stacks.
final class DeepStack {
    func run<Value>(_ body: () throws -> Value) throws -> Value { try body() }
}
#endif
#endif
