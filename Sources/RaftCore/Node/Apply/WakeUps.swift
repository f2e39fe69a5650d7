import Synchronization

/// Coalesces thread wake-ups while the applier or a reader completes many calls back to back.
///
/// A thread that is woken for the first answer often preempts the applier. It then sends that answer alone, and must be
/// woken again for the next one.
///
/// Thread-safe. Holds are not counted: the first release delivers the answers of all threads.
package final class WakeUps: Sendable {
    /// The wake-ups that wait; nil while none is held back. Each receiver of answers adds one.
    private let held = Mutex<[@Sendable () -> Void]?>(nil)

    package init() {}

    /// Calls `wake` after the answers that are being given, or at once.
    package func afterAnswers(_ wake: @escaping @Sendable () -> Void) {
        if held.withLock({ $0?.append(wake) == nil }) { wake() }
    }

    /// Runs `answer`, and then the wake-ups that it has caused.
    package func holding(during answer: () -> Void) {
        hold()
        answer()
        release()
    }

    /// Holds back wake-ups until the next ``release()``, which the caller must ensure.
    @inline(__always)
    func hold() { held.withLock { $0 = $0 ?? [] } }

    /// Runs the wake-ups that were held back.
    @inline(__always)
    func release() {
        for wake in held.withLock({ $0.take() }) ?? [] { wake() }
    }
}
