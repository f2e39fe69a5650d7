import RaftMembership

// Stops the node, after a failure or on request. All pending calls fail then (rules W1, R3).
extension Driver {
    /// Announces the shutdown, and hands over this node's vote and leadership (rule M15). Any thread may call this.
    /// - Parameters:
    ///   - timeout: The timeout in nanoseconds.
    ///   - completion: Runs when the node may stop, with what it could not hand over. It must not block.
    package func handOver(within timeout: UInt64, completion: @escaping @Sendable (_ failure: String?) -> Void) {
        mailbox.post(.condition { $0.fitness.isStopping = true })
        mailbox.post(.handOver(ShutdownPolicy(within: timeout, at: host.environment.now()), completion))
    }

    /// Carries out one decision of the shutdown policy. It polls, so that a running node's iterations need no check for
    /// it.
    @inline(never)
    func continueHandover(_ policy: ShutdownPolicy, _ completion: @escaping @Sendable (String?) -> Void) {
        guard phase == .running else { return completion(nil) }
        var policy = policy
        switch policy.decide(engine, offer: health.handoverOffer, at: now) {
        case .stop(let failure): return completion(failure)
        case .transferLeadership: step(.transferRequested(nil, to: nil, givesUp: false, reason: nil))
        case .wait: break
        }
        let next = ClosureJob { [mailbox, policy] in mailbox.post(.handOver(policy, completion)) }
        host.environment.driverQueue.schedule(next, at: now + ShutdownPolicy.interval)
    }

    /// Requests a clean shutdown of the node. Any thread may call this; `completion` runs when storage is closed.
    package func requestStop(_ completion: @escaping @Sendable () -> Void) { mailbox.post(.stop(completion)) }

    /// Drops the driver without a shutdown, like a crash of its process. For simulations, on the driver's queue.
    package func discard() { mailbox.discard() }

    /// Stops the components' queues, after a shutdown or a failed start. Any thread may call this.
    func stopQueues() {
        applyQueue.stop()
        host.storage.stopWatch()
        snapshots.stop()
    }

    /// Stops the node after a failure. It still answers status requests, until it is shut down.
    func fail(_ failure: NodeFailure) {
        guard phase == .running else { return }
        applyQueue.passEntries(&engine)
        phase = .failed
        observer.failed(failure)
        step(.stopped)
        reviewHealth()
        calls.close(after: failure)
        onFailure(RaftError(failure.code, failure.reason))
    }

    /// Stops a node whose data was rolled back, as a later run of it proves (rule M10), once its log has caught up.
    ///
    /// The node keeps its vote. So it first regains the committed entries, some of which it may have acknowledged.
    func stopIfRolledBack() {
        guard let (run, commit) = rollbackEvidence, phase == .running,
            engine.log.last.index >= min(commit, engine.leaderCommit)
        else { return }
        fail(host.stop(forLaterRun: run, engine))
    }

    func stop(_ completion: @escaping @Sendable () -> Void) {
        guard phase != .stopped else { return completion() }
        if engine.canRecordCommit { step(.commitRecordDue) }
        // Carry out all earlier effects first. Storage is closed after them.
        repeat {
            executeEffects()
            flushStorage()
        } while !engine.effects.isEmpty
        applyQueue.passEntries(&engine)
        observer.publish(engine, load, at: now)
        phase = .stopped
        step(.stopped)
        reviewHealth()
        observer.stopped()
        calls.closeForShutdown()
        snapshots.cancel()
        // After a downgrade, a replay that diverges from a faulty release's checkpoint must not halt the node (H7).
        let isTrusted = !engine.isQuarantined && !runsOtherRelease && !isOutvoted
        // Close storage after the applier's last request: nothing uses storage then.
        applyQueue.submit(
            .finish(savesCheckpoint: isTrusted) { [storage = host.storage] in storage.close(completion) }, &engine)
    }

    /// Closes the mailbox after the last iteration, and completes the calls that are still in it.
    func completeShutdown() {
        let metrics = metrics(at: now)
        observer.keep(final: metrics)
        let unprocessed = mailbox.close()
        for proposal in unprocessed.proposals { mailbox.tally.fail(proposal, .shuttingDown) }
        for read in unprocessed.reads { read.fail(.shuttingDown) }
        for (_, mail) in unprocessed.mail {
            switch mail {
            case .status(let completion): completion(metrics.status)
            case .metrics(let completion): completion(metrics)
            default: mail.reject()
            }
        }
    }
}
