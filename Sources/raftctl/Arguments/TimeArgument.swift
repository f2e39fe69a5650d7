import ArgumentParser
import RaftClient
import RaftPlatform

/// A duration with its unit, such as `5s`.
struct TimeArgument: ExpressibleByArgument, CustomStringConvertible {
    let duration: Duration

    init(_ duration: Duration) { self.duration = duration }

    /// Returns nil for 0 and for text that is not a duration.
    init?(argument: String) {
        // Only the periods of an archive are so long that they need days.
        let days = argument.hasSuffix("d") ? UInt16(argument.dropLast()) : nil
        guard let text = DurationText(days.map { "\(24 * Int($0))h" } ?? argument), text.nanoseconds > 0 else {
            return nil
        }
        duration = text.duration
    }

    var description: String { DurationText(duration).description }
}
