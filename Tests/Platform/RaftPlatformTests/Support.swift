import Glibc
import RaftPlatform
import Synchronization

/// A list to which any thread can append.
final class Recorder<Value: Sendable>: Sendable {
    private let collected = Mutex<[Value]>([])

    var values: [Value] { collected.withLock { $0 } }

    func append(_ value: Value) {
        collected.withLock { $0.append(value) }
    }
}

/// An object that calls a function when it is deallocated.
final class DeinitObserver: Sendable {
    private let onDeinit: @Sendable () -> Void

    init(_ onDeinit: @escaping @Sendable () -> Void) {
        self.onDeinit = onDeinit
    }

    deinit {
        onDeinit()
    }
}

extension Monitor where State == Bool {
    /// Waits up to ten seconds until the state is true, and returns whether it is. With `polling` no signal is needed.
    func waitForTrue(polling: Bool = false) -> Bool {
        let deadline = MonotonicClock.nanoseconds() + 10_000_000_000
        return wait { state -> WaitStep<Bool> in
            if state { return .done(true) }
            let now = MonotonicClock.nanoseconds()
            guard now < deadline else { return .done(false) }
            return .waitAtMost(polling ? 1_000_000 : deadline - now)
        }
    }
}

/// Returns the calling thread's name as the kernel knows it.
func threadName() -> String {
    let file = open("/proc/thread-self/comm", O_RDONLY | O_CLOEXEC)
    defer { close(file) }
    var bytes = [UInt8](repeating: 0, count: 32)
    let count = read(file, &bytes, bytes.count)
    return String(decoding: bytes.prefix(max(count - 1, 0)), as: UTF8.self)
}
