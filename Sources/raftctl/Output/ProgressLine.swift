import RaftPlatform

/// One line on a terminal that shows how far a long command is, such as
/// `writing the backup: 25%, 1.0 GiB of 4.0 GiB, 1m 30s left`.
final class ProgressLine {
    enum Unit {
        case bytes, entries, keys
    }

    private struct Activity {
        let name: String
        /// The time at which the activity began, and the amount that was left then.
        let start: (time: Duration, left: UInt64)
        var done: UInt64
    }

    private static let drawInterval = Duration.milliseconds(100)
    /// The time that an activity must have run before its speed says anything.
    private static let timeToEstimate = Duration.seconds(1)

    private let now: () -> Duration
    private let draw: ((String) -> Void)?
    private var activity: Activity?
    /// The time at which the line was drawn; nil while it is empty.
    private var drawn: Duration?

    /// - Parameter draw: Replaces the line with a text; nil to show nothing.
    init(now: @escaping () -> Duration, draw: ((String) -> Void)?) {
        self.now = now
        self.draw = draw
    }

    /// Creates a line on standard error, which shows nothing unless that is a terminal.
    convenience init() {
        var draw: ((String) -> Void)?
        if StandardOutput.canRedrawError { draw = { StandardOutput.redrawError($0) } }
        self.init(now: { .nanoseconds(MonotonicClock.nanoseconds()) }, draw: draw)
    }

    var isVisible: Bool { draw != nil }

    /// Shows an activity of unknown length.
    func show(_ name: String) {
        activity = nil
        drawn = now()
        draw?(name)
    }

    /// Shows how much of an activity is done. The total may grow meanwhile.
    func show(_ name: String, _ done: UInt64, of total: UInt64, in unit: Unit = .bytes) {
        guard let draw else { return }
        let time = now()
        let done = min(done, total)
        let left = total - done
        // An activity that has gone back was restarted, and its earlier speed does not count.
        let earlier = activity.flatMap { $0.name == name && $0.done <= done ? $0 : nil }
        let start = earlier?.start ?? (time: time, left: left)
        activity = Activity(name: name, start: start, done: done)
        if earlier != nil, let drawn, time - drawn < Self.drawInterval { return }
        drawn = time

        var text = "\(name): \(total == 0 ? 100 : UInt128(done) * 100 / UInt128(total))%, "
        text +=
            unit == .bytes ? "\(Self.text(bytes: done)) of \(Self.text(bytes: total))" : "\(done) of \(total) \(unit)"
        if time - start.time >= Self.timeToEstimate, left > 0, left < start.left {
            let seconds = (time - start.time) / .seconds(1) * Double(left) / Double(start.left - left)
            text += ", \(Self.text(seconds: seconds)) left"
        }
        draw(text)
    }

    /// Erases the line. Call this before any other output.
    func clear() {
        if drawn != nil { draw?("") }
        activity = nil
        drawn = nil
    }

    private static func text(bytes: UInt64) -> String {
        let units = [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)]
        guard let (name, bits) = units.first(where: { bytes >> $0.1 > 0 }) else { return "\(bytes) B" }
        let tenths = (UInt128(bytes) * 10) >> bits
        return "\(tenths / 10).\(tenths % 10) \(name)"
    }

    private static func text(seconds: Double) -> String {
        guard seconds < 86_400 else { return "more than a day" }
        let seconds = Int(seconds.rounded(.up))
        if seconds < 60 { return "\(seconds)s" }
        return seconds < 3600 ? "\(seconds / 60)m \(seconds % 60)s" : "\(seconds / 3600)h \(seconds / 60 % 60)m"
    }
}
