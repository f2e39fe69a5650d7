package import NIOCore

/// A connection that can have an unfinished frame.
package protocol FrameConnection: AnyObject {
    /// Whether the node reads from it. If not, a frame cannot be finished in time.
    var isReading: Bool { get }
    /// Closes the connection because of its unfinished frame.
    func abortFrame(_ reason: String)
}

/// The frames of all connections that have begun to arrive and are not complete.
///
/// Each has a time limit, and all together have a limit of bytes. Above it, the connection whose frame began first is
/// closed. Used on one event loop.
package final class PartialFrames {
    private struct Frame {
        let connection: any FrameConnection
        var bytes: Int
        var began: NIODeadline
    }

    private let eventLoop: any EventLoop
    private let limit: Int
    private let timeout: TimeAmount
    private var frames: [ObjectIdentifier: Frame] = [:]
    /// The bytes of all unfinished frames.
    package private(set) var bytes = 0
    private var nextCheck: Scheduled<Void>?

    /// - Parameters:
    ///   - limit: The bytes that all frames may hold together.
    ///   - timeout: The time for one frame, from its first byte to its last.
    package init(eventLoop: any EventLoop, limit: Int, timeout: TimeAmount) {
        self.eventLoop = eventLoop
        self.limit = limit
        self.timeout = timeout
    }

    /// Records how much of an unfinished frame a connection holds now.
    /// - Parameters:
    ///   - bytes: The bytes that have arrived, 0 if no frame is unfinished.
    ///   - isNew: Whether a frame was completed since the last call, so that this is another one.
    package func update(_ connection: any FrameConnection, bytes: Int, isNew: Bool) {
        // The usual case.
        if bytes == 0, frames.isEmpty { return }
        let id = ObjectIdentifier(connection)
        let former = frames[id]
        self.bytes += bytes - (former?.bytes ?? 0)
        guard bytes > 0 else {
            if former != nil { frames[id] = nil }
            return
        }
        let began = isNew ? nil : former?.began
        frames[id] = Frame(connection: connection, bytes: bytes, began: began ?? eventLoop.now)
        while self.bytes > limit, let oldest = frames.values.min(by: { $0.began < $1.began }) {
            end(oldest, "incomplete frames use more than \(limit) bytes, and its frame is the oldest")
        }
        scheduleCheck()
    }

    /// Forgets a connection that has closed.
    package func remove(_ connection: any FrameConnection) { update(connection, bytes: 0, isNew: false) }

    private func end(_ frame: Frame, _ reason: String) {
        remove(frame.connection)
        frame.connection.abortFrame(reason)
    }

    private func scheduleCheck() {
        guard nextCheck == nil, let oldest = frames.values.lazy.map(\.began).min() else { return }
        nextCheck = eventLoop.assumeIsolated().scheduleTask(deadline: oldest + timeout) { [weak self] in
            self?.expireLateFrames()
        }
    }

    private func expireLateFrames() {
        nextCheck = nil
        let now = eventLoop.now
        for (id, frame) in frames where frame.began + timeout <= now {
            if frame.connection.isReading {
                end(frame, "a frame was not complete within \(timeout.nanoseconds / 1_000_000_000) s")
            } else {
                frames[id]?.began = now
            }
        }
        scheduleCheck()
    }
}
