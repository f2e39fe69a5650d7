import Synchronization

/// Holds back the wake-up of a thread while the applier ends many calls in a row. Any thread may use it.
///
/// A thread that is woken for the first answer often takes the applier's core. It then sends that answer alone, and
/// must be woken again for the next one.
package final class WakeUps: Sendable {
    /// The wake-ups that wait; nil while none is held back. Each receiver of answers adds one.
    private let held = Mutex<[@Sendable () -> Void]?>(nil)

    package init() {}

    /// Calls `wake` after the answers that the applier is giving, or at once.
    package func afterAnswers(_ wake: @escaping @Sendable () -> Void) {
        if held.withLock({ $0?.append(wake) == nil }) { wake() }
    }

    /// Runs `answer`, and then the wake-ups that it has caused.
    package func holding(during answer: () -> Void) {
        held.withLock { $0 = $0 ?? [] }
        answer()
        for wake in held.withLock({ $0.take() }) ?? [] { wake() }
    }
}

extension Raft {
    package var wakeUps: WakeUps { driver.applyQueue.wakeUps }
}
