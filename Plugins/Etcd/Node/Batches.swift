#if Etcd
    import NIOCore
    import RaftCore
    import RaftKeyValue

    /// Gathers the requests of all connections in one turn of the event loop, and passes them to the node together.
    ///
    /// The commands become one batch, the keep-alives one command in it, and the reads share one copy of the state
    /// machine. A request that is rejected for lack of a leader is repeated, because etcd's clients do not repeat
    /// writes.
    final class Batches {
        /// A request that waits for the node. Its `done` is called exactly once.
        private struct Request<Value> {
            /// The call that waits; nil for work that outlives its call.
            let call: Call?
            let deadline: NIODeadline
            let bytes: Int
            let done: (Result<Value, EtcdError>) -> Void
        }

        typealias Renewal = (timesToLive: ArraySlice<Duration?>, revision: Revision)

        /// The time after which a request is repeated, unless a leader is found before.
        private static var pause: TimeAmount { .milliseconds(20) }

        private let node: LoopNode
        private let limits: Limits
        private var commands: [KeyValueCommand] = []
        private var proposals: [Request<KeyValueOutput>] = []
        private var renewals: [(leases: [LeaseID], request: Request<Renewal>)] = []
        private var linearizableReads: [Request<KeyValueMachine>] = []
        private var localReads: [Request<KeyValueMachine>] = []
        private var repeats: [() -> Void] = []
        private var (pendingRequests, pendingBytes) = (0, 0)
        private var isScheduled = false

        init(_ node: LoopNode, _ limits: Limits) {
            self.node = node
            self.limits = limits
        }

        // MARK: Requests

        func propose(
            _ command: KeyValueCommand, for call: Call?, done: @escaping (Result<KeyValueOutput, EtcdError>) -> Void
        ) {
            if let request = admit(call, done) { add(command, request) }
        }

        /// - Parameter leases: At most `KeyValueLimits.batchCount`.
        func renew(_ leases: [LeaseID], for call: Call, done: @escaping (Result<Renewal, EtcdError>) -> Void) {
            if let request = admit(call, done) { add(leases, request) }
        }

        /// Passes a copy of the state machine to `body` when the connection has room for a reply. Errors end the call.
        func read(linearizable: Bool, for call: Call, _ body: @escaping (KeyValueMachine) throws -> Void) {
            copyState(linearizable: linearizable, for: call) { result in
                guard !call.hasEnded else { return }
                do { try body(try result.get()) } catch { call.fail(error) }
            }
        }

        /// Reads for a caller that handles errors itself.
        func copyState(linearizable: Bool, for call: Call, done: @escaping (Result<KeyValueMachine, EtcdError>) -> Void)
        {
            if let request = admit(call, done) { add(read: request, linearizable: linearizable) }
        }

        private func admit<Value>(_ call: Call?, _ done: @escaping (Result<Value, EtcdError>) -> Void) -> Request<
            Value
        >? {
            let bytes = call?.requestBytes ?? 0
            // Work without a call follows an admitted request, so it is bounded too.
            guard call == nil || pendingRequests < limits.pendingRequests && pendingBytes + bytes <= limits.pendingBytes
            else {
                done(.failure(.tooManyRequests))
                return nil
            }
            pendingRequests += 1
            pendingBytes += bytes
            return Request(
                call: call, deadline: call?.patience ?? node.loop.now + limits.patience, bytes: bytes, done: done)
        }

        private func complete<Value>(_ request: Request<Value>, _ result: Result<Value, EtcdError>) {
            pendingRequests -= 1
            pendingBytes -= request.bytes
            request.done(result)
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

        // MARK: The end of a turn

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

        private func submit(_ commands: [KeyValueCommand], _ requests: [Request<KeyValueOutput>]) {
            node.run {
                try await $0.propose(batch: commands)
            } then: { [self] result in
                switch result {
                case .success(let outcomes):
                    for (index, request) in requests.enumerated() {
                        switch outcomes[index] {
                        case .success(let output): complete(request, .success(output))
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
            node.run {
                try await $0.read(linearizable ? .linearizable : .stale) { $0 }
            } then: { [self] result in
                let result = result.mapError(EtcdError.init)
                for request in requests {
                    let again = { [self] in add(read: request, linearizable: linearizable) }
                    switch result {
                    case .success where request.call?.connection.hasRoom == false:
                        postpone(request, orFailWith: .tooManyRequests, again)
                    case .success: complete(request, result)
                    case .failure(let error): fail(request, with: error, isIdempotent: true, again)
                    }
                }
            }
        }

        private func joinRenewals() {
            var rest = exchange(&renewals, with: [])[...]
            while !rest.isEmpty {
                var count = 0
                let group = rest.prefix {
                    count += $0.leases.count
                    return count <= KeyValueLimits.batchCount
                }
                rest = rest.dropFirst(group.count)
                // Each part decides for itself whether it is repeated.
                pendingRequests += 1
                let request = Request<KeyValueOutput>(call: nil, deadline: .distantPast, bytes: 0) { [self] in
                    distribute($0, to: group)
                }
                add(.keepAlive(group.flatMap(\.leases)), request)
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

        /// Ends a request with an error, or repeats it if a new leader may help.
        /// - Parameter isIdempotent: Whether it may be repeated also if its outcome is unknown.
        private func fail<Value>(
            _ request: Request<Value>, with error: EtcdError, isIdempotent: Bool = false, _ again: @escaping () -> Void
        ) {
            let givesUp = node.isWitness || request.call?.requiresLeader == true && !node.hasLeader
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
                if request.call?.hasEnded == true { complete(request, .failure(error)) } else { again() }
            }
            guard repeats.count == 1 else { return }
            node.loop.assumeIsolated().scheduleTask(in: Self.pause) { [self] in repeatNow() }
        }

        func repeatNow() { for again in exchange(&repeats, with: []) { again() } }
    }
#endif
