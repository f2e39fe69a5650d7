import RaftMembership
import RaftTracing

// Reports, calls and events that reach the driver through its mailbox.
extension Driver {
    /// Handles all mail except peer messages, proposals and reads.
    func take(_ mail: Mail) {
        switch mail {
        case .storage(.persisted(let ids)):
            observers.latencies.written(since: engine.times.writes.first?.submitted, at: now)
            for id in ids { step(.persisted(id)) }
        case .storage(.refused(let ids, let reason)): step(.writesRefused(ids, reason))
        case .storage(.probed(let hasRoom)): step(.diskProbed(hasRoom: hasRoom))
        case .storage(.logRoom(let bytes)): step(.logRoomMeasured(bytes))
        case .storage(.snapshotDamaged(let id, let error)): step(.snapshotDamaged(id, "\(error)"))
        case .storage(.read(let batch, let peer, let stream)):
            step(.entriesRead(batch, for: peer, stream: stream))
        case .storage(.failed(let error)): fail("storage failed: \(error)", as: .storageFailed)
        case .machine(.applied(let index)):
            applied(through: index)
        case .machine(.missing(let index)):
            // This is normal if a snapshot from the leader has replaced the log: the machine gets its state next (rule
            // S2).
            if engine.snapshots.newest.map({ $0.last.index < index }) ?? true {
                fail("log entry \(index) is missing, and no snapshot covers it", as: .storageFailed)
            }
        case .machine(.unproven(let read)): request(read, .linearizable)
        case .machine(.halted(let halt)): machineHalted(halt)
        case .machine(.sessionOpened(let session)): sessionOpened(session)
        case .machine(.sessionsExpired(let count, let index)): sessionsExpired(count, at: index)
        case .machine(.failed(let reason, let kind)): fail(reason, as: kind)
        case .snapshot(let report): take(report)
        case .input(let input): step(input)
        case .call(let id, let call): begin(call, as: id)
        case .callFailed(let id, let reason): callEnded(id, .failed(reason))
        case .refusedAsAmnesiac(let peer, let reason): greetingAnswered(by: peer, objection: reason)
        case .connected(let member, let addresses):
            directory.clientAddresses[member.id] = addresses
            noteConnected(member.id)
            step(.connected(member))
        case .reached(let member, let versions):
            greetingAnswered(by: member.id, objection: nil)
            step(.reached(member, versions))
        case .disconnected(let id):
            spans?.disconnected(id)
            directory.connected.remove(id)
            // A peer that connects with a new node id each time must not fill the memory.
            if engine.membership.slot(of: id) == nil { directory.clientAddresses[id] = nil }
            step(.disconnected(id))
        case .unreachable(let id, let reason): step(.unreachable(id, reason))
        case .dialled(let id, let address): noteDialled(id, at: address)
        case .memberAddresses(let addresses): setMemberAddresses(addresses)
        case .addressCheck: checkAddresses()
        case .found(let id, let address): noteFound(id, at: address)
        case .addressesRecorded: recordAddresses()
        case .futureMessage(let id, let term, let reason): step(.futureMessage(id, term, reason))
        case .alarm: alarmRang()
        case .started: step(.started)
        case .status(let completion): completion(metrics(now))
        case .statistics(let completion): completion(statistics(now))
        case .subscribe(let continuation, let id):
            continuation.yield(metrics(now))
            if isStopped { continuation.finish() } else { observers.subscribers[id] = continuation }
        case .watch(let watcher, let id): watch(watcher, id)
        case .unsubscribe(let id):
            observers.subscribers[id] = nil
            observers.watchers.remove(id)
        case .beat: beat()
        case .shutdownAnnounced: step(.shutdownAnnounced)
        case .stop(let completion): stop(completion)
        }
    }
    /// Asks each part of the node to report that it is alive.
    private func beat() {
        pulse.turned()
        storage.beat()
        submit(.beat)
    }
}
