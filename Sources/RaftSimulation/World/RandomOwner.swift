package import RaftTesting

/// The kinds of objects that have their own random numbers in a simulation.
package enum RandomOwner: UInt64 {
    case cluster = 1
    /// A link, identified by its ends.
    case link
    /// A part of one process, identified by the node and its start time.
    case process, disk, machine
    /// The faults and restarts of a node.
    case server
    case client, administrator
    /// The time that a process listens before it begins.
    case start
    /// The errors of the clocks.
    case clocks
    /// A client's use of sessions.
    case session
    /// The visits and messages of a confused node.
    case confusedNode
    /// The plan of a run, and of each of its features.
    case plan
    /// An actor of a workload.
    case actor
    /// The database of one process.
    case database
    /// The choices within one fault against a state.
    case stateFaults
    /// The files and rounds of discovery of one process's supervisor.
    case supervisor
    /// The core, the lasting faults and the victims of phase 2.
    case phases
    /// The client that sends bursts.
    case bursts
}

extension SeededRandom {
    /// Creates the generator of one object in a simulation. It does not depend on other objects, so leaving one out
    /// does not change the random choices of the rest.
    package init(seed: UInt64, of owner: RandomOwner, _ first: Int = 0, _ second: UInt64 = 0) {
        self.init(seed: seed)
        for word in [owner.rawValue, UInt64(first), second] {
            self = SeededRandom(seed: next() ^ word &* 0xD6E8_FEB8_6659_FD93)
        }
        self = fork()
    }
}
