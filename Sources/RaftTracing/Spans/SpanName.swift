/// The name of a span, with a description of what the span covers.
package struct SpanName: Hashable, Sendable {
    /// The relation of a span to other processes, as defined by OpenTelemetry.
    package enum Kind: String, Sendable {
        /// The span waits for another process.
        case client
        /// The span handles a request of another process.
        case server
        /// The span is within one process.
        case `internal`
    }

    /// The name, such as `raft.persist`. It never changes its meaning.
    package let name: String
    package let kind: Kind
    /// The keys of the fields that the span can have, without `raft.` and separated by spaces.
    package let fields: String
    /// The part of the work that the span covers, in one sentence.
    package let meaning: String
    /// Whether the span belongs to a request. Only some requests are traced, but all other spans are, because they are
    /// rare.
    package let isRequest: Bool

    @usableFromInline
    init(_ name: String, kind: Kind, fields: String, isRequest: Bool = false, _ meaning: String) {
        self.name = name
        self.kind = kind
        self.fields = fields
        self.isRequest = isRequest
        self.meaning = meaning
    }

    /// Creates the name of a span that a plugin records. The plugin's guide describes it.
    package init(ofPlugin name: String, kind: Kind) { self.init(name, kind: kind, fields: "", "") }

    /// All spans that nodes and clients record, in the order in which a write causes them.
    package static let all: [SpanName] = [
        .command, .call, .serve, .propose, .forward, .persist, .replicate, .commit, .apply, .read, .confirm, .answer,
        .election, .vote, .change, .snapshot, .sendSnapshot, .installSnapshot,
    ]

    package static let command = SpanName(
        "raft.command", kind: .internal, fields: "outcome", isRequest: true,
        "A command of raftctl, including all its calls.")
    package static let call = SpanName(
        "raft.call", kind: .client, fields: "message outcome", isRequest: true,
        "A call of a client, from the first attempt to the outcome.")
    package static let serve = SpanName(
        "raft.serve", kind: .server, fields: "message outcome index", isRequest: true,
        "A client's request on a node, from the request's frame to the response.")
    package static let propose = SpanName(
        "raft.propose", kind: .internal, fields: "outcome", isRequest: true,
        "A proposal in this process, from the call of `Raft.propose` to its outcome.")
    package static let forward = SpanName(
        "raft.forward", kind: .internal, fields: "peer count",
        "The moment at which a node that does not lead sends a batch of commands to the leader.")
    package static let persist = SpanName(
        "raft.persist", kind: .internal, fields: "index count term",
        "A batch of entries on a node, from the log in memory until it is durable.")
    package static let replicate = SpanName(
        "raft.replicate", kind: .client, fields: "peer index count term",
        "An AppendEntries message, until the peer acknowledges its entries.")
    package static let commit = SpanName(
        "raft.commit", kind: .internal, fields: "index count term",
        "A batch of entries on the leader, from its log until a quorum has it.")
    package static let apply = SpanName(
        "raft.apply", kind: .internal, fields: "index",
        "Committed entries on a node, until its state machine has applied them.")
    package static let read = SpanName(
        "raft.read", kind: .internal, fields: "outcome", isRequest: true,
        "A read in this process, from the call of `Raft.read` to its result.")
    package static let confirm = SpanName(
        "raft.confirm", kind: .internal, fields: "outcome",
        "A read that waits for its guarantee: a lease, a round of heartbeats or the leader's index.")
    package static let answer = SpanName(
        "raft.answer", kind: .server, fields: "peer message term",
        "A node that handles a message for which a traced read of another node waits.")
    package static let election = SpanName(
        "raft.election", kind: .internal, fields: "term outcome",
        "An election campaign, from the first pre-vote until it is won or ends.")
    package static let vote = SpanName(
        "raft.vote", kind: .server, fields: "peer message term",
        "A node that answers a candidate, including its write to disk.")
    package static let change = SpanName(
        "raft.change", kind: .internal, fields: "outcome",
        "A membership change, from the call until the new configuration is committed.")
    package static let snapshot = SpanName(
        "raft.snapshot", kind: .internal, fields: "index outcome",
        "The creation of a snapshot, until it is durable.")
    package static let sendSnapshot = SpanName(
        "raft.snapshot.send", kind: .client, fields: "peer index outcome",
        "The transfer of a snapshot to a peer, until the peer has installed it.")
    package static let installSnapshot = SpanName(
        "raft.snapshot.install", kind: .server, fields: "peer index outcome",
        "The receipt of a snapshot from the leader, until the state machine has its state.")
}

extension SpanName {
    /// The table of all spans in Markdown.
    package static var markdown: String {
        var text = "| span | kind | fields | covers |\n|---|---|---|---|\n"
        for name in all {
            let fields = name.fields.split(separator: " ").map { "`\($0)`" }.joined(separator: " ")
            text += "| `\(name.name)` | \(name.kind) | \(fields) | \(name.meaning) |\n"
        }
        return text
    }
}
