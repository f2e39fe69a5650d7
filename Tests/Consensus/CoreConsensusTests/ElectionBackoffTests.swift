import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Rule V18 on elections that take longer than the election timeout.
@Suite("Election backoff")
struct ElectionBackoffTests {
    /// The backoff in consecutive terms without a leader.
    private static let factors: [UInt64] = [1, 2, 4, 8, 16, 32, 32]

    /// Returns whether the node's election timeout is this multiple of a configured one.
    private static func waits(_ node: TestEngine, times factor: UInt64) -> Bool {
        let range = node.engine.options.electionTimeout
        return (factor * range.lowerBound...factor * range.upperBound).contains(node.engine.times.election - node.now)
    }

    /// Returns a node that has voted in terms 2 to 8, none of which has had a leader.
    private static func backedOff() throws -> TestEngine {
        var voter = try TestEngine()
        for term: UInt64 in 2...8 {
            voter.receive(voter.voteRequest(Term(term)))
            voter.persist()
        }
        return voter
    }

    #if TestBuild
    private static let rules: [RuleCheck] = [
        // A candidate wins, although each vote takes a second.
        (
            .skipElectionBackoff,
            { options in
                var node = try TestEngine(options: options)
                for _ in factors where node.engine.role != .leader {
                    node.campaign()
                    node.persist()
                    let vote = node.vote(term: node.engine.term, from: 2)
                    let arrival = node.now + 1_000_000_000
                    while node.engine.nextDeadline < arrival {
                        node.deadline()
                    }
                    node.now = arrival
                    node.receive(.voteReply(vote))
                }
                return node.engine.role == .leader
            }
        ),
        // A voter allows twice the time in each term.
        (
            .skipElectionBackoff,
            { options in
                var voter = try TestEngine(options: options)
                for factor in factors {
                    voter.receive(voter.voteRequest(voter.engine.term.next))
                    voter.persist()
                    guard waits(voter, times: factor) else { return false }
                }
                return true
            }
        ),
    ]

    @Test("Candidates and voters double their timeout for each term without a leader (V18)", arguments: rules.indices)
    func doubles(at position: Int) throws { try check(Self.rules[position]) }
    #endif

    @Test("A pre-vote that fails is retried after the configured timeout (V18)")
    func preVotes() throws {
        var node = try Self.backedOff()
        for _ in 0..<3 {
            #expect(!node.deadline().voteRequests.isEmpty)
            #expect(Self.waits(node, times: 1))
        }
    }

    @Test("A node that has had a leader starts without backoff (V18)", arguments: [false, true])
    func resets(leadsItself: Bool) throws {
        var node = try Self.backedOff()
        if leadsItself {
            node.lead()
        } else {
            node.receive(node.heartbeat(8))
        }
        node.pass(milliseconds: 151)
        node.receive(Samples.voteRequest(node.engine.term.next, last: node.engine.log.last), from: 3)
        #expect(node.engine.hard.votedFor == TestEngine.member(3))
        #expect(Self.waits(node, times: 1))
    }
}
