import RaftCore
import RaftMembership

/// The calls of operators that are in progress. The server for clients limits their number.
struct OperatorProcedures {
    typealias Effects = [Supervisor.Effect]

    private struct Call {
        let id: UInt64
        var procedure: any Procedure
        /// The steps that remain. The first is in progress, so a pending call has at least one.
        var steps: [ProcedureStep]
        /// The end of a pause, or the time at which a change of the audit next reads the status.
        var resumeTime: Duration?
        /// Whether the survey in progress has begun after the first step.
        var hasJoinedSurvey = false
    }

    /// In the order of their arrival.
    private var calls: [Call] = []

    var deadline: Duration? { calls.compactMap(\.resumeTime).min() }
    /// Whether a call waits for the survey in progress.
    var awaitsSurvey: Bool { calls.contains(where: \.hasJoinedSurvey) }

    mutating func begin(_ call: Supervisor.Call, as id: UInt64, _ effects: inout Effects, at now: Duration) {
        let procedure: any Procedure =
            switch call {
            case .survey, .bootstrap: Surveying()
            case .keepState(let node): StateKeeping(node: node)
            case .clearDivergence: DivergenceClearing()
            case .skipEntry(let index, let goal, let acceptsLoss):
                EntrySkipping(index, goal: goal, acceptsLoss: acceptsLoss)
            }
        let first: ProcedureStep = if case .bootstrap = call { .discover } else { .survey }
        calls.append(Call(id: id, procedure: procedure, steps: []))
        update(id, &effects, at: now) { _ in [first] }
    }

    mutating func cancel(_ id: UInt64, _ effects: inout Effects) {
        guard let call = calls.first(where: { $0.id == id }) else { return }
        if case .submit = call.steps[0] {
            effects.append(.node(.cancel(.call(id))))
        }
        let error = RaftError(.cancelled, "the call was cancelled: see raftctl status", outcome: .unknown)
        finish(id, with: .failure(error), &effects)
    }

    /// Resumes the calls whose pause has elapsed.
    mutating func advance(_ effects: inout Effects, at now: Duration) {
        for call in calls where call.resumeTime.map({ now >= $0 }) == true {
            update(call.id, &effects, at: now) { call in
                call.resumeTime = nil
                return if case .pause = call.steps[0] { Array(call.steps.dropFirst()) } else { call.steps }
            }
        }
    }

    /// Lets the calls that need a survey use the one that begins now, and returns whether there are any.
    mutating func joinSurvey() -> Bool {
        for position in calls.indices {
            guard case .survey = calls[position].steps[0] else { continue }
            calls[position].hasJoinedSurvey = true
        }
        return awaitsSurvey
    }

    // MARK: The results of steps

    mutating func receive(_ view: ClusterView, _ effects: inout Effects, at time: Supervisor.Time) {
        for call in calls where call.hasJoinedSurvey {
            update(call.id, &effects, at: time.monotonic) { call throws(RaftError) in
                call.hasJoinedSurvey = false
                return try call.procedure.plan(on: view, at: time)
            }
        }
    }

    mutating func receive(_ findings: DiscoveryFindings, for id: UInt64, _ effects: inout Effects, at now: Duration) {
        update(id, &effects, at: now) { _ throws(RaftError) in [.submit(try findings.bootstrapRequest())] }
    }

    mutating func receive(_ status: RaftStatus, for id: UInt64, _ effects: inout Effects, at now: Duration) {
        var proposal: StateAudit?
        update(id, &effects, at: now) { call throws(RaftError) in
            guard case .changeAudit(var change) = call.steps[0] else { preconditionFailure("no other step asks") }
            guard case .pending(let audit) = try change.advance(with: status) else {
                return Array(call.steps.dropFirst())
            }
            proposal = audit
            call.steps[0] = .changeAudit(change)
            call.resumeTime = now + AuditChange.pause
            return nil
        }
        if let proposal {
            effects.append(.node(.proposeAudit(proposal, replacing: status.membership.audit)))
        }
    }

    mutating func complete(
        _ id: UInt64, with result: Result<Supervisor.Reply, RaftError>, _ effects: inout Effects, at now: Duration
    ) {
        update(id, &effects, at: now) { call throws(RaftError) in
            // A comparison competes with clients and with the audit's own for a place in the node's queue.
            if case .submit(.compare) = call.steps[0], case .failure(let error) = result, error.code == .overloaded {
                return [.pause(.milliseconds(100))] + call.steps
            }
            let reply = try result.get()
            return call.steps.count == 1 ? [.reply(reply)] : Array(call.steps.dropFirst())
        }
    }

    // MARK: Running steps

    /// Changes a call, unless it was cancelled.
    /// - Parameter change: Returns the steps to start; nil if the current one continues.
    private mutating func update(
        _ id: UInt64, _ effects: inout Effects, at now: Duration,
        with change: (inout Call) throws(RaftError) -> [ProcedureStep]?
    ) {
        guard let position = calls.firstIndex(where: { $0.id == id }) else { return }
        do {
            guard let steps = try change(&calls[position]) else { return }
            calls[position].steps = steps
        } catch {
            return finish(id, with: .failure(error), &effects)
        }
        while case .perform(let action) = calls[position].steps[0] {
            effects.append(.node(action))
            calls[position].steps.removeFirst()
        }
        switch calls[position].steps[0] {
        case .survey, .perform: break
        case .discover: effects.append(.discover(reusing: [:], for: .call(id)))
        case .pause(let pause): calls[position].resumeTime = now + pause
        case .changeAudit: effects.append(.node(.readStatus(id: id)))
        case .submit(let request): effects.append(.node(.submit(request, for: .call(id))))
        case .requireCommand(let index): effects.append(.requireCommand(at: index, id: id))
        case .reply(let reply): finish(id, with: .success(reply), &effects)
        }
    }

    private mutating func finish(
        _ id: UInt64, with result: Result<Supervisor.Reply, RaftError>, _ effects: inout Effects
    ) {
        calls.removeAll { $0.id == id }
        effects.append(.answer(id, result))
    }
}
