import DequeModule
import NIOCore
import RaftClient
import RaftCore

/// The answers of one client connection that its socket has not been given yet. Used on its event loop.
///
/// The payload of an answer counts in `UnreadAnswers` until the socket has sent it, or it is dropped. Meanwhile the
/// answer is in one of three places: postponed, encoded, or in a write. Whichever it leaves last gives its bytes back.
final class AnswerBuffer {
    /// An answer, with the size of its payload.
    struct Answer {
        let response: ClientResponse
        let id: UInt64
        let size: Int
    }

    /// The size up to which a command's output is delivered even while clients have too many unread answers.
    private static let smallOutputBytes = 1024
    /// The capacity up to which a buffer is kept for the next write.
    private static let reusedCapacity = 32 << 10
    /// The number of characters of an error's message that fit into the smallest frame limit that a client may have.
    private static let shortMessageLength = 200

    /// The greatest frame length that the client accepts.
    @exclusivity(unchecked) var maximumFrameLength = ClientProtocol.maximumHandshakeLength
    private let unread: UnreadAnswers
    /// The unread answers of all connections together.
    private let allUnread: UnreadAnswers

    // Each request uses these variables. As in `ServerConnection`, exclusivity needs no check at run time.

    @exclusivity(unchecked) private var frames = ByteBuffer()
    /// The sum of the sizes of the answers in `frames`.
    @exclusivity(unchecked) private var payloadBytes = 0
    /// The answers for whose encoding there was no time, oldest first.
    @exclusivity(unchecked) private var postponed: Deque<Answer> = []

    init(unread: UnreadAnswers, of all: UnreadAnswers) {
        self.unread = unread
        allUnread = all
    }

    /// The size of the frames that wait for the next write.
    var encodedBytes: Int { frames.readableBytes }

    var hasPostponed: Bool { !postponed.isEmpty }

    var isEmpty: Bool { postponed.isEmpty && frames.readableBytes == 0 }

    // MARK: Adding

    /// Counts the payload of a response as unread, and returns its size.
    ///
    /// A command's output can neither wait nor be requested again. Without capacity for it, an error replaces it.
    @inline(__always)
    func count(_ response: inout ClientResponse) -> Int {
        if case .output(let bytes, _) = response.kind, bytes.count > Self.smallOutputBytes,
            !allUnread.hasCapacityForOutputs
        {
            let message = "the command was applied, but its output was dropped: clients have too many unread answers"
            response = ClientResponse(.error(RaftError(.outputLost, message)))
        }
        switch response.kind {
        // These bytes were counted when they were made.
        case .bytes(let bytes): return bytes.count
        case .output(let bytes, _), .reply(let bytes):
            unread.add(bytes.count)
            return bytes.count
        default: return 0
        }
    }

    func postpone(_ answer: Answer) { postponed.append(answer) }

    func popPostponed() -> Answer? { postponed.popFirst() }

    /// Encodes an answer, or an error if it is larger than the client accepts.
    /// - Parameter size: The result of `count`.
    @inline(__always)
    func append(_ response: ClientResponse, id: UInt64, size: Int) {
        payloadBytes += size
        let before = frames.writerIndex
        ClientFrameEncoder.append(response, id: id, to: &frames)
        // The length of a frame is known only after encoding. It does not count its own four bytes.
        if frames.writerIndex - before - 4 > maximumFrameLength {
            frames.moveWriterIndex(to: before)
            ClientFrameEncoder.append(ClientResponse(.error(shortened(response))), id: id, to: &frames)
        }
    }

    func append(_ hello: ServerHello) { ClientFrameEncoder.append(hello, to: &frames) }

    /// Returns the error that a client gets if the response is larger than it accepts.
    private func shortened(_ response: ClientResponse) -> RaftError {
        guard case .error(let error) = response.kind else {
            let message = "the answer is larger than the \(maximumFrameLength) bytes that this client accepts"
            if case .output = response.kind { return RaftError(.outputLost, "the command was applied, but \(message)") }
            return RaftError(.tooLarge, message, outcome: .committed)
        }
        var short = RaftError(error.code, String(error.message.prefix(Self.shortMessageLength)), outcome: error.outcome)
        short.refusalValue = error.refusalValue
        return short
    }

    // MARK: Removing

    /// Removes the frames for a write. Their answers count as unread until `written` completes.
    func takeFrames(until written: EventLoopFuture<Void>) -> ByteBuffer {
        let size = exchange(&payloadBytes, with: 0)
        written.whenComplete { [unread] _ in unread.remove(size) }
        return exchange(&frames, with: ByteBuffer())
    }

    /// Keeps the memory of frames that were written for the next ones, unless it is large or those have begun.
    func reuse(_ written: inout ByteBuffer) {
        guard frames.capacity == 0, written.capacity <= Self.reusedCapacity else { return }
        // This allocates only if the channel still needs the bytes.
        written.clear()
        frames = written
    }

    /// Removes the frames for the last write, with a goodbye at their end. Their answers count as unread until
    /// `dropAll`.
    func takeFrames(endingWith goodbye: Goodbye) -> ByteBuffer {
        ClientFrameEncoder.append(goodbye, to: &frames)
        return exchange(&frames, with: ByteBuffer())
    }

    func dropPostponed() {
        while let answer = postponed.popFirst() {
            unread.remove(answer.size)
        }
    }

    /// Drops all answers, because the connection has closed.
    func dropAll() {
        frames = ByteBuffer()
        dropPostponed()
        unread.remove(payloadBytes)
        payloadBytes = 0
    }
}
