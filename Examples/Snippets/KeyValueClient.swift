import RaftKeyValue

/// A client of the store needs no other import.
private func connect() throws -> KeyValueStore {
    let client = RaftClient(endpoints: [try RaftAddress("unix:client.sock")])
    let store = KeyValueStore(client)
    return store
}
