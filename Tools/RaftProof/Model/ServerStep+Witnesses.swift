import RaftCore
import RaftMembership

// Rules of witnesses that a single node can violate (rules X2 to X4).
extension ServerStep {
    /// Checks that a witness's log has no command bodies and a full member's log has all of them (rule X2).
    mutating func checkReplicaKinds(in log: LogHandle, after batch: StorageBatch, _ logs: LogTree) {
        guard !batch.entries.isEmpty else { return }
        let copies = logs.copies(of: log)
        if copies == [.bodies, .positions] {
            fail("X2", "a log mixes entries with and without bodies")
        }
        guard !copies.isEmpty, let kind = logs.membership(of: log).kind(of: engine.member.id) else { return }
        if copies.contains(.bodies) == (kind == .witness) {
            fail("X2", "a \(kind) keeps entries \(kind == .witness ? "with" : "without") their bodies")
        }
    }

    /// Returns whether the leader treats this node as a witness although its data is a full member's, or the other
    /// way round. The node then stops, so as not to mix the two (rule X2).
    func isTakenForAnother(by input: Input, _ logs: LogTree) -> Bool {
        let own = logs.copies(of: memory)
        guard !own.isEmpty, case .received(let envelope) = input, case .appendEntries(let request) = envelope.message
        else { return false }
        return (0..<request.entries.count).contains { position in
            if request.entries.kind(at: position).hasBody {
                return request.entries.isWithoutBody(at: position) == own.contains(.bodies)
            }
            guard let kind = logs.configuration(in: request.entries, at: position)?.kind(of: engine.member.id) else {
                return false
            }
            return (kind == .witness) == own.contains(.bodies)
        }
    }

    /// Whether the node has a reason to fence itself.
    var mayFence: Bool {
        landmarks.contains(ModelLandmarks(.unknownKind)) || landmarks.contains(ModelLandmarks(.otherCopy))
    }

    /// Checks that a witness never campaigns (rule X3).
    mutating func checkRole() {
        if engine.membership.kind(of: engine.member.id) == .witness {
            fail("X3", "a witness is \(engine.role) of term \(engine.term)")
        }
    }

    /// Remembers the part of a full member's log that the next write cuts. A witness may still have it (rule X4).
    mutating func noteFormer(after next: LogHandle, _ logs: LogTree) {
        let disk = disk
        guard !before.isWitness, !logs.isPrefix(disk, of: next),
            !ghost.former.contains(where: { logs.isPrefix(disk, of: $0) })
        else { return }
        ghost.former.removeAll { logs.isPrefix($0, of: disk) }
        ghost.former.append(disk)
    }
}
