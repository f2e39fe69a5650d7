import ArgumentParser
import RaftClient
import RaftPlatform

/// A duration with its unit, such as `5s`.
struct TimeArgument: ExpressibleByArgument, CustomStringConvertible {
    let duration: Duration

    init(_ duration: Duration) { self.duration = duration }

    /// Returns nil for 0 and for text that is not a duration.
    init?(argument: String) {
        guard let text = DurationText(argument), text.nanoseconds > 0 else { return nil }
        duration = text.duration
    }

    var description: String { DurationText(duration).description }
}
