import RaftCore

/// The streams of a client, and the connections that carry them. Use it only on the client's event loop.
final class OpenStreams {
    private var streams: [UInt64: ClientStream] = [:]
    private var links: [ObjectIdentifier: StreamLink] = [:]
    private var isClosed = false

    func open(_ id: UInt64, query: [UInt8], _ guarantee: ReadGuarantee, router: ClientRouter) {
        if !isClosed { streams[id] = ClientStream(id, query: query, guarantee, router: router) }
    }

    func next(_ id: UInt64, _ reader: @escaping ClientStream.Reader) {
        guard let stream = streams[id] else { return reader(.failure(isClosed ? .clientClosed : .streamClosed)) }
        stream.next(reader)
    }

    func requestProgress(_ id: UInt64) { streams[id]?.requestProgress() }

    func close(_ id: UInt64) { streams.removeValue(forKey: id)?.close(.streamClosed) }

    /// Closes all streams, because the client is closed.
    func close() {
        isClosed = true
        let open = streams.values
        streams = [:]
        for stream in open { stream.close(.clientClosed) }
    }

    /// Returns the link of `connection`. It exists as long as it has a stream.
    func link(on connection: ClientConnection, _ route: ClientRoute, router: ClientRouter) -> StreamLink {
        let key = ObjectIdentifier(connection)
        let link = links[key] ?? StreamLink(connection, route, router: router) { [self] in links[key] = nil }
        links[key] = link
        return link
    }
}
