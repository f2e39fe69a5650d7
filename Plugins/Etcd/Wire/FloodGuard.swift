#if Etcd
import CNghttp2
import NIOCore

/// The limits on frames of HTTP/2 that are cheap to send and bring no request.
///
/// They are counted here because those of libnghttp2 differ between its releases.
struct FloodGuard {
    private struct Rate {
        let limit: Int
        let period: TimeAmount
        var count = 0
        var end = NIODeadline.distantPast

        mutating func admit(at now: NIODeadline) -> Bool {
            if now >= end {
                end = now + period
                count = 0
            }
            count += 1
            return count <= limit
        }
    }

    /// The time in which idle frames and settings are counted.
    private static var period: TimeAmount { .milliseconds(100) }
    /// The pings, priorities and empty data frames of a period. Clients in Go send a ping whenever data arrives.
    private static var maximumIdleFrames: Int { 5000 }
    /// The SETTINGS and GOAWAY frames of a period, each of which may visit all streams.
    private static var maximumSettings: Int { 100 }
    /// The time in which resets are counted.
    private static var resetPeriod: TimeAmount { .milliseconds(200) }
    /// The CONTINUATION frames of one request. Without a bound, empty ones could continue its headers for ever.
    private static var maximumContinuations: Int { 5 }

    private var idleFrames = Rate(limit: Self.maximumIdleFrames, period: Self.period)
    private var settings = Rate(limit: Self.maximumSettings, period: Self.period)
    private var resets: Rate
    /// Streams that end with an error. A client can make the server reset them, and so needs no reset of its own.
    private var brokenStreams: Rate
    private var continuations = 0

    init(_ limits: Limits) {
        // A client may cancel all its calls at once.
        resets = Rate(limit: 2 * limits.callsOfConnection, period: Self.resetPeriod)
        brokenStreams = resets
    }

    /// Counts a frame, and returns false if the connection must be closed.
    mutating func admit(_ frame: nghttp2_frame_hd, at now: NIODeadline) -> Bool {
        continuations = frame.kind == NGHTTP2_CONTINUATION ? continuations + 1 : 0
        switch frame.kind {
        case NGHTTP2_HEADERS: return brokenStreams.count <= brokenStreams.limit
        case NGHTTP2_CONTINUATION: return continuations <= Self.maximumContinuations
        case NGHTTP2_DATA where frame.length > 0 || frame.endsStream, NGHTTP2_WINDOW_UPDATE: return true
        case NGHTTP2_RST_STREAM: return resets.admit(at: now)
        case NGHTTP2_SETTINGS, NGHTTP2_GOAWAY: return settings.admit(at: now)
        default: return idleFrames.admit(at: now)
        }
    }

    mutating func countBrokenStream(at now: NIODeadline) { _ = brokenStreams.admit(at: now) }
}
#endif
