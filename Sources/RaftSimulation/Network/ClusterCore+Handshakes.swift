import RaftCore
import RaftMembership

extension ClusterCore {
    /// Performs the handshake, as two transports do before any message. Each node shows its incarnation. If one side
    /// rejects it, the connection is closed and the other side is told why (rule M10).
    func performHandshake(_ first: SimulatedNode, _ second: SimulatedNode) {
        guard let one = first.process, let two = second.process, network.isOpen(first.index, second.index),
            network.isOpen(second.index, first.index), let own = one.identity, let other = two.identity,
            let here = one.receiver, let there = two.receiver
        else { return }
        contacts.set(one, two, isConnected: true)
        reportNamesakes()
        guard own.cluster == nil || other.cluster == nil || own.cluster == other.cluster else { return }
        let toOne = there.rejection(of: own.member, processRun: here.processRun)
        let toTwo = here.rejection(of: other.member, processRun: there.processRun)
        let isFine = toOne == nil && toTwo == nil
        handshakes.set(one, two, isConnected: isFine)
        if let toOne { here.rejectedAsAmnesiac(by: second.id, toOne) }
        if let toTwo { there.rejectedAsAmnesiac(by: first.id, toTwo) }
        guard isFine else {
            // A transport retries. The other kinds of data loss are decided by the first handshakes.
            guard first.restoredVolume != nil || second.restoredVolume != nil else { return }
            world.after(1_000_000_000) { [unowned self] in
                if !one.isDead, !two.isDead { performHandshake(first, second) }
            }
            return
        }
        if !first.canDial { here.accepted(other.member, processRun: there.processRun) }
        if !second.canDial { there.accepted(own.member, processRun: here.processRun) }
        here.connected(other.member, clientAddresses: other.clientAddresses)
        there.connected(own.member, clientAddresses: own.clientAddresses)
        // Each finds the other at its address.
        if first.canDial { here.reached(other.member, processRun: there.processRun) }
        if second.canDial { there.reached(own.member, processRun: here.processRun) }
    }

    /// Tells each process about changes among the namesakes that it is in contact with (rule M9).
    package func reportNamesakes() {
        for node in nodes {
            guard let process = node.process, let own = process.identity else { continue }
            let namesakes = nodes.compactMap { other -> Namesake? in
                guard let theirs = other.process, let namesake = theirs.identity.flatMap(own.namesake),
                    contacts.isConnected(node, process, to: other.index),
                    contacts.isConnected(other, theirs, to: node.index), network.isOpen(other.index, node.index),
                    dials(node, other) || dials(other, node)
                else { return nil }
                return namesake
            }
            guard namesakes != process.namesakes else { continue }
            process.namesakes = namesakes
            process.receiver?.namesakesChanged(namesakes)
        }
    }
}
