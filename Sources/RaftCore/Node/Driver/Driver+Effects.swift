import RaftMembership
import RaftTracing

// Dispatches mail and the engine's effects to the components that own them.
extension Driver {
    /// Handles all input except messages of peers, proposals and reads.
    func handle(_ mail: Mail) {
        switch mail {
        case .peer(.connected(let id, _)): health.inform(id)
        case .peer(.disconnected(let id)): health.disconnected(from: id)
        case .condition, .probation, .libraryChanged: health.requestReview()
        // After a pause of this process, the last review may report a standing that has long expired.
        case .status, .metrics, .vitals: reviewHealth()
        default: break
        }
        do throws(NodeFailure) {
            switch mail {
            case .input(let input):
                observer.willTake(input, at: now)
                step(input)
            case .condition(let change): updateCondition(change)
            case .probation(let change): change(&health.probation)
            case .libraryChanged(let use): libraryChanged(to: use)
            case .skipAnswered(let answer): observer.skipAnswer = answer
            case .persisted(let ids):
                observer.written(since: engine.times.writes.first?.submitted, at: now)
                for id in ids { step(.persisted(id)) }
            case .failure(let failure): throw failure
            case .peer(let report): if let input = try host.handle(report, engine, at: now) { step(input) }
            case .call(let id, let call): if calls.admit(call, as: id) { startCall(call.input(id)) }
            case .callFailed(let id, let reason): calls.end(id, with: .failed(reason), engine, at: now)
            case .apply(let request): applyQueue.submit(request, &engine)
            case .retryApply(let delay, _): applyQueue.resume(after: delay, on: host)
            case .entryMissing(let index): try snapshots.expectCover(of: index, engine)
            case .laterRunFound(let run):
                if phase == .running, run.member == engine.member {
                    rollbackEvidence = (run, engine.leaderCommit)
                    stopIfRolledBack()
                }
            case .readReturned(let read):
                // A stale read may have been admitted before the halt was known.
                let mayRetry = read.kind == .anyAge && !read.acceptsHalt && calls.isReadableWhileHalted(&engine)
                if let input = calls.admit(read, as: mayRetry ? .anyAge : .linearizable, &engine, at: now) {
                    step(input)
                }
            case .measureDisk: if engine.snapshots.isStored { applyQueue.checkDiskSpace(&engine) }
            case .backupView(let request):
                guard phase == .running else { return mail.reject() }
                if let request = request.admitted(by: engine) { applyQueue.submit(.backupView(request), &engine) }
            case .timerCompleted(let outcome):
                applyQueue.timer.end(outcome, engine.options, tracer: observer.tracer, at: now)
            case .writeLock(let mail): lock.handle(mail, &engine, at: now)
            case .logTime(let completion):
                step(.logTimeRead)
                completion(.success(.nanoseconds(engine.logTime(at: now))))
            case .status(let completion): completion(status(at: now))
            // A state machine that has not caught up would report that it is empty (rule R8).
            case .metrics(let completion) where phase == .stopped || !engine.hasCaughtUp: completion(metrics(at: now))
            case .metrics(let completion):
                applyQueue.measure(metrics(at: now), &engine, on: host, completion: completion)
            case .vitals(let completion): completion(NodeVitals(metrics(at: now), engine, on: host, at: now))
            case .leaderView(let completion): completion(viewWithStandings())
            case .subscribe(let subscriber, let id):
                if phase == .stopped { subscriber.finish() } else { observer.subscribe(subscriber, id: id) }
            case .unsubscribe(let id): observer.unsubscribe(id: id)
            case .alarm: handleAlarm()
            case .beat:
                host.liveness.countIteration()
                host.storage.beat()
                applyQueue.submit(.beat, &engine)
            case .handOver(let policy, let completion): continueHandover(policy, completion)
            case .stop(let completion): stop(completion)
            }
        } catch {
            fail(error)
        }
    }

    /// Steps the engine with a call's input, unless a component must first test addresses or verify a snapshot.
    private func startCall(_ input: Input) {
        switch input {
        case .bootstrapRequested(_, let members) where host.addresses.configured.isEmpty:
            host.use(Dictionary(members.map { ($0.id, $0.addresses) }) { first, _ in first }, engine, at: now)
        case .changeRequested(let id, let request):
            if host.addresses.testAddresses(of: request, for: id, engine) { return }
        case .snapshotRequested: if snapshots.verifyNewest(engine, before: input) { return }
        default: break
        }
        step(input)
    }

    /// Carries out one effect of the engine, other than `apply`.
    func carryOut(_ effect: Effect) {
        observer.willCarryOut(effect, &engine)
        switch effect {
        case .probeDisk(let bytes): host.storage.probe(bytes: bytes)
        case .readEntries(let first, let last, let peer, let attempt):
            guard first <= last else { return }
            flushStorage()
            host.storage.writer.read(first..<last.next, for: peer, attempt: attempt)
        case .membershipChanged:
            // Send these first: one may be for a member that the new configuration does not contain.
            sendMessages()
            host.membershipChanged(engine, at: now)
            updateQuarantine()
            updateSkipOrders()
            health.requestReview()
        case .identityChanged: host.transport.updateIdentity(identity)

        case .takeSnapshot(let order, let snapshot): snapshots.takeSnapshot(snapshot, order: order, &engine)
        case .restore(let snapshot):
            // The snapshot's last entry is committed, so its term also resolves the proposals behind it.
            decideProposals(through: snapshot.last.index)
            calls.willRestore(through: snapshot.last.index)
            do { try snapshots.restore(snapshot, &engine) } catch { fail(error) }
        case .openSnapshot(let snapshot): snapshots.open(snapshot.id)
        case .openSnapshotStream(let order, let position, let peer):
            snapshots.openStream(position, order: order, for: peer, &engine)
        case .readSnapshot(let snapshot, let offset, let count, let peer, let attempt):
            snapshots.read(snapshot, at: offset, count: count, for: peer, attempt: attempt, engine)
        case .receiveSnapshot(let snapshot, let offset, let bytes):
            snapshots.carry(.receive(snapshot, offset: offset, bytes))
        case .dropReceived: snapshots.carry(.drop)
        case .haltForCorruption: applyQueue.submit(.haltForCorruption, &engine)

        case .leadershipBegan: leadershipBegan()
        case .leadershipEnded:
            admission.isYielding = false
            calls.leadershipEnded(engine, at: now)
        case .abandon: calls.abandon(engine)
        case .readReady(let id, let proof):
            if lock.isActive { lock.confirmationEnded(id, rejection: nil) }
            calls.confirmRead(id, by: proof, &engine, at: now)
        case .readFailed(let id, let reason):
            if lock.isActive { lock.confirmationEnded(id, rejection: reason) }
            if let input = calls.rejectRead(id, because: reason, &engine, at: now) { step(input) }
        case .callEnded(AddressRepair.call, _): mailbox.post(.peer(.addressesRecorded))
        case .callEnded(let id, let outcome): calls.end(id, with: outcome, engine, at: now)

        case .giveUpIncarnation(let evidence, let highest):
            if phase == .running { fail(host.giveUpIncarnation(because: evidence, above: highest)) }
        case .fence(let reason): fail(NodeFailure(reason, as: .nodeFenced))
        case .trace(.configurationCommitted):
            updateSkipOrders()
            health.requestReview()
        case .trace: health.requestReview()
        case .apply, .roundTrip: break
        }
    }
}
