public import RaftMembership

/// An element of ``RaftOutputs``.
public enum OutputEvent<Output: Sendable>: Sendable {
    /// The node has applied the command at this index, with this output. Reads see its effects.
    case output(Output, at: LogIndex)
    /// Outputs are missing here, because the reader was too slow, the node has installed a snapshot, or its state
    /// machine has halted. Read the state again.
    case gap

    /// The index of the output; nil for a gap.
    var index: LogIndex? { if case .output(_, let index) = self { index } else { nil } }
}

extension OutputEvent: Equatable where Output: Equatable {}

/// The outputs of the commands that one node applies, in log order. Refused commands have none.
///
/// The sequence begins when you get it from ``RaftNode/outputs``, and finishes when the node is shut down, the task is
/// cancelled, or its service is shut down gracefully. To follow a state, get both from
/// ``RaftNode/readWithOutputs(_:)``.
///
/// A reader that is more than 16,384 outputs behind gets a ``OutputEvent/gap``, so it never delays the node. In a
/// daemon, where outputs are bytes, so does one that is 16 MiB behind. Iterate over a sequence only once.
public struct RaftOutputs<Output: Sendable>: AsyncSequence, Sendable {
    /// Returns the next events, which are at least one; nil at the end.
    package let nextBatch: @Sendable () async -> [OutputEvent<Output>]?
    /// Makes the feed keep the outputs after an index, which these outputs must all have.
    let beginHistory: @Sendable (LogIndex) -> Void
    /// Returns a new sequence of the outputs after an index; nil if the feed's history lacks some.
    let replay: @Sendable (LogIndex) -> RaftOutputs?
    /// The last entry that the read has seen, for the outputs of `readWithOutputs`. Otherwise zero.
    package var start = LogIndex.zero

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(nextBatch: nextBatch) }

    /// The iterator over outputs.
    public struct AsyncIterator: AsyncIteratorProtocol {
        fileprivate let nextBatch: @Sendable () async -> [OutputEvent<Output>]?
        fileprivate var batch: ArraySlice<OutputEvent<Output>> = []

        public mutating func next() async -> OutputEvent<Output>? {
            if batch.isEmpty { batch = ArraySlice(await nextBatch() ?? []) }
            defer { if batch.isEmpty { batch = [] } }
            return batch.popFirst()
        }
    }

    /// Reads an on-disk state, and returns the result with those of these outputs that come after it.
    /// - Parameter read: Returns a value and the last entry that it has seen; nil if it must be retried.
    package func after<Value>(
        _ read: () async throws -> (value: Value, index: LogIndex)?
    ) async throws -> (value: Value, outputs: RaftOutputs) {
        for _ in 0..<100 {
            if let (value, index) = try await read() { return (value, dropping(through: index)) }
        }
        throw RaftError(.overloaded, "the read conflicted repeatedly with commits of the state: retry")
    }

    /// Returns those of these outputs that come after `last`, which becomes their `start`.
    package func dropping(through last: LogIndex) -> RaftOutputs {
        let nextLater: @Sendable () async -> [OutputEvent<Output>]? = {
            while let batch = await nextBatch() {
                let first = batch.firstIndex { $0.index.map { $0 > last } ?? true }
                if let first { return first == 0 ? batch : Array(batch[first...]) }
            }
            return nil
        }
        return RaftOutputs(nextBatch: nextLater, beginHistory: beginHistory, replay: replay, start: last)
    }

    /// Makes the node keep its latest outputs, from these on until the next gap. Call it on the outputs of a read,
    /// before you take any.
    package func keepHistory() { beginHistory(start) }

    /// Returns a new sequence of the outputs after `index`. Call it on the outputs of a read.
    /// - Returns: Nil if the node has not kept them all, or if the read has not seen that entry. The read was
    ///   linearizable, so no member can have given such an index to a reader.
    package func resumed(after index: LogIndex) -> RaftOutputs? { index <= start ? replay(index) : nil }

    /// Returns these outputs in another type. An output that cannot be converted becomes a gap.
    package func converted<Other>(by convert: @escaping @Sendable (Output) throws -> Other) -> RaftOutputs<Other> {
        let nextConverted: @Sendable () async -> [OutputEvent<Other>]? = {
            await nextBatch()?.map { event in
                guard case .output(let output, let index) = event else { return .gap }
                do { return .output(try convert(output), at: index) } catch { return .gap }
            }
        }
        return RaftOutputs<Other>(
            nextBatch: nextConverted, beginHistory: beginHistory,
            replay: { [replay] in replay($0)?.converted(by: convert) }, start: start)
    }
}
