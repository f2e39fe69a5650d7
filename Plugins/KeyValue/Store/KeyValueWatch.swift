import RaftCore

extension KeyValueStore {
    /// Returns the changes of a key.
    /// - Parameter revision: The first revision that is wanted; nil for the changes after the loop has begun.
    public func watch(_ key: some KeyValueBytes, from revision: Revision? = nil) -> KeyValueWatch {
        watch(WatchRequest(.key(key.keyValueBytes), from: revision))
    }

    /// Returns the changes of the keys that begin with `prefix`.
    ///
    /// To keep a copy of these keys, read them, and watch from the revision after that of the result.
    /// - Parameter revision: The first revision that is wanted; nil for the changes after the loop has begun.
    public func watch(prefix: some KeyValueBytes, from revision: Revision? = nil) -> KeyValueWatch {
        watch(WatchRequest(.prefix(prefix.keyValueBytes), from: revision))
    }

    /// Returns the changes that a request asks for.
    public func watch(_ request: WatchRequest) -> KeyValueWatch {
        KeyValueWatch(updates: KeyValueWatch.Updates(store: self, request: request))
    }
}

/// The changes of some keys, each once and in the order of their revisions, also across a change of leader.
///
/// Each loop is a watch of its own, which ends with the loop. A slow loop costs no memory and delays no other. It
/// throws ``KeyValueError/Code/compacted`` if a change that it needs is no longer in the history: read the keys again
/// then. It throws a `RaftError` if its task is cancelled, or if the cluster cannot be reached.
public struct KeyValueWatch: AsyncSequence, Sendable {
    /// This watch with its events in whole revisions, so that a transaction is never seen in part.
    public let updates: Updates

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(updates: updates.makeAsyncIterator()) }

    /// An iterator over the events.
    public struct AsyncIterator: AsyncIteratorProtocol {
        var updates: Updates.AsyncIterator
        var events: ArraySlice<KeyValueEvent> = []

        public mutating func next() async throws -> KeyValueEvent? {
            while events.isEmpty {
                guard let update = try await updates.next() else { return nil }
                events = update.events[...]
            }
            return events.popFirst()
        }
    }

    /// The updates of a watch. The first one says that the watch has begun.
    ///
    /// A very large revision, which the node sends in parts, is gathered in memory and comes in one update.
    public struct Updates: AsyncSequence, Sendable {
        let store: KeyValueStore
        let request: WatchRequest

        public func makeAsyncIterator() -> AsyncIterator {
            let answers = store.cluster.stream(.watch(request), store.guarantee)
            return AsyncIterator(answers: answers.makeAsyncIterator(), reportsProgress: request.reportsProgress)
        }

        /// An iterator over the updates.
        public struct AsyncIterator: AsyncIteratorProtocol {
            var answers: RaftStream<KeyValueAnswer>.AsyncIterator
            let reportsProgress: Bool
            /// The events of a revision whose rest has not come yet.
            var incomplete: [KeyValueEvent] = []

            public mutating func next() async throws -> WatchUpdate? {
                while let update = try await nextPart() {
                    switch update {
                    case .created: return update
                    case .progress where incomplete.isEmpty: if reportsProgress { return update }
                    case .events(_, let through), .progress(let through):
                        incomplete += update.events
                        let count = incomplete.prefix { $0.revision <= through }.count
                        guard count > 0 else { continue }
                        defer { incomplete = Array(incomplete[count...]) }
                        return .events(Array(incomplete[..<count]), through: through)
                    }
                }
                return nil
            }

            private mutating func nextPart() async throws -> WatchUpdate? {
                let answer: KeyValueAnswer?
                do { answer = try await answers.next() } catch {
                    // The history that the watch was in is gone, and the reader must do what it does after compaction.
                    if error.code == .clusterReplaced { throw KeyValueError(.compacted, error.message) }
                    throw error.refusalOrSelf
                }
                guard let answer else { return nil }
                guard case .watch(let update) = answer else { throw RaftError.unexpectedReply }
                return update
            }
        }
    }
}
