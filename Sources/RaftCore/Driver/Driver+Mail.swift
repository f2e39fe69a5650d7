import RaftMembership
import RaftTracing

// Reports, calls and events that reach the driver through its mailbox.
extension Driver {
    /// Handles all mail except peer messages, proposals and reads.
    func take(_ mail: Mail) {
        switch mail {
        case .input(let input): take(input)
        case .persisted(let ids):
            observers.latencies.written(since: engine.times.writes.first?.submitted, at: now)
            for id in ids { step(.persisted(id)) }
        case .failure(let failure): fail(failure)
        case .peer(let news): take(news)
        case .call(let id, let call): begin(call, as: id)
        case .callFailed(let id, let reason): callEnded(id, .failed(reason))
        case .apply(let request): submit(request)
        case .entryMissing(let index):
            // This is normal if a snapshot from the leader has replaced the log (rule S2).
            if engine.snapshots.newest.map({ $0.last.index < index }) ?? true {
                fail(NodeFailure("log entry \(index) is missing, and no snapshot covers it", as: .storageFailed))
            }
        case .unproven(let read): request(read, .linearizable)
        case .status(let completion): completion(metrics(now))
        case .metrics(let completion): completion(statistics(now))
        case .subscribe(let subscriber, let id):
            if isStopped { subscriber.finish() } else { observers.subscribers.add(subscriber, id: id) }
        case .unsubscribe(let id): observers.subscribers.remove(id: id)
        case .alarm: alarmRang()
        case .beat: beat()
        case .stop(let completion): stop(completion)
        }
    }

    func take(_ input: Input) {
        switch input {
        case .applied(let index): observers.applied(through: index, after: engine.appliedIndex, at: now)
        case .machineHalted(let halt): return machineHalted(halt)
        case .snapshotTaken(let order, let result): spans?.snapshotEnded(order, result.failure)
        case .snapshotRead(let bytes, _, _, _): observers.tally.snapshots.sentBytes &+= UInt64(bytes?.count ?? 0)
        case .disconnected(let id): spans?.disconnected(id)
        default: break
        }
        step(input)
    }

    private func take(_ news: PeerNews) {
        switch news {
        case .connected(let id, let addresses):
            directory.clientAddresses[id] = addresses
            noteConnected(id)
        case .disconnected(let id):
            directory.connected.remove(id)
            // A peer that connects with a new node id each time must not fill the memory.
            if engine.membership.slot(of: id) == nil { directory.clientAddresses[id] = nil }
        case .greeted(let peer, let objection): greetingAnswered(by: peer, objection: objection)
        case .dialled(let id, let address): noteDialled(id, at: address)
        case .configured(let addresses): setMemberAddresses(addresses)
        case .addressCheck: checkAddresses()
        case .found(let id, let address): noteFound(id, at: address)
        case .addressesRecorded: recordAddresses()
        }
    }

    /// Asks each part of the node to report that it is alive.
    private func beat() {
        pulse.turned()
        storage.beat()
        submit(.beat)
    }
}
