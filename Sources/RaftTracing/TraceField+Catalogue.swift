extension TraceField {
    /// The description of a field for the documentation.
    package struct Description: Sendable {
        /// The key without the prefix `raft.`.
        package let key: String
        /// The type and the unit of the value.
        package let type: String
        /// The meaning of the field, in one line.
        package let meaning: String
    }

    /// The fields that events of this package can have.
    package static let catalogue: [Description] = [
        Description(key: "cluster", type: "text", meaning: "The name of the cluster. All events have it."),
        Description(key: "node", type: "number", meaning: "The node that recorded the event. All events have it."),
        Description(key: "identity", type: "text", meaning: "The identity of the cluster: 32 hexadecimal digits."),
        Description(
            key: "term", type: "number", meaning: "The term in which the event happened, or the term of the message."),
        Description(
            key: "role", type: "text", meaning: "leader, follower, candidate, preCandidate, learner or removed."),
        Description(key: "index", type: "number", meaning: "A log index."),
        Description(key: "peer", type: "number", meaning: "The other node."),
        Description(
            key: "address", type: "text",
            meaning: "An address, as in the settings file. Beside a caller, its IP address or its process."),
        Description(
            key: "caller", type: "text",
            meaning: "The URI and the common name in a client's certificate, its user id, or anonymous."),
        Description(key: "user", type: "text", meaning: "The user or the token by which a gateway knows a client."),
        Description(key: "operation", type: "text", meaning: "A client's call, without secrets or values."),
        Description(key: "reason", type: "text", meaning: "The reason, as a short phrase."),
        Description(
            key: "count", type: "number",
            meaning: "The number of entries, proposals, records, reads, sessions or rounds."),
        Description(key: "bytes", type: "number of bytes", meaning: "A size."),
        Description(key: "path", type: "text", meaning: "A file or directory."),
        Description(
            key: "message", type: "text", meaning: "The name of a message between nodes, or of a client's request."),
        Description(
            key: "state", type: "text",
            meaning: "The state of a peer (probe, replicate or snapshot) or of a lease (held or lost)."),
        Description(
            key: "outcome", type: "text",
            meaning: "The outcome of a client's request: done, rejected, unknown or committed."),
        Description(key: "span", type: "text", meaning: "The kind of a span."),
        Description(key: "parent", type: "text", meaning: "The parent span: 16 hexadecimal digits."),
        Description(key: "nanoseconds", type: "number of nanoseconds", meaning: "The duration."),
        Description(key: "module", type: "text", meaning: "A module that has its own trace level."),
        Description(key: "level", type: "text", meaning: "A trace level."),
    ]
}
