import RaftCore

/// The items of a range, in pages of at most ``KeyValueLimits/pageBytes`` that all show the same revision.
///
/// A page is read when the loop asks for it, so neither the node nor the reader holds more than one. Writes go on
/// meanwhile. There is at least one page, which may be empty. Each has the `revision` and the `count` of the first.
///
/// The loop throws ``KeyValueError/Code/compacted`` if the revision is compacted before the last page is read.
public struct KeyValuePages: AsyncSequence, Sendable {
    let store: KeyValueStore
    let request: RangeRequest

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(store: store, request: request) }

    /// An iterator over the pages.
    public struct AsyncIterator: AsyncIteratorProtocol {
        let store: KeyValueStore
        var request: RangeRequest?
        var first: (revision: Revision, count: Int)?

        public mutating func next() async throws -> RangeResult? {
            guard let request = request.take() else { return nil }
            var page: RangeResult
            do {
                page = try await store.page(request)
            } catch KeyValueError.Code.futureRevision where first != nil {
                // A stale read has reached a member that is behind the one that gave the first page.
                page = try await store.reading(.linearizable).page(request)
            }
            let first = first ?? (page.revision, page.count)
            (page.revision, page.count) = first
            self.first = first
            self.request = request.next(after: page)
            return page
        }
    }
}
