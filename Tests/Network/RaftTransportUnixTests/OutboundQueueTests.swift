import NIOCore
import RaftMembership
import Testing

@testable import RaftCore
@testable import RaftTransportUnix

@Suite("The outbound queue")
struct OutboundQueueTests {
    private func batch(_ index: LogIndex) -> EntryBatch {
        var builder = EntryBatchBuilder(firstIndex: index)
        builder.append(.command, term: 1, payload: [UInt8](repeating: 1, count: 1000))
        return builder.finish()
    }

    private func envelope(_ entries: EntryBatch) -> Envelope {
        Envelope(
            from: Member(id: 1, incarnation: 1), to: Member(id: 2, incarnation: 1),
            message: .appendEntries(
                AppendEntries(
                    term: 1, attempt: 1, sequence: 1, previous: LogID(term: 1, index: entries.firstIndex.previous),
                    leaderCommit: .zero, entries: entries)))
    }

    @Test("Frames are sent in order, however many wait, and the total size is correct")
    func order() {
        var queue = OutboundQueue(urgentBytes: 1 << 20, bulkBytes: 64 << 20)
        queue.window = nil
        var taken = 0
        for number in 0..<5000 as Range<UInt64> {
            let isQueued = queue.append(envelope(batch(LogIndex(number + 1))))
            #expect(isQueued)
            // There are always two waiting messages.
            guard number >= 2 else { continue }
            var buffer = ByteBuffer()
            taken += queue.drain(into: &buffer, limit: 1)
            #expect(buffer.readableBytes > 1000)
        }
        #expect(taken == 4998 && queue.count == 2)
        #expect(queue.bytes == 2 * FrameEncoder.estimatedSize(of: envelope(batch(1))))
        var buffer = ByteBuffer()
        taken = queue.drain(into: &buffer, limit: .max)
        #expect(taken == 2 && queue.isEmpty && queue.bytes == 0)
        taken = queue.drain(into: &buffer, limit: .max)
        #expect(taken == 0)
    }

    @Test("The memory of sent frames is freed, even if others still wait")
    func memory() {
        var queue = OutboundQueue(urgentBytes: 1 << 20, bulkBytes: 64 << 20)
        queue.window = nil
        weak var storage: EntryBatch.Storage?
        do {
            let first = batch(1)
            storage = first.storage
            _ = queue.append(envelope(first))
        }
        _ = queue.append(envelope(batch(2)))
        #expect(storage != nil)
        var buffer = ByteBuffer()
        _ = queue.drain(into: &buffer, limit: 1)
        #expect(queue.count == 1)
        #expect(storage == nil)
    }
}
