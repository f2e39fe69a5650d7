#if SQLite
#if canImport(Glibc)
import Glibc

/// A stack of 1 GiB, on which SQLite works for clients. Only the pages that are used take memory.
///
/// SQLite recurses without a limit in several places: over the rows of `VALUES` with a window function, the names
/// in `USING`, the steps of a JSON path, and the terms of a full-text query. The last two are values, which no
/// check of the text can see. Within the limits for texts and values, these need at most 300 MiB.
///
/// One thread at a time may use it.
final class DeepStack {
    private static let size = 1 << 30
    /// The part that keeps its pages between calls.
    private static let keptSize = 1 << 20
    /// The part at the end that must not be touched. It is a multiple of every size of pages.
    private static let guardSize = 1 << 16

    /// The lowest address; nil if the system has refused the address space.
    private let base: UnsafeMutableRawPointer?
    /// The context of the caller, and that of the call. Their fields point into them, so they must not move.
    private let contexts = UnsafeMutablePointer<ucontext_t>.allocate(capacity: 2)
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
        contexts.deallocate()
    }

    /// Runs `body` on this thread, with this stack. Without one, it uses the stack of the thread.
    func run<Value>(_ body: () throws -> Value) throws -> Value {
        guard let base, let functions = Self.functions, functions.get(contexts + 1) == 0 else { return try body() }
        contexts[1].uc_stack = stack_t(ss_sp: base, ss_flags: 0, ss_size: Self.size)
        contexts[1].uc_link = contexts
        functions.make(
            contexts + 1, { Unmanaged<DeepStack>.fromOpaque($0).takeUnretainedValue().job?() }, 1,
            Unmanaged.passUnretained(self).toOpaque())
        var result: Result<Value, any Error>?
        withoutActuallyEscaping(body) { body in
            job = { result = Result(catching: body) }
            _ = functions.swap(contexts, contexts + 1)
            job = nil
        }
        // A deep recursion has left return addresses just below the kept part. The last page is still zero.
        let kept = base + Self.size - Self.keptSize
        if memcmp(kept - 4096, base + Self.guardSize, 4096) != 0 { madvise(base, kept - base, MADV_DONTNEED) }
        guard let result else { return try body() }
        return try result.get()
    }

    private typealias Context = UnsafeMutablePointer<ucontext_t>
    private typealias Start = @convention(c) (UnsafeMutableRawPointer) -> Void
    private typealias Get = @convention(c) (Context) -> Int32
    private typealias Make = @convention(c) (Context, Start, Int32, UnsafeMutableRawPointer) -> Void
    private typealias Swap = @convention(c) (Context, Context) -> Int32

    /// The C library's functions that switch stacks. Swift does not import all of them.
    private static let functions: (get: Get, make: Make, swap: Swap)? = {
        guard let get = dlsym(nil, "getcontext"), let make = dlsym(nil, "makecontext"),
            let swap = dlsym(nil, "swapcontext")
        else { return nil }
        return (
            unsafeBitCast(get, to: Get.self), unsafeBitCast(make, to: Make.self), unsafeBitCast(swap, to: Swap.self)
        )
    }()
}
#else
/// The stack of the calling thread, because macOS has no supported way to switch stacks.
final class DeepStack {
    func run<Value>(_ body: () throws -> Value) throws -> Value { try body() }
}
#endif
#endif
