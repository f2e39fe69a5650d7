import RaftCore
import RaftMembership

// Messages that no other node of the model would send.
extension ServerStep {
    /// Receives entries of a kind that only a newer release knows (rule L13).
    mutating func receiveUnknownKind(_ envelope: Envelope, _ logs: inout LogTree) {
        landmarks.insert(ModelLandmarks(.unknownKind))
        receive(envelope, &logs) { entries in
            var builder = EntryBatchBuilder(firstIndex: entries.firstIndex)
            for position in 0..<entries.count {
                builder.append(EntryKind(rawValue: 77), term: entries.term(at: position), payload: [])
            }
            return builder.finish()
        }
    }

    /// Receives a request without its entries. Another leader might send it to find where the logs agree (rule C2).
    mutating func receiveWithoutEntries(_ envelope: Envelope, _ logs: inout LogTree) {
        landmarks.insert(ModelLandmarks(.emptyRequest))
        receive(envelope, &logs) { _ in .empty }
    }

    private mutating func receive(
        _ envelope: Envelope, _ logs: inout LogTree, changing entries: (EntryBatch) -> EntryBatch
    ) {
        guard case .appendEntries(var request) = envelope.message else { return }
        request.entries = entries(request.entries)
        run(
            .received(Envelope(from: envelope.from, to: envelope.to, message: .appendEntries(request))),
            at: .recent, &logs)
    }

    /// Receives a message from an earlier incarnation of its sender (rule M7).
    mutating func receiveFromEarlierIncarnation(_ envelope: Envelope, _ logs: inout LogTree) {
        let sender = Member(id: envelope.from.id, incarnation: Incarnation(envelope.from.incarnation.rawValue - 1))
        run(.received(Envelope(from: sender, to: envelope.to, message: envelope.message)), at: .late, &logs)
        if engine.hard != before.engine.hard || engine.leader != before.engine.leader {
            fail("M7", "a message from an earlier incarnation of node \(sender.id) has an effect")
        }
    }
}
