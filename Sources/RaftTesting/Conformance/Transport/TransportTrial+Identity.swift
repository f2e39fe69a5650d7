import RaftCore
import RaftMembership

extension TransportTrial {
    func addressee() async throws {
        let (one, two) = try await pair()
        func samples(_ to: Member) -> EnvelopeSamples { EnvelopeSamples(from: one.member, to: to) }
        let forbidden = [
            samples(Member(id: 2, incarnation: 99)).heartbeat(1),
            samples(Member(id: 2, incarnation: 99)).question(2),
            samples(Member(id: 7, incarnation: 1)).heartbeat(3),
            samples(Member(id: 7, incarnation: .unknown)).question(4),
        ]
        await one.send(forbidden)
        let anyIncarnation = samples(Member(id: 2, incarnation: .unknown)).question(5)
        await one.send([anyIncarnation])
        try await flushThrough(from: one, to: two)
        try expectNone(of: forbidden, at: two, "a message for another member")
        guard two.listener.now.envelopes.contains(anyIncarnation) else {
            throw failure("a message for any incarnation of node 2 was not delivered")
        }
    }

    func sender() async throws {
        let (one, two) = try await pair()
        let forbidden = [
            EnvelopeSamples(from: Member(id: 3, incarnation: 1), to: two.member).heartbeat(1),
            EnvelopeSamples(from: Member(id: 1, incarnation: 99), to: two.member).heartbeat(2),
        ]
        await one.send(forbidden)
        try await flushThrough(from: one, to: two)
        try expectNone(of: forbidden, at: two, "a message that names another sender")
    }

    func clusterName() async throws {
        try await expectApart("a node of the cluster 'other'") { try await start($0, name: "other") }
    }

    func clusterIdentity() async throws {
        try await expectApart("a node of another cluster of the same name") {
            try await start($0, cluster: Self.otherCluster)
        }
    }

    /// Checks that nodes of two clusters exchange nothing, while the nodes within each cluster do.
    private func expectApart(_ what: String, startOutsider: (NodeID) async throws -> TransportNode) async throws {
        let outsider = try await startOutsider(1)
        let two = try await start(2)
        let three = try await start(3)
        let otherOutsider = try await startOutsider(4)
        await outsider.meet(two, otherOutsider)
        await otherOutsider.meet(outsider)
        await two.meet(three)
        await three.meet(two)
        let forward = EnvelopeSamples(from: outsider.member, to: two.member)
        let backward = EnvelopeSamples(from: two.member, to: outsider.member)
        let forbidden = [forward.heartbeat(1), forward.question(2)]
        let forbiddenBack = [backward.heartbeat(3), backward.question(4)]
        for round in 0..<10 {
            // At first only the outsider connects. Two nodes that verify each other may wait for a timeout (rule N6).
            if round == 5 { await two.meet(outsider, three) }
            await outsider.send(forbidden)
            await two.send(forbiddenBack)
            // Both ends of a wrong connection must do I/O meanwhile, or it may not form on a busy host.
            for (node, peer) in [(two, three), (outsider, otherOutsider)] {
                try await waitForConnection(node, peer)
                try await flushThrough(from: peer, to: node)
                try await flushThrough(from: node, to: peer)
            }
        }
        try expectNone(of: forbidden, at: two, "a message of \(what)")
        try expectNone(of: forbiddenBack, at: outsider, "a message to \(what)")
        for (node, other) in [(two, outsider), (outsider, two)] {
            guard !node.listener.now.connected.contains(where: { $0.member.id == other.member.id }) else {
                throw failure("a connection with \(what) was reported at node \(node.member.id)")
            }
        }
    }

    func formationOnly() async throws {
        for (id, cluster) in [(NodeID(2), nil), (NodeID(3), Self.cluster)] as [(NodeID, ClusterID?)] {
            let one = try await start(1, cluster: nil)
            let other = try await start(id, cluster: cluster)
            await one.meet(other)
            try await waitForConnection(one, other)
            try await waitForConnection(other, one)
            for (node, to) in [(one, other), (other, one)] {
                let samples = EnvelopeSamples(from: node.member, to: to.member)
                let forbidden = samples.everyKind(1) + [samples.batch(2, StorageSamples.commands(1, 2))]
                let allowed = samples.everyFormationKind(3)
                await node.send(forbidden + allowed)
                try await wait(for: "each kind of formation message at node \(to.member.id)") {
                    Set(to.listener.now.envelopes).isSuperset(of: allowed)
                }
                try await flushThrough(from: node, to: to) { $0.question($1) }
                try expectNone(of: forbidden, at: to, "a message that needs a shared cluster")
            }
            await stop(one)
            await stop(other)
        }
    }

    func rejectedHandshakes() async throws {
        let one = try await start(1)
        let two = try await start(2)
        let three = try await start(3)
        two.listener.reject(one.member)
        await one.meet(two)
        await three.meet(two)
        try await wait(for: "a report at node 1 that node 2 rejected it") { one.listener.now.rejections.contains(2) }
        try await waitForConnection(two, three)
        let samples = EnvelopeSamples(from: one.member, to: two.member)
        await one.send([samples.heartbeat(1), samples.question(2)])
        try await flushThrough(from: three, to: two)
        try expectNone(of: [samples.heartbeat(1), samples.question(2)], at: two, "a message of a rejected node")
        guard !two.listener.now.present.contains(1) else {
            throw failure("a connection that the receiver rejected was kept")
        }
        try await wait(for: "a report at node 3 of the process run of node 2") {
            three.listener.now.reached[two.member] == two.listener.processRun
        }
        for node in [one, three] {
            let reported = two.listener.now.runs[node.member]
            guard reported == node.listener.processRun else {
                let found = reported.map { "\($0)" } ?? "nothing"
                throw failure(
                    "the run of node \(node.member.id) was reported as \(found) instead of \(node.listener.processRun)")
            }
        }
    }

    func updateIdentity() async throws {
        let one = try await start(1, cluster: nil)
        let two = try await start(2, cluster: nil)
        await one.meet(two)
        await two.meet(one)
        try await waitForConnection(one, two)
        try await waitForConnection(two, one)
        await one.adopt(Self.cluster)
        await two.adopt(Self.cluster)
        try await flushThrough(from: one, to: two)
        try await flushThrough(from: two, to: one)

        await one.adopt(Self.otherCluster)
        try await wait(for: "the end of the connection between two clusters") {
            !two.listener.now.present.contains(1) && !one.listener.now.present.contains(2)
        }
        let samples = EnvelopeSamples(from: one.member, to: two.member)
        await one.send([samples.heartbeat(1), samples.question(2)])
        await two.adopt(Self.otherCluster)
        try await flushThrough(from: one, to: two)
        try expectNone(
            of: [samples.heartbeat(1), samples.question(2)], at: two, "a message of a node of another cluster")
    }
}
