import RaftCore
import RaftTesting
import Testing

/// The section "Read" of the guide "Serving requests".
@Suite("The errors of a read, as the guide shows them")
struct ReadErrorTests {
    struct Tally: StateMachine, Codable {
        private(set) var total = 0

        mutating func apply(_ amount: Int, at entry: EntryPosition) -> Int {
            total += amount
            return total
        }
    }

    private func addFive(to counter: any RaftNode<Tally>) async -> String {
        do throws(RaftError) {
            _ = try await counter.propose(5)
            let total = try await counter.read { $0.total }
            return "the total is \(total)"
        } catch {
            return "failed with \(error.code)"
        }
    }

    @Test("One catch serves a proposal and a read")
    func oneCatch() async {
        let counter = TestCluster(Tally())
        #expect(await addFive(to: counter) == "the total is 5")
        counter.failure = RaftError(.notLeader, "there is no leader")
        #expect(await addFive(to: counter) == "failed with notLeader")
    }
}
