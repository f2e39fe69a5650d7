public import RaftClient
import RaftCore

extension KeyValueStore {
    /// Creates the store of a client. Its writes are applied exactly once, in a client session.
    ///
    /// Keep the store: each call of this initializer begins another session, and a cluster has a limited number.
    public init(_ client: RaftClient) { self.init(client.machine(KeyValueMachine.self)) }
}
