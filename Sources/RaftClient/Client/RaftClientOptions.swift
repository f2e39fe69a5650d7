public import RaftCore
package import RaftTracing

/// The settings of a `RaftClient`.
public struct RaftClientOptions: Hashable, Sendable {
    /// The expected cluster name (the setting `cluster`); nil to adopt the name from the first handshake.
    ///
    /// The client sends nothing to a node with another name. If all endpoints have another name, calls fail with
    /// *wrongCluster*.
    public var clusterName: String?
    /// The name of the state machine that the cluster must run, as in `StateMachineCodec.name`; nil for any. If a
    /// node runs another one, calls to it fail with *wrongMachine*, and nothing is sent.
    public var machine: String?
    /// The files with this client's certificate. With them, connections over TCP use TLS, and both sides prove that
    /// they belong to the same cluster. The client loads the files when it is created, and again when they change. Nil
    /// for plaintext TCP. Unix domain sockets never use TLS.
    public var tls: TLSFiles?
    /// The time limit for a call, including all attempts.
    public var timeout: Duration = .seconds(5)
    /// Whether calls go to the leader: directly, or through a member if the client cannot reach it. If not, they go to
    /// the given endpoints, and fail with *notLeader* there.
    public var followsLeader = true
    /// Whether a call is retried after all endpoints have failed.
    public var retries = true
    /// The time after which an unanswered query is retried on another endpoint. It doubles with each such attempt. A
    /// state machine with a `library`, such as SQLite, gets each query only once.
    ///
    /// A node that serves streams is checked at this interval. After three failed checks, the streams fail over to
    /// another node.
    public var attemptTimeout: Duration = .seconds(1)
    /// The initial backoff between rounds of attempts. It doubles after each round, up to `maximumBackoff`.
    public var initialBackoff: Duration = .milliseconds(20)
    /// The maximum backoff between rounds of attempts.
    public var maximumBackoff: Duration = .milliseconds(500)
    /// The maximum number of in-flight calls. Further calls fail with *overloaded*.
    ///
    /// The submitted commands of each session have this limit for themselves, and wait instead.
    public var maximumOperations = 65_536
    /// The trace for calls whose task has no trace of its own. Nil for none.
    package var trace: TraceContext?
    /// The limits of each connection.
    public var connection = ClientConnectionOptions()

    public init() {}
}
