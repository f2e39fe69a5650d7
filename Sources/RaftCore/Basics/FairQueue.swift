import DequeModule

/// A queue that serves clients round robin, so that a client with many requests delays another by only one of them.
///
/// The elements of one client keep their order. The queue itself has no limit: its owner must bound it.
public struct FairQueue<Client: Hashable, Element> {
    private var queues: [Client: Deque<Element>] = [:]
    /// The clients that have elements, the next one first.
    private var rotation: Deque<Client> = []

    /// The number of elements of all clients.
    public private(set) var count = 0

    /// Creates an empty queue.
    public init() {}

    /// Whether no client has an element.
    public var isEmpty: Bool { rotation.isEmpty }

    /// Returns whether a client has an element.
    public func contains(_ client: Client) -> Bool { !rotation.isEmpty && queues[client] != nil }

    /// Returns whether ``popFirst(where:)`` would return an element.
    public func canPop(where isReady: (Element) -> Bool) -> Bool { queues.values.contains { isReady($0[0]) } }

    /// Adds an element behind the others of its client.
    public mutating func append(_ element: Element, for client: Client) {
        if !contains(client) { rotation.append(client) }
        queues[client, default: []].append(element)
        count += 1
    }

    /// Removes and returns the oldest element of the next client; nil if no client has one that is ready.
    /// - Parameter isReady: Gets the oldest element of a client. If it returns false, that client is skipped in this
    ///   round.
    public mutating func popFirst(where isReady: (Element) -> Bool = { _ in true }) -> Element? {
        for _ in rotation.indices {
            let client = rotation.removeFirst()
            guard let place = queues.index(forKey: client), isReady(queues.values[place][0]) else {
                rotation.append(client)
                continue
            }
            let element = queues.values[place].removeFirst()
            if queues.values[place].isEmpty { queues.remove(at: place) } else { rotation.append(client) }
            count -= 1
            return element
        }
        return nil
    }
}

extension FairQueue: Sendable where Client: Sendable, Element: Sendable {}
