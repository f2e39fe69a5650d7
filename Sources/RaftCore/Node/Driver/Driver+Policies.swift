import RaftMembership

// The decisions that a leader makes outside its engine. Each reads the engine, and feeds it an ordinary input.
extension Driver {
    /// Tells a leader's engine what its heartbeats must announce, and whether log time advances (rules W9, K3).
    @inline(never)
    func announceAdmission() {
        guard engine.role == .leader, !engine.hasFailed else { return }
        let notice = admission.notice(&engine, isSwitchingLibrary: library.use?.next != nil)
        guard notice != engine.leadership.admission else { return }
        step(.admissionChanged(notice))
    }

    /// Records the library of a new leader, and decides whether it yields. The driver carries out effects before it
    /// admits commands, so no command comes before either (rules C17, T4).
    func leadershipBegan() {
        if engine.role == .leader, let change = library.firstChange {
            _ = admission.append(entry(for: change), by: .termStart, &engine, at: now)
        }
        appendFingerprint(by: .termStart)
        reviewSuccession()
        announceAdmission()
    }

    private func appendFingerprint(by route: Admission.Route) {
        guard engine.role == .leader, let change = library.fingerprintChange(&engine) else { return }
        if admission.append(entry(for: change), by: route, &engine, at: now) {
            library.recordFingerprint(in: engine.term)
        }
    }

    func libraryChanged(to use: LibraryUse?) {
        library.use = use
        observer.libraryUse = use
        observer.probe?.libraryChanged(to: use)
        updateCondition { library.report(in: &$0) }
    }

    /// Completes a switch of the library (rule C17), appends a pulse (rule H5), and transfers leadership to a better
    /// leader (rule T3), if they are due. Runs on a leader, with each alarm.
    @inline(never)
    func runPolicies() {
        if let begin = library.switchToComplete(&engine) {
            let isAppended = admission.append(entry(for: .end(begin)), by: .framework, &engine, at: now)
            if isAppended {
                library.recordCompletion(of: begin, in: engine.term)
            }
        }
        appendFingerprint(by: .framework)
        if pulseSchedule.isDue(&engine, at: now), Admission.admitsPulse(admission.conditions(&engine)) {
            step(.pulseAdmitted)
            pulseSchedule.observe(engine.log.last, at: now)
        }
        if now >= nextSuccessionReview || admission.isYielding || engine.condition.fitness.runsOtherRelease {
            nextSuccessionReview = now + engine.options.electionTimeout.lowerBound
            reviewSuccession()
        }
    }

    private func reviewSuccession() {
        guard let view = viewWithStandings() else { return }
        if let transfer = succession.decide(view) {
            step(.transferRequested(nil, to: transfer.target, givesUp: transfer.target == nil, reason: transfer.reason))
        }
        guard admission.isYielding != succession.isYielding else { return }
        admission.isYielding = succession.isYielding
        announceAdmission()
    }

    /// Returns the input of the policies; nil unless this node leads.
    @inline(never)
    func viewWithStandings() -> LeaderView? {
        guard phase != .stopped, var view = engine.leaderView(at: now) else { return nil }
        view.standings = health.assessment.standings
        return view
    }

    private func entry(for change: LibraryChange) -> EntryDraft {
        SessionRequest.library(change).draft(payload: [], at: engine.logTime(at: now), engine.options)
    }
}
