import NIOCore

/// The timers of a client's calls. Use it only on its event loop.
///
/// Nearly every timer is cancelled, for which an event loop searches all its tasks. With a task for each timer, the
/// cost of a call would grow with the number of calls in flight. So the timers of one millisecond share a task.
final class SharedTimers {
    /// A task that runs once, unless it is cancelled.
    final class Timer {
        fileprivate var task: (() -> Void)?
        /// Nil once the timer has run or was cancelled.
        fileprivate var slot: Slot?

        func cancel() {
            task = nil
            slot.take()?.removeTimer()
        }
    }

    /// The timers of one millisecond.
    fileprivate final class Slot {
        var timers: [Timer] = []
        var activeCount = 0
        /// Withdraws the slot and its task from the event loop.
        var withdraw: (() -> Void)?

        func removeTimer() {
            activeCount -= 1
            if activeCount == 0 {
                withdraw.take()?()
            }
        }
    }

    /// The width of a slot in nanoseconds.
    private static let resolution: UInt64 = 1_000_000

    private let eventLoop: any EventLoop
    private var slots: [NIODeadline: Slot] = [:]

    init(on eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    /// Runs `task` after `delay`, or up to a millisecond later.
    func schedule(in delay: Duration, _ task: @escaping () -> Void) -> Timer {
        let due = (eventLoop.now + TimeAmount(delay)).uptimeNanoseconds
        let time = NIODeadline.uptimeNanoseconds((due + Self.resolution - 1) / Self.resolution * Self.resolution)
        let slot = slots[time] ?? makeSlot(at: time)
        let timer = Timer()
        timer.task = task
        timer.slot = slot
        slot.timers.append(timer)
        slot.activeCount += 1
        return timer
    }

    private func makeSlot(at time: NIODeadline) -> Slot {
        let slot = Slot()
        slots[time] = slot
        let scheduled = eventLoop.assumeIsolated().scheduleTask(deadline: time) { [self] in
            slot.withdraw = nil
            slots[time] = nil
            for timer in slot.timers {
                let task = timer.task
                timer.cancel()
                task?()
            }
        }
        slot.withdraw = { [self] in
            slots[time] = nil
            scheduled.cancel()
        }
        return slot
    }
}
