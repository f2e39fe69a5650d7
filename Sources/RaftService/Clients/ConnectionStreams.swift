import DequeModule
import NIOCore
import RaftClient
import RaftCore

/// The streams of one client connection. Used on its event loop.
///
/// A stream gets one part for each request, so a reader that is slow holds none. If the client does not even read its
/// socket, no more parts are made for it. Parts are counted apart from other answers, which they must not crowd out.
final class ConnectionStreams {
    private typealias Part = StreamPart<[UInt8], [UInt8]>

    private struct Entry {
        let stream: any EncodedStream
        /// The share of the limits for streams that this one uses.
        let slots: Int
        /// The cursor that the client has; nil before the first part.
        var cursor: [UInt8]?
        /// The request that waits for the next part.
        var call: ClientCall?
    }

    /// The size of unsent parts above which a connection gets no more, in bytes.
    private static let unsentLimit = 256 << 10
    /// The number of streams that are retried each time capacity becomes available.
    private static let retriesAtOnce = 64
    /// The time without a finished write after which a client counts as not reading.
    private static let stall = TimeAmount.seconds(1)
    private static let shortestProgressInterval = TimeAmount.milliseconds(100)

    private let connection: ServerConnection
    private let hub: ClientConnections
    private let unsent: UnreadAnswers
    private var entries: [UInt64: Entry] = [:]
    /// The streams of a connection that has closed, until they are closed.
    private var ended: [Entry] = []
    private var lastNumber: UInt64 = 0
    private var slots = 0
    /// The streams that have a request and may have a part, for which there was no capacity.
    private var blocked: Deque<UInt64> = []
    /// The bytes of `unsent` that the connection has not passed to its socket yet.
    private var collected = 0
    /// The time when the socket has last taken parts, or had none to take.
    private var lastWrite = NIODeadline.distantPast
    private var nextProgress = NIODeadline.distantPast
    private var timer: Scheduled<Void>?
    /// The streams whose last cursor the connection waits for; nil until it is about to end.
    private var ending: Set<UInt64>?

    init(on connection: ServerConnection) {
        self.connection = connection
        hub = connection.hub
        unsent = UnreadAnswers(limit: Self.unsentLimit, all: hub.unsentParts)
    }

    // MARK: Requests

    func open(_ query: [UInt8], _ guarantee: ReadGuarantee, for call: ClientCall) {
        let needed = 1 + query.count >> 10
        do throws(RaftError) {
            guard slots + needed <= hub.limits.maximumStreams else {
                throw RaftError(.overloaded, "this connection has too many open streams: close some")
            }
            guard hub.streamSlots + needed <= hub.limits.maximumStreamsOfNode else {
                throw RaftError(.overloaded, "this node has too many open streams: close some, or ask another node")
            }
            let stream = try hub.service.openStream(query, guarantee) { [unsent] in unsent.hasFairCapacity }
            lastNumber += 1
            entries[lastNumber] = Entry(stream: stream, slots: needed, call: call)
            slots += needed
            hub.streamSlots += needed
            ask(lastNumber)
        } catch {
            call.answer(.error(error))
        }
    }

    func next(_ number: UInt64, for call: ClientCall) {
        guard let entry = entries[number] else {
            return call.answer(.error(RaftError(.cancelled, "stream \(number) is not open on this connection")))
        }
        guard entry.call == nil else {
            let message = "stream \(number) has a request without an answer: wait for it"
            return call.answer(.error(RaftError(.overloaded, message)))
        }
        entries[number]?.call = call
        ask(number)
    }

    /// - Parameter number: Nil for all streams that have a request.
    func requestProgress(_ number: UInt64?) {
        if let number { return entries[number]?.stream.requestProgress() ?? () }
        // This request costs the node far more than the client.
        guard hub.eventLoop.now >= nextProgress else { return }
        nextProgress = hub.eventLoop.now + Self.shortestProgressInterval
        for entry in entries.values where entry.call != nil { entry.stream.requestProgress() }
    }

    /// Has the cursors of the waiting streams moved on, once, because the client will resume them elsewhere.
    /// - Returns: Whether all of them were answered.
    func prepareForEnd() -> Bool {
        if let ending { return ending.isEmpty }
        let waiting = entries.filter { $0.value.call != nil }
        ending = Set(waiting.keys)
        for entry in waiting.values { entry.stream.requestProgress() }
        return waiting.isEmpty
    }

    /// Closes a stream. A request that waits for it is answered with `error`.
    func close(_ number: UInt64, with error: RaftError = .streamClosed) {
        guard let entry = entries.removeValue(forKey: number) else { return }
        ending?.remove(number)
        if blocked.count > 2 * entries.count + 64 { blocked = blocked.filter { entries[$0] != nil } }
        close(entry, with: error)
    }

    private func close(_ entry: Entry, with error: RaftError) {
        slots -= entry.slots
        hub.streamSlots -= entry.slots
        entry.stream.close()
        entry.call?.answer(.error(error))
    }

    /// Closes one stream after `end`, or returns false if none is left.
    func closeEndedStream() -> Bool {
        guard let entry = ended.popLast() else { return false }
        close(entry, with: .streamClosed)
        return true
    }

    /// Sends no more parts, because the connection has closed. Closing all streams at once could take too long.
    func end() {
        ended = Array(entries.values)
        entries = [:]
        blocked = []
        unsent.remove(collected)
        collected = 0
        timer?.cancel()
        timer = nil
    }

    // MARK: Parts

    private func ask(_ number: UInt64) {
        let bound = NIOLoopBound(self, eventLoop: hub.eventLoop)
        entries[number]?.stream.nextEncoded { [unsent, outbox = hub.outbox] result in
            // Counted here, because the state machine may make many parts before the event loop gets one.
            let size = (try? result.get().answer?.count) ?? 0
            unsent.add(size)
            outbox.run {
                unsent.remove(size)
                bound.value.received(result, of: number)
            }
        }
    }

    private func received(_ result: Result<Part, RaftError>, of number: UInt64) {
        guard let entry = entries[number], let call = entry.call else { return }
        let part: Part
        do { part = try result.get() } catch { return close(number, with: error) }
        let isLast = ending?.remove(number) != nil
        if !isLast, part.answer == nil, part.next != nil, part.next == entry.cursor {
            // The client would learn nothing, so its request keeps waiting.
            guard part.trigger == .immediate else { return ask(number) }
            blocked.append(number)
            return unsent.hasFairCapacity ? retry() : planCheck()
        }
        let sent = RemoteStreamPart(stream: number, answer: part.answer, next: part.next)
        let limit = connection.answers.maximumFrameLength
        guard sent.estimatedSize <= limit else {
            let message = "a part of the stream is larger than the \(limit) bytes that this client accepts"
            return close(number, with: RaftError(.tooLarge, message))
        }
        entries[number]?.cursor = part.next
        entries[number]?.call = nil
        if part.next == nil { close(number) }
        if timer == nil { lastWrite = hub.eventLoop.now }
        planCheck()
        unsent.add(sent.estimatedSize)
        collected += sent.estimatedSize
        call.answer(.streamPart(sent))
    }

    // MARK: Backpressure

    /// Records that the connection passes all collected parts to its socket.
    func willWrite(_ written: EventLoopFuture<Void>) {
        guard collected > 0 else { return }
        let bytes = collected
        collected = 0
        written.assumeIsolated().whenComplete { [self] _ in
            unsent.remove(bytes)
            lastWrite = hub.eventLoop.now
            retry()
        }
    }

    private func retry() {
        guard unsent.hasFairCapacity else { return }
        for _ in 0..<Self.retriesAtOnce {
            guard let number = blocked.popFirst() else { return }
            ask(number)
        }
    }

    /// Checks regularly, while parts are unsent or streams are blocked. Other connections may have used up the
    /// capacity.
    private func planCheck() {
        guard timer == nil else { return }
        timer = hub.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(100)) { [self] in
            timer = nil
            if unsent.isEmpty {
                lastWrite = hub.eventLoop.now
            } else if !hub.unsentParts.hasCapacity, hub.eventLoop.now - lastWrite > Self.stall {
                return connection.abortFrame("the client does not read its streams, and the send buffers are full")
            }
            if !unsent.isEmpty || !blocked.isEmpty { planCheck() }
            retry()
        }
    }
}
