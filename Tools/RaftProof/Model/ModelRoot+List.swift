import RaftMembership

extension ModelRoot {
    static let roots = pairs + triples + compacted

    private static let pairs = [
        ModelRoot(name: "empty", summary: "formed, no entry yet", disks: [Disk(), Disk()]),
        ModelRoot(
            name: "led", summary: "node 1 leads term 2, nothing is in progress", disks: [Disk(), Disk()],
            preludes: [.lead([0, 1])]),
        ModelRoot(
            name: "suffix", summary: "node 1 wrote two entries as leader of term 2 and did not send them",
            disks: [Disk(terms: [2, 2], term: 2, votedFor: 1), Disk(term: 2, votedFor: 1)]),
    ]

    private static let triples = [
        ModelRoot(name: "empty", summary: "formed, no entry yet", disks: [Disk(), Disk(), Disk()]),
        ModelRoot(
            name: "led", summary: "node 1 leads term 2, nothing is in progress", disks: [Disk(), Disk(), Disk()],
            preludes: [.lead([0, 1, 2])]),
        ModelRoot(
            name: "suffix", summary: "node 1 wrote two entries as leader of term 2 and did not send them",
            disks: [Disk(terms: [2, 2], term: 2, votedFor: 1), Disk(term: 2, votedFor: 1), Disk(term: 2)]),
        ModelRoot(
            name: "suffixes",
            summary: "node 1 wrote two entries in term 2, node 2 one in term 3, with the vote of node 3",
            disks: [
                Disk(terms: [2, 2], term: 2, votedFor: 1), Disk(terms: [3], term: 3, votedFor: 2),
                Disk(term: 3, votedFor: 2),
            ]),
        ModelRoot(
            name: "stale",
            summary: "node 1 has three entries of term 2 that it did not send; the others committed one of term 3",
            disks: [
                Disk(terms: [2, 2, 2], term: 3), Disk(terms: [3], term: 3, votedFor: 2, committed: 2),
                Disk(terms: [3], term: 3, votedFor: 2),
            ]),
        ModelRoot(
            name: "figure7",
            summary: "two logs agree, one of them lacks an entry of term 4; the third ends in three of term 3",
            disks: [
                Disk(terms: [2, 4], term: 4, votedFor: 1), Disk(terms: [2], term: 4, votedFor: 1),
                Disk(terms: [3, 3, 3], term: 3, votedFor: 3),
            ]),
        ModelRoot(
            name: "figure8",
            summary: "before (c): node 1 has an entry of term 2, node 3 one of term 3; one entry per request",
            disks: [
                Disk(terms: [2], term: 3), Disk(term: 3, votedFor: 3), Disk(terms: [3], term: 3, votedFor: 3),
            ],
            sendsSingleEntries: true),
        ModelRoot(
            name: "figure8c",
            summary: "(c): node 1 leads again, with its entry of term 2 and the vote of node 2; one entry per request",
            disks: [
                Disk(terms: [2], term: 3), Disk(term: 3, votedFor: 3), Disk(terms: [3], term: 4),
            ],
            preludes: [.win([0, 1])], sendsSingleEntries: true),
        ModelRoot(
            name: "overhang",
            summary: "node 2 leads term 4 and has committed with node 3; two entries of node 1 were replaced",
            disks: [
                Disk(terms: [2, 2, 2], term: 2, votedFor: 1), Disk(terms: [2, 3], term: 3, votedFor: 2),
                Disk(terms: [2, 3], term: 3, votedFor: 2),
            ],
            preludes: [.lead([1, 2])], sendsSingleEntries: true),
        ModelRoot(
            name: "deposed",
            summary:
                "node 1 led term 2; node 2 leads term 3 and has committed; old replies are on their way to 1",
            disks: [Disk(), Disk(), Disk()],
            preludes: [.lead([0, 1, 2]), .heartbeat(0), .lead([1, 2])]),
        ModelRoot(
            name: "add", summary: "node 1 leads term 2 of two; node 3 may be added",
            disks: [Disk(), Disk(), .outside], preludes: [.lead([0, 1])], members: 2, changes: [[add(3)]]),
        ModelRoot(
            name: "remove", summary: "node 1 leads term 2 of three; it or node 3 may be removed",
            disks: [Disk(), Disk(), Disk()], preludes: [.lead([0, 1, 2])],
            changes: [[.remove(3)], [.remove(1)]]),
        ModelRoot(
            name: "replace", summary: "node 1 leads term 2 of two; node 3 may replace either member",
            disks: [Disk(), Disk(), .outside], preludes: [.lead([0, 1])], members: 2,
            changes: [[add(3), .remove(2)], [add(3), .remove(1)]]),
        ModelRoot(
            name: "learner", summary: "node 1 leads term 2 of two voters and a learner, node 3; node 1 may be demoted",
            disks: [Disk(), Disk(), Disk()], preludes: [.lead([0, 1, 2])], changes: [[.demote(1)]], learners: [2]),
        ModelRoot(
            name: "demoted",
            summary: "as learner; node 2 has the uncommitted configuration in which it votes alone, and node 1 leads",
            disks: [Disk(), Disk(), Disk()], preludes: [.lead([0, 1, 2]), .change(leader: 0, peer: 1)],
            changes: [[.demote(1)]], learners: [2]),
    ]

    private static let compacted = [
        ModelRoot(
            name: "behind",
            summary: "node 1 leads term 3 and has compacted its log; node 3 has none of the compacted entries",
            disks: [
                Disk(terms: [2, 2], term: 2, votedFor: 1, committed: 3, compacted: 3),
                Disk(terms: [2, 2], term: 2, votedFor: 1, committed: 3), Disk(term: 2),
            ],
            preludes: [.win([0, 1, 2])]),
        ModelRoot(
            name: "behindConflict",
            summary: "as behind, in term 4, and node 3 has three entries of term 2 that no other node has",
            disks: [
                Disk(terms: [3, 3], term: 3, votedFor: 1, committed: 3, compacted: 3),
                Disk(terms: [3, 3], term: 3, votedFor: 1, committed: 3), Disk(terms: [2, 2, 2], term: 2, votedFor: 3),
            ],
            preludes: [.win([0, 1, 2])]),
    ]

    private static func add(_ id: NodeID) -> MembershipChange {
        .add(id, addresses: ["memory:\(id)"], as: .voter)
    }
}
