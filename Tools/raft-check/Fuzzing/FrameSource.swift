import RaftClient
import RaftCore
import RaftTesting

/// A source of valid frames of a protocol.
protocol FrameSource {
    /// Updates the current terms and indices of the cluster.
    mutating func update(with status: RaftStatus)
    /// Returns the first frame of a connection, or an empty array if the protocol has no handshake.
    func hello(for node: RaftStatus, on connection: Int) -> [UInt8]
    /// Returns a random frame for a node.
    func frame(for node: RaftStatus, on connection: Int, using random: inout SeededRandom) throws -> [UInt8]
    /// Returns the effect that a modified frame can have on a correct cluster.
    func consequence(of frame: [UInt8]) -> FrameConsequence
}

/// The effect that a frame can have on a correct cluster.
enum FrameConsequence {
    /// The node closes the connection.
    case unreadable
    /// The frame has no effect on other nodes or clients.
    case harmless
    /// The leader can lose its leadership, or a node must ask the others before it takes part again. Such frames are
    /// rare.
    case costsElection
    /// The frame does harm that the sender has the right to do, or that Raft cannot prevent. Such frames are not
    /// sent.
    case harmful
}
