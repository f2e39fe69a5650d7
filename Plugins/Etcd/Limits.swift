#if Etcd
    import NIOCore

    /// The bounds on what clients can make the gateway hold. The README explains what happens at each.
    struct Limits: Sendable {
        /// The number of open calls of one connection, and of all connections.
        var callsOfConnection = 4096
        var calls = 1 << 17
        /// The size of requests that are incomplete, or that their stream has not taken yet.
        var receivedBytesOfConnection = 128 << 20
        var receivedBytes = 256 << 20
        /// The number and the size of requests that wait for the node. They count also after their client has left.
        /// Those that wait for the worker may have the same size again.
        var pendingRequests = 1 << 16
        var pendingBytes = 256 << 20
        /// The size of unsent replies above which no further ones are made.
        var unsentBytesOfCall = 64 << 10
        var unsentBytesOfConnection = 32 << 20
        var unsentBytes = 256 << 20
        /// The size of the items in the reply to one read.
        var replyBytes = 512 << 20
        /// The memory for watches. Each counts with its span and 256 bytes.
        var watchBytesOfCall = 32 << 20
        var watchBytes = 128 << 20

        /// The time for which a request is repeated if its client names none.
        var patience = TimeAmount.seconds(7)
        /// The time in which a request must be complete, and in which a client at its limit must read something.
        var stall = TimeAmount.seconds(30)
        /// The time after which an HTTP/1 connection without requests is closed.
        var idle = TimeAmount.minutes(10)
    }
#endif
