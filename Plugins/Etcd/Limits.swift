#if Etcd
import NIOCore

/// The bounds on what clients can make the gateway hold. `Limits.md` explains what happens at each.
struct Limits: Sendable {
    /// The number of open calls of one connection, and of all connections.
    var callsOfConnection = 4096
    var calls = 80_000
    /// The memory of commands that are incomplete or wait for their output, also after their client has left.
    var commandBytes = 160 << 20
    /// The memory of other requests that wait: for the node, for the worker, or in their stream.
    var readBytes = 48 << 20
    /// The memory of the calls without a valid user: see ``UnauthenticatedCalls``. It is a part of the limits above.
    var unauthenticatedBytes = 8 << 20
    /// The weight of the commands that are at the node: see ``CommandWindow``.
    var commandWeight = 128 << 20
    /// The size of unsent replies above which no further ones are made.
    var unsentBytesOfCall = 64 << 10
    var unsentBytesOfConnection = 32 << 20
    var unsentBytes = 128 << 20
    /// The encoded size of the list in one reply. See ``ReplyBudget``.
    var replyBytes = 128 << 20
    /// The size that a list may reach while an older one is unfinished, or the unsent replies are at their limit.
    var reducedReplyBytes: Int { replyBytes / 16 }
    /// The encoded size of all unfinished lists but the oldest. See ``UnfinishedLists``.
    var unfinishedBytes = 64 << 20
    /// The number of unfinished lists of one connection. With two, one list can overtake another, and a burst leaves
    /// memory for other clients.
    var listsOfConnection = 2
    /// The size of the events of one revision for one watch.
    var revisionBytes = 32 << 20
    /// The memory for watches. Each counts with its span and ``Limits/watchOverhead``.
    var watchBytesOfConnection = 48 << 20
    var watchBytes = 96 << 20
    /// The maximum number of pipelined HTTP/1 requests.
    var pipelinedRequests = 64
    /// The number of snapshots that are sent at a time.
    var snapshots = 4
    /// The number of frames of HTTP/2, other than data, that may wait for a client which reads nothing.
    var queuedFrames: Int { 3 * callsOfConnection + 1000 }
    /// The number of passwords that wait for their hash, of one connection and of the whole gateway.
    var passwordsOfConnection = 64
    var passwords = 1024

    /// The time after which reads, replies and watches let other work of the event loop go first.
    var timeSlice = TimeAmount.milliseconds(5)
    /// The time for which a request waits for the cluster if its client names none, and always in a stream or a lock.
    var timeout = TimeAmount.seconds(7)
    /// The time in which a request must be complete, and in which a client at its limit must read something.
    var stall = TimeAmount.seconds(30)
    /// The time in which a client must read something while the unsent replies of all connections are at their limit.
    /// It is short, because the large replies of other clients wait meanwhile.
    var stallAtCapacity = TimeAmount.seconds(2)
    /// The time after which an HTTP/1 connection without requests is closed.
    var idle = TimeAmount.minutes(10)

    /// The estimated memory of a call beside its requests, so that empty calls count too.
    static var callOverhead: Int { 2048 }
    /// The estimated memory of a watch beside its span.
    static var watchOverhead: Int { 512 }

    /// Returns the part of a common limit that may be filled when a connection asks for more memory.
    ///
    /// A third is kept for connections that hold little. Half of that is for single small requests, so that it is
    /// enough for every connection.
    static func share(of limit: Int, holding held: Int, adding bytes: Int) -> Int {
        held + bytes <= 2048 ? limit : held <= 64 << 10 ? limit - limit / 6 : limit - limit / 3
    }
}

/// The memory of waiting requests. Commands and reads are counted apart, so that neither keeps the other out.
struct RequestBytes {
    enum Kind { case commands, reads }

    var commands = 0
    var reads = 0

    subscript(kind: Kind) -> Int {
        get { kind == .commands ? commands : reads }
        set { if kind == .commands { commands = newValue } else { reads = newValue } }
    }
}
#endif
