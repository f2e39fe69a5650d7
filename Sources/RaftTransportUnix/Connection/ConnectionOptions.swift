import RaftCore

/// Limits and times of connections between members, whatever carries them.
package struct ConnectionOptions: Sendable {
    /// The bytes of entries that may wait for one connection. More are dropped, and Raft retransmits them.
    package var queueBytes = 64 << 20
    /// The bytes of other messages that may wait for one connection.
    package var urgentQueueBytes = 4 << 20
    /// The bytes that are written at a time: a heartbeat waits no longer than for these (rule P6).
    package var writeBytes = 128 << 10
    /// The number of connections from other nodes that are open at a time.
    package var maximumConnections = 1024
    /// The time from the start of a connection to the other end's hello.
    package var handshakeTimeout = Duration.seconds(5)
    /// The time for which a handshake waits for the probes of its sender's addresses (rule N6). It must be shorter than
    /// `handshakeTimeout`, or a peer whose addresses drop all packets could never connect.
    var verificationTimeout = Duration.seconds(1)
    /// The backoff after the first failed attempt to connect. It doubles with each further one (rule P5).
    package var shortestPause = Duration.milliseconds(20)
    package var longestPause = Duration.seconds(1)
    /// The time that an attempt to connect still gets once its peer is known to be up. It must be shorter than two
    /// election timeouts, after which the peer rejects the commands that it cannot forward (rule W9).
    var attemptGrace = Duration.milliseconds(100)
    /// The bytes of unfinished messages that all connections may hold together, beside one of the largest size. If they
    /// hold more, the connection is closed whose message began first.
    var unfinishedBytes = 64 << 20
    /// The time in which a frame of at most 1 MiB must arrive.
    var frameTimeout = Duration.seconds(30)
    /// Whether discovery can find the nodes of this transport.
    var supportsDiscovery = true
    /// Returns the problems of the provider, for the status.
    var problems: @Sendable () -> [RaftProblem] = { [] }

    package init() {}
}
