public import RaftMembership

/// An element of ``RaftOutputs``.
public enum OutputEvent<Output: Sendable>: Sendable {
    /// The node has applied the command at this index, with this output. Reads see its effects.
    case output(Output, at: LogIndex)
    /// Outputs are missing here, because the reader was too slow, the node has installed a snapshot, or its state
    /// machine has halted. Read the state again.
    case gap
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

    init(nextBatch: @escaping @Sendable () async -> [OutputEvent<Output>]?) { self.nextBatch = nextBatch }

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

    private func dropping(through last: LogIndex) -> RaftOutputs {
        RaftOutputs {
            while let batch = await nextBatch() {
                let first = batch.firstIndex { if case .output(_, let index) = $0 { index > last } else { true } }
                if let first { return first == 0 ? batch : Array(batch[first...]) }
            }
            return nil
        }
    }

    /// Returns these outputs in another type. An output that cannot be converted becomes a gap.
    package func converted<Other>(by convert: @escaping @Sendable (Output) throws -> Other) -> RaftOutputs<Other> {
        RaftOutputs<Other> {
            await nextBatch()?.map { event in
                guard case .output(let output, let index) = event else { return .gap }
                do { return .output(try convert(output), at: index) } catch { return .gap }
            }
        }
    }
}
