import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("The keys for random values in the log")
struct RandomKeyTests {
    private static let current = Versions(machine: 1)

    /// Returns the key that the last entry of the log carries.
    private static func lastKey(_ node: TestEngine) -> RandomKey? {
        node.engine.log.cache.entries(from: node.engine.log.last.index, maxCount: 1, maxBytes: .max)?
            .extensions(at: 0)?.randomKey
    }

    /// C23: the first entry of each term has a key, which differs from that of the term before.
    static func renewsInEachTerm(_ options: RaftOptions) throws -> Bool {
        var membership = TestEngine.three
        membership.versions = current
        var node = try TestEngine(1, membership, versions: current, options: options)
        node.lead()
        let first = lastKey(node)
        node.persist()
        var restarted = try TestEngine(disk: node.disk, versions: current, options: options)
        restarted.lead()
        return first != nil && lastKey(restarted) != nil && lastKey(restarted) != first
    }

    /// C23: the configuration that raises the feature level has a key, so that no command comes between the two.
    static func raisesWithKey(_ options: RaftOptions) throws -> Bool {
        var leader = try TestEngine.leader(versions: current, options: options)
        for id: UInt64 in [2, 3] { leader.step(.reached(TestEngine.member(id), current)) }
        leader.beat([2, 3], times: 3)
        try #require(leader.engine.membership.versions == current)
        try #require(leader.engine.effective.id == leader.engine.log.last)
        return lastKey(leader) != nil
    }

    /// L13: a member of release 0.1.0 stops at a key, so there is none before the feature level is raised.
    static func waitsForLevel(_ options: RaftOptions) throws -> Bool {
        lastKey(try TestEngine.leader(versions: current, options: options)) == nil
    }

    @Test("A key begins each term and the feature level, and none comes before that level (C23, L13)")
    func keys() throws {
        #expect(try Self.renewsInEachTerm(RaftOptions()))
        #expect(try Self.raisesWithKey(RaftOptions()))
        #expect(try Self.waitsForLevel(RaftOptions()))
    }

    @Test("A leader names the members that hold back the feature level, and then the level that it holds (L13)")
    func held() throws {
        var options = RaftOptions()
        options.holdsVersion = true
        var leader = try TestEngine.leader(versions: Self.current, options: options)
        leader.step(.reached(TestEngine.member(2), Self.current))
        leader.step(.reached(TestEngine.member(3), .first))
        leader.beat([2, 3], times: 3)
        #expect(leader.engine.outdatedMembers == [3])
        #expect(leader.engine.availableFeatures == nil)
        #expect(leader.engine.obstacle(toRaisingVersionsBy: [.raiseVersion]) != nil)

        leader.step(.reached(TestEngine.member(3), Self.current))
        leader.beat([2, 3], times: 3)
        #expect(leader.engine.outdatedMembers.isEmpty)
        #expect(leader.engine.availableFeatures == Self.current.features)
        #expect(leader.engine.membership.versions == .first)
    }
}
