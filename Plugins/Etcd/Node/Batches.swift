#if Etcd
import NIOCore
import RaftCore
import RaftDaemon
import RaftKeyValue

/// Gathers the requests of one event-loop iteration, from all its connections, and passes them to the node together.
///
/// The commands become one batch, the keep-alives of each caller one command in it, and the reads share one copy of
/// the state machine. A request that is rejected for lack of a leader is repeated, because etcd's clients do not repeat
/// writes.
///
/// Rights are enforced here: each command of a call gets its caller, and each state is checked before a call sees it.
final class Batches {
    /// A request that waits for the node. Its `done` is called exactly once.
    private struct Request<Value> {
        /// The call that waits; nil for work that outlives its call.
        let call: Call?
        let deadline: NIODeadline
        let bytes: Int
        let kind: RequestBytes.Kind
        /// The share of the ``CommandWindow`` that it has.
        var weight = 0
        /// Whether it has set the ``Call/expiry`` of a call that had none, which it must clear again.
        var ownsExpiry = false
        let done: (Result<Value, EtcdError>) -> Void

        /// Whether its call has failed, or its client has left.
        var isAbandoned: Bool { call?.hasEnded == true }
    }

    typealias Renewal = (timesToLive: ArraySlice<Duration?>, revision: Revision)

    /// The time after which a request is repeated, unless a leader is found before.
    private static var pause: TimeAmount { .milliseconds(20) }

    let callers: Callers
    private let window: CommandWindow
    private let node: LoopNode
    private let limits: Limits
    private var commands: [KeyValueCommand] = []
    private var proposals: [Request<KeyValueOutput>] = []
    private var renewals: [(leases: [LeaseID], request: Request<Renewal>)] = []
    private var linearizableReads: [Request<KeyValueMachine>] = []
    private var localReads: [Request<KeyValueMachine>] = []
    private var repeats: [() -> Void] = []
    /// The reads for which the node's state is fresh enough, and that wait for time or for buffer space for their
    /// reply.
    private var confirmedReads = FairQueue<ObjectIdentifier?, Request<KeyValueMachine>>()
    private var isServingReads = false
    /// The expensive commands that are applied, and wait for time to encode their reply.
    private var applied = FairQueue<ObjectIdentifier?, (request: Request<KeyValueOutput>, output: KeyValueOutput)>()
    private var isScheduled = false

    init(_ node: LoopNode, _ limits: Limits, weight: SharedLimit) {
        self.node = node
        self.limits = limits
        window = CommandWindow(on: node.loop, total: weight)
        callers = Callers(node)
    }

    // MARK: Requests

    /// - Parameter call: Nil for a command that outlives its call. That must have its caller already.
    func propose(
        _ command: KeyValueCommand, for call: Call?, done: @escaping (Result<KeyValueOutput, EtcdError>) -> Void
    ) {
        guard let call else { return enter(command, for: nil, done: done) }
        guard let right = callers.rightToCheckFirst(for: call) else {
            return enter(.checked(command, caller: call.caller), for: call, done: done)
        }
        copyState(linearizable: true, needing: right, for: call) { [self] result in
            if case .failure(let error) = result { return done(.failure(error)) }
            guard !call.hasEnded else { return done(.failure(.stopped)) }
            enter(.checked(command, caller: call.caller), for: call, done: done)
        }
    }

    private func enter(
        _ command: KeyValueCommand, for call: Call?, done: @escaping (Result<KeyValueOutput, EtcdError>) -> Void
    ) {
        guard let request = admit(call, as: .commands, done) else { return }
        waitForWindow(request, command) { [self] in add(command, $0) }
    }

    /// - Parameter leases: At most `KeyValueLimits.batchCount`.
    func renew(_ leases: [LeaseID], for call: Call, done: @escaping (Result<Renewal, EtcdError>) -> Void) {
        guard let right = callers.rightToCheckFirst(for: call) else { return enter(leases, for: call, done: done) }
        copyState(linearizable: true, needing: right, for: call) { [self] result in
            if case .failure(let error) = result { done(.failure(error)) } else { enter(leases, for: call, done: done) }
        }
    }

    private func enter(_ leases: [LeaseID], for call: Call, done: @escaping (Result<Renewal, EtcdError>) -> Void) {
        guard let request = admit(call, as: .commands, done) else { return }
        waitForWindow(request, .keepAlive(leases)) { [self] in add(leases, $0) }
    }

    /// Passes a copy of the state machine to `body` when the connection has buffer space for a reply. Errors fail the
    /// call.
    func read(linearizable: Bool, for call: Call, _ body: @escaping (KeyValueMachine) throws -> Void) {
        copyState(linearizable: linearizable, for: call) { result in
            guard !call.hasEnded else { return }
            do { try body(try result.get()) } catch { call.fail(error) }
        }
    }

    /// Reads for a caller that handles errors itself.
    func copyState(linearizable: Bool, for call: Call, done: @escaping (Result<KeyValueMachine, EtcdError>) -> Void) {
        copyState(linearizable: linearizable, needing: call.right, for: call, done: done)
    }

    /// Reads with another right than that of the call.
    func copyState(
        linearizable: Bool, needing right: KeyValueRight?, for call: Call,
        done: @escaping (Result<KeyValueMachine, EtcdError>) -> Void
    ) {
        let request = admit(call, as: .reads) { [self] (result: Result<KeyValueMachine, EtcdError>) in
            guard case .success(let machine) = result,
                let rejection = callers.rejection(of: call, needing: right, in: machine)
            else { return done(result) }
            // Another member may have made the token a moment ago.
            guard rejection == .invalidToken, !linearizable else { return done(.failure(rejection)) }
            copyState(linearizable: true, needing: right, for: call, done: done)
        }
        if let request { add(read: request, linearizable: linearizable) }
    }

    private func admit<Value>(
        _ call: Call?, as kind: RequestBytes.Kind, _ done: @escaping (Result<Value, EtcdError>) -> Void
    ) -> Request<Value>? {
        let bytes = call?.requestBytes ?? 0
        // Work without a call follows an admitted request, so it is bounded too.
        guard call?.connection.hold(bytes, for: kind) != false else {
            done(.failure(.tooManyRequests))
            return nil
        }
        let deadline = call?.effectiveDeadline ?? node.loop.now + limits.timeout
        var request = Request(call: call, deadline: deadline, bytes: bytes, kind: kind, done: done)
        // A stream or a lock may last for any time, but none of its requests may. Without a quorum, the node can take a
        // minute to give up, in which a lease would expire before its client tries another member.
        if let call, call.expiry == nil {
            call.expire(after: deadline)
            request.ownsExpiry = true
        }
        return request
    }

    private func waitForWindow<Value>(
        _ request: Request<Value>, _ command: KeyValueCommand, then start: @escaping (Request<Value>) -> Void
    ) {
        let cost = CommandWindow.Cost(of: command, requestBytes: request.bytes, within: node.storeLimits)
        guard let call = request.call, !cost.isSmall else { return start(request) }
        window.enter(cost, for: call, until: request.deadline) { [self] isAdmitted in
            guard isAdmitted else {
                return complete(request, .failure(node.hasLeader ? .tooManyRequests : .noLeader))
            }
            var request = request
            request.weight = cost.weight
            start(request)
        }
    }

    private func complete<Value>(_ request: Request<Value>, _ result: Result<Value, EtcdError>) {
        request.call?.connection.release(request.bytes, for: request.kind)
        if request.ownsExpiry {
            request.call?.expiry = nil
        }
        request.done(result)
        // Only now is the reply counted instead.
        if request.weight > 0, let call = request.call { window.leave(request.weight, of: call) }
    }

    private func add(_ command: KeyValueCommand, _ request: Request<KeyValueOutput>) {
        commands.append(command)
        proposals.append(request)
        schedule()
    }

    private func add(_ leases: [LeaseID], _ request: Request<Renewal>) {
        renewals.append((leases, request))
        schedule()
    }

    private func add(read request: Request<KeyValueMachine>, linearizable: Bool) {
        if linearizable { linearizableReads.append(request) } else { localReads.append(request) }
        schedule()
    }

    // MARK: The end of an event-loop iteration

    private func schedule() {
        guard !exchange(&isScheduled, with: true) else { return }
        node.loop.assumeIsolated().execute { [self] in
            joinRenewals()
            isScheduled = false
            if !commands.isEmpty { submit(exchange(&commands, with: []), exchange(&proposals, with: [])) }
            if !linearizableReads.isEmpty { submit(exchange(&linearizableReads, with: []), linearizable: true) }
            if !localReads.isEmpty { submit(exchange(&localReads, with: []), linearizable: false) }
        }
    }

    /// Divides requests so that each traced one is alone, because a task has only one trace. The order stays, and the
    /// node joins them again.
    /// - Returns: Nil if they can stay together.
    private func partsByTrace<Value>(_ requests: [Request<Value>]) -> [Range<Int>]? {
        guard node.meter.hasSpans else { return nil }
        let isTraced = requests.map { $0.call?.metered.isTraced == true }
        let cuts = requests.indices.dropFirst().filter { isTraced[$0] || isTraced[$0 - 1] }
        return cuts.isEmpty ? nil : zip([0] + cuts, cuts + [requests.count]).map { $0..<$1 }
    }

    private func submit(_ commands: [KeyValueCommand], _ requests: [Request<KeyValueOutput>]) {
        // Each command passes here, also a retry and the second one of a call. The daemon closes the connection of a
        // client that loses its certificate or its role, so this also enforces those rights (rule N3).
        if requests.contains(where: { $0.isAbandoned }) {
            let open = requests.indices.filter { !requests[$0].isAbandoned }
            let abandoned = requests.filter(\.isAbandoned)
            if !open.isEmpty { submit(open.map { commands[$0] }, open.map { requests[$0] }) }
            for request in abandoned { complete(request, .failure(.stopped)) }
            return
        }
        if let parts = partsByTrace(requests) {
            for part in parts { submit(Array(commands[part]), Array(requests[part])) }
            return
        }
        node.run(for: requests[0].call) {
            try await $0.propose(batch: commands)
        } then: { [self] result in
            switch result {
            case .success(let outcomes):
                let end = node.loop.now + limits.timeSlice
                // A put that finds no disk space takes the rest of its batch with it. Deletes and renewals must not
                // suffer, and small puts not for an expensive one whose worst case does not fit now.
                var rejectedPut: Request<KeyValueOutput>?
                var spared: [Int] = []
                defer { if !spared.isEmpty { submit(spared.map { commands[$0] }, spared.map { requests[$0] }) } }
                for (index, request) in requests.enumerated() {
                    switch outcomes[index] {
                    case .success(let output) where request.weight > 0 && node.loop.now >= end:
                        completeInTimeSlice(request, output)
                    case .success(let output): complete(request, .success(output))
                    case .failure(let error)
                    where error.outcome == .rejected && (error.code == .diskFull || error.code == .overloaded):
                        let addsData = commands[index].addsData
                        if let rejectedPut,
                            !addsData || error.code == .overloaded && rejectedPut.weight > 0 && request.weight == 0
                        {
                            spared.append(index)
                        } else {
                            if addsData { rejectedPut = rejectedPut ?? request }
                            complete(request, .failure(EtcdError(error)))
                        }
                    case .failure(let error):
                        fail(request, with: EtcdError(error)) { [self, command = commands[index]] in
                            add(command, request)
                        }
                    }
                }
            case .failure where commands.count > 1:
                // Nothing was proposed, because one command is too large for the node. The others must not suffer.
                for (command, request) in zip(commands, requests) { submit([command], [request]) }
            case .failure(let error):
                fail(requests[0], with: EtcdError(error)) { [self] in add(commands[0], requests[0]) }
            }
        }
    }

    private func submit(_ requests: [Request<KeyValueMachine>], linearizable: Bool) {
        if let parts = partsByTrace(requests) {
            for part in parts { submit(Array(requests[part]), linearizable: linearizable) }
            return
        }
        node.copyState(linearizable: linearizable, for: requests[0].call) { [self] result in
            let end = node.loop.now + limits.timeSlice
            for request in requests {
                let client = request.call.map { ObjectIdentifier($0.connection) }
                switch result {
                case .success(let machine):
                    if node.loop.now < end, !confirmedReads.contains(client), isReady(request) {
                        complete(request, .success(machine))
                    } else {
                        confirmedReads.append(request, for: client)
                    }
                case .failure(let error):
                    fail(request, with: EtcdError(error), isIdempotent: true) { [self] in
                        add(read: request, linearizable: linearizable)
                    }
                }
            }
            planConfirmedReads()
        }
    }

    // MARK: Queued replies

    private func completeInTimeSlice(_ request: Request<KeyValueOutput>, _ output: KeyValueOutput) {
        applied.append((request, output), for: request.call.map { ObjectIdentifier($0.connection) })
        if applied.count == 1 { planApplied() }
    }

    private func planApplied() {
        node.loop.afterPause { [self] in
            let end = node.loop.now + limits.timeSlice
            while let (request, output) = applied.popFirst() {
                complete(request, .success(output))
                if node.loop.now >= end { break }
            }
            if !applied.isEmpty { planApplied() }
        }
    }

    private func isReady(_ read: Request<KeyValueMachine>) -> Bool { read.call?.connection.hasCapacity != false }

    private func isOver(_ read: Request<KeyValueMachine>) -> Bool {
        read.isAbandoned || node.loop.now >= read.deadline
    }

    private func planConfirmedReads() {
        guard !confirmedReads.isEmpty, !exchange(&isServingReads, with: true) else { return }
        node.loop.afterPause(confirmedReads.canPop(where: isReady) ? .milliseconds(1) : Self.pause) { [self] in
            // A later state is fresh enough too. Keeping the earlier one would keep old values in memory.
            node.copyState(linearizable: false) { [self] in serveConfirmedReads($0.mapError(EtcdError.init)) }
        }
    }

    private func serveConfirmedReads(_ state: Result<KeyValueMachine, EtcdError>) {
        let end = node.loop.now + limits.timeSlice
        while let read = confirmedReads.popFirst(where: { isOver($0) || isReady($0) }) {
            complete(read, isOver(read) ? .failure(.tooManyRequests) : state)
            if node.loop.now >= end { break }
        }
        isServingReads = false
        planConfirmedReads()
    }

    // MARK: Renewals

    private func joinRenewals() {
        guard !renewals.isEmpty else { return }
        let byCaller = Dictionary(grouping: exchange(&renewals, with: [])) { $0.request.call?.caller ?? .anonymous }
        for (caller, renewals) in byCaller { join(renewals, of: caller) }
    }

    private func join(_ renewals: [(leases: [LeaseID], request: Request<Renewal>)], of caller: KeyValueCaller) {
        var rest = renewals.filter { !$0.request.isAbandoned }[...]
        for (_, request) in renewals where request.isAbandoned { complete(request, .failure(.stopped)) }
        while !rest.isEmpty {
            var count = 0
            let group = rest.prefix {
                count += $0.leases.count
                return count <= KeyValueLimits.batchCount
            }
            rest = rest.dropFirst(group.count)
            // Each part decides for itself whether it is repeated.
            let request = Request<KeyValueOutput>(call: nil, deadline: .distantPast, bytes: 0, kind: .commands) {
                [self] result in
                guard result == .failure(.permissionDenied), group.count > 1 else {
                    return distribute(result, to: group)
                }
                // One forbidden lease must not end the other streams of its caller.
                for renewal in group { join([renewal], of: caller) }
            }
            add(.checked(.keepAlive(group.flatMap(\.leases)), caller: caller), request)
        }
    }

    private func distribute(
        _ result: Result<KeyValueOutput, EtcdError>,
        to group: ArraySlice<(leases: [LeaseID], request: Request<Renewal>)>
    ) {
        var start = 0
        for (leases, request) in group {
            switch result {
            case .success(.renewed(let times, let revision)):
                complete(request, .success((times[start..<start + leases.count], revision)))
            case .success: preconditionFailure("the output of a keep-alive is a renewal")
            case .failure(let error):
                fail(request, with: error, isIdempotent: true) { [self] in add(leases, request) }
            }
            start += leases.count
        }
    }

    // MARK: Repeating

    /// Fails a request, or retries it if a new leader may help.
    /// - Parameter isIdempotent: Whether it may be repeated also if its outcome is unknown.
    private func fail<Value>(
        _ request: Request<Value>, with error: EtcdError, isIdempotent: Bool = false, _ again: @escaping () -> Void
    ) {
        if error.concernsCaller { callers.refresh() }
        let givesUp = request.call?.lacksLeader == true
        guard error == .noLeader || isIdempotent && error == .timedOut, !givesUp else {
            return complete(request, .failure(error))
        }
        postpone(request, orFailWith: error, again)
    }

    private func postpone<Value>(
        _ request: Request<Value>, orFailWith error: EtcdError, _ again: @escaping () -> Void
    ) {
        guard node.loop.now + Self.pause < request.deadline else { return complete(request, .failure(error)) }
        repeats.append { [self] in
            if request.isAbandoned { complete(request, .failure(error)) } else { again() }
        }
        guard repeats.count == 1 else { return }
        node.loop.assumeIsolated().scheduleTask(in: Self.pause) { [self] in repeatNow() }
    }

    func repeatNow() { for again in exchange(&repeats, with: []) { again() } }
}

extension EventLoop {
    /// Runs `work` after the event loop has read its sockets.
    ///
    /// It does that only when no task is due. One timer would be due at once if other work came first, so this
    /// takes two in a row.
    fileprivate func afterPause(_ time: TimeAmount = .milliseconds(1), _ work: @escaping () -> Void) {
        let half = TimeAmount.nanoseconds(time.nanoseconds / 2)
        assumeIsolated().scheduleTask(in: half) { [self] in _ = assumeIsolated().scheduleTask(in: half, work) }
    }
}
#endif
