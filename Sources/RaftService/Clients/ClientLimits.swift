import RaftClient
package import RaftCore
import RaftNetwork
import RaftTracing

/// The limits and permissions of the client listener. Each property says what happens when its limit is reached.
package struct ClientLimits: Hashable, Sendable {
    /// The memory for unanswered requests, and for incomplete frames, unless four of the largest frames need more.
    static var usualRequestBytes: Int { 64 << 20 }
    /// The estimated memory of a request beside its frame, so that empty requests count too.
    static var requestOverhead: Int { 1024 }
    /// The number of requests for status, members or metrics that fill a connection's `maximumInFlight`. A report
    /// costs the node about a hundred times more than a request for it costs the client.
    static var reportsInFlight: Int { 16 }
    /// The time in which a client must read an answer while those of all connections are at `maximumUnreadBytes`. It is
    /// short, because the queries of other clients fail meanwhile.
    static var readTimeoutAtCapacity: Duration { .seconds(2) }

    /// The maximum number of connected clients. Further clients get an error and are closed. A few more slots are
    /// reserved for operators.
    package var maximumConnections = 4096
    /// The maximum number of connections, including those without a hello and those that are being rejected. Further
    /// connections are closed, and only the log says why. See also `effectiveSockets`.
    package var maximumSockets = Int.max
    /// The maximum number of unanswered requests per connection. When it is reached, the node stops reading from the
    /// connection. A large request counts once for each 4 KiB. A request for status, members or metrics counts as a
    /// sixteenth of the limit.
    package var maximumInFlight = 4096
    /// The maximum memory of all unanswered requests together, in bytes. Further requests are rejected as overloaded.
    ///
    /// Reads have half as much again, for themselves. The last quarter of either limit is for connections with few
    /// unanswered requests.
    package var maximumRequestBytes: Int
    /// The time that all unanswered commands together may take, by `CommandTraits.maximumDuration`. A further slow
    /// command waits until its connection is scheduled, and the connection is not read meanwhile.
    package var slowCommandTime = Duration.milliseconds(400)
    /// The maximum number of queries of one connection that a member relays at a time. Further ones wait there.
    package var maximumRelayedQueries = 4
    /// The time for which the requests of all connections may keep the driver's thread in a row (rule P6).
    package var timeSlice = RaftOptions().timeSlice
    /// The maximum number of client sessions that one client uses, over all its connections. Further sessions are
    /// rejected as overloaded. A client is a process on this host, or a host over TCP.
    package var maximumSessions = 1024
    /// The maximum number of open streams per connection, and of all connections together. Further streams are rejected
    /// as overloaded. A stream with a large query counts once for each KiB.
    package var maximumStreams = 16_384
    package var maximumStreamsOfNode = 65_536
    /// The greatest frame length in bytes. The connection is closed when a longer frame begins.
    package var maximumFrameBytes: Int
    /// The maximum size of all incomplete frames together, in bytes. When it is exceeded, the connection with the
    /// oldest incomplete frame is closed.
    package var maximumUnfinishedBytes: Int
    /// How long a frame may take to arrive completely. Then its connection is closed.
    package var frameTimeout: Duration = .seconds(30)
    /// The size of unsent answers, in bytes, at which the node stops reading from a connection. Its pending queries
    /// then fail as overloaded.
    package var pausingUnsentBytes = 4 << 20
    /// The size of unsent answers, in bytes, at which a connection is closed, because its client reads too slowly.
    package var maximumUnsentBytes = 256 << 20
    /// The maximum size of unsent answers of all connections together, in bytes. Further queries fail as overloaded,
    /// and connections that take no answers are closed. Outputs have half as much again, and are then dropped.
    ///
    /// The parts of streams have the same capacity again. When it is used up, connections that take none are closed.
    package var maximumUnreadBytes = 64 << 20
    /// How long a client may take to send its hello. Then its connection is closed.
    package var helloTimeout: Duration = .seconds(5)
    /// How long a trace level stays that a client has raised.
    package var traceLevelTimeout: Duration = .seconds(600)
    /// How long `ClientServer.shutdown` waits for pending answers.
    package var drainTimeout: Duration = .seconds(5)
    /// Users that may connect to a Unix domain socket besides the node's own and root (rule N3).
    package var allowedUserIDs: [UInt32] = []
    /// Whether clients are served over plaintext TCP, which proves no identity (rule N3).
    package var allowInsecureTCP = false
    /// The mode of a socket file. `allowedUserIDs` also decides who may connect.
    package var fileMode: UInt32 = 0o600

    /// Creates limits for commands of this size.
    /// - Parameter maximumCommandBytes: The value in `RaftOptions`.
    package init(maximumCommandBytes: Int = 4 << 20) {
        maximumFrameBytes = maximumCommandBytes + ClientProtocol.margin
        maximumUnfinishedBytes = max(Self.usualRequestBytes, 4 * maximumFrameBytes)
        maximumRequestBytes = maximumUnfinishedBytes
    }

    /// Creates limits for a node with these options.
    package init(_ options: RaftOptions) {
        self.init(maximumCommandBytes: options.maximumCommandBytes)
        maximumSessions = max(1, options.maximumSessions / 4)
        timeSlice = options.timeSlice
    }

    /// `maximumSockets`, but never more than twice `maximumConnections`.
    var effectiveSockets: Int { min(2 * maximumConnections, maximumSockets) }

    /// Returns the options of a listener with these limits.
    ///
    /// TLS admits each certificate of the cluster: the protocol tells a rejected client the reason, and each request
    /// says which role it needs.
    func listenerOptions(certificates: Certificates?, tracer: RaftTracer, tally: ClientCounters) -> Listener.Options {
        var options = Listener.Options(
            names: ("a client", "clients"), overflow: .reject(advice: "close some, or use another node"))
        // Rejected connections stay open until the client has read the reason, so their number is limited too.
        options.sockets.maximumConnections = effectiveSockets
        options.sockets.throttlesUntilHello = true
        options.sockets.certificates = certificates
        options.sockets.allowInsecureTCP = allowInsecureTCP
        options.sockets.allowedUserIDs = allowedUserIDs
        options.sockets.fileMode = fileMode
        options.sockets.tracer = tracer
        options.onRejection = { tally.countRejectedConnection() }
        return options
    }
}
