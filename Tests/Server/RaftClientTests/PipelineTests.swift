import RaftMembership
import Synchronization
import TestHelpers
import Testing

@testable import ClientTestHelpers
@testable import RaftClient
@testable import RaftCore

@Suite("A client keeps many submitted commands in flight, in order (W14)", .timeLimit(.minutes(1)))
struct PipelineTests {
    /// A fault at the first attempt of a command.
    enum Fault: Sendable {
        /// The leader rejects this command only.
        case rejection
        /// The other node leads from here on.
        case transfer
        /// The leader applies the command, and its answer is lost.
        case lostAnswer
        /// The command is lost on its way.
        case lostRequest
        /// The leader closes the connection, and the other node leads.
        case crash
        /// The leader answers no more, and the other node leads.
        case hang
        case expiry
    }

    /// Two fake nodes that share a real table of sessions. Commands are numbered by their first byte.
    private final class Cluster: Sendable {
        struct State {
            var faults: [UInt8: Fault]
            /// Whether sessions are opened. While they are not, the client queues its commands.
            var isReady = false
            var addresses: [String] = []
            var leader = 1
            var hanging: Int?
            var index = LogIndex(1)
            var sessions = SessionTable()
            var applied: [UInt8] = []
            var received: [UInt8] = []

            mutating func respond(to request: ClientRequest, on node: Int) -> FakeNode.Action {
                guard node != hanging else { return .silence }
                guard node == leader else { return redirect }
                index = index.next
                switch request.kind {
                case .openSession:
                    guard isReady else { return .error(.overloaded) }
                    _ = sessions.open(at: index, nonce: 1, SessionLimits())
                    let session = OpenedSession(id: SessionID(index: index, nonce: 1), limits: SessionLimits())
                    return .answer(ClientResponse(.session(session)))
                case .closeSession(let session):
                    sessions.close(session)
                    return .ok([])
                case .proposeInSession(let command, let call): return respond(to: command[0], as: call)
                default: return .silence
                }
            }

            private var redirect: FakeNode.Action {
                .error(.notLeader, leader: LeaderHint(id: 1, clientAddresses: [addresses[leader]]))
            }

            private mutating func respond(to command: UInt8, as call: SessionCall) -> FakeNode.Action {
                received.append(command)
                switch faults.removeValue(forKey: command) {
                case nil: return apply(command, as: call)
                case .rejection: return .error(.overloaded)
                case .lostRequest: return .silence
                case .lostAnswer:
                    _ = apply(command, as: call)
                    return .silence
                case .transfer:
                    leader = 1 - leader
                    return redirect
                case .crash:
                    leader = 1 - leader
                    return .hangUp
                case .hang:
                    hanging = leader
                    leader = 1 - leader
                    return .silence
                case .expiry:
                    sessions.close(call.session)
                    return apply(command, as: call)
                }
            }

            /// Applies a command unless its session forbids that. The state machine refuses the command 0.
            mutating func apply(_ command: UInt8, as call: SessionCall) -> FakeNode.Action {
                switch sessions.begin(call) {
                case .refused: return .error(.sessionExpired)
                case .repeated: break
                case .execute:
                    applied.append(command)
                    sessions.record(SessionResult(serial: call.serial, index: index, outcome: .output([])), of: call)
                }
                return command == 0 ? .answer(ClientResponse(.error(RaftError(.refused, "zero")))) : .ok([command])
            }
        }

        let state: Mutex<State>

        init(_ faults: [UInt8: Fault]) { state = Mutex(State(faults: faults)) }

        var applied: [UInt8] { state.withLock { $0.applied } }
        var received: [UInt8] { state.withLock { $0.received } }

        func becomeReady() { state.withLock { $0.isReady = true } }
    }

    private struct Setup {
        let cluster: Cluster
        let nodes: [FakeNode]
        let client: RaftClient
        let session: RaftClientSession

        /// Submits commands before the session opens, so that all but the first are sent in one write.
        func submit(_ commands: some Sequence<UInt8>) async throws -> [PendingOutput<[UInt8]>] {
            var pending: [PendingOutput<[UInt8]>] = []
            for command in commands {
                pending.append(try await session.submit([command]))
            }
            cluster.becomeReady()
            return pending
        }
    }

    /// Runs `body` with a client whose first endpoint is a follower. By default, no timer of the client fires.
    private func withCluster(
        faults: [UInt8: Fault] = [:], hasLibrary: Bool = false,
        configure: (inout RaftClientOptions) -> Void = { _ in }, _ body: (Setup) async throws -> Void
    ) async throws {
        let cluster = Cluster(faults)
        var nodes: [FakeNode] = []
        for node in 0..<2 {
            nodes.append(
                try await FakeNode.start(mayCrash: hasLibrary) { request, _ in
                    cluster.state.withLock { $0.respond(to: request, on: node) }
                })
        }
        let addresses = nodes.map(\.address)
        cluster.state.withLock { $0.addresses = addresses.map { "\($0)" } }
        var options = RaftClientOptions()
        options.timeout = .seconds(120)
        options.attemptTimeout = .seconds(120)
        configure(&options)
        let client = RaftClient(endpoints: addresses, options: options)
        try await body(Setup(cluster: cluster, nodes: nodes, client: client, session: client.makeSession()))
        await client.close()
        for node in nodes {
            await node.stop()
        }
    }

    private func failure(of pending: PendingOutput<[UInt8]>) async -> RaftError? {
        do {
            _ = try await pending.value
            return nil
        } catch {
            return error
        }
    }

    private func outcomes(of pending: [PendingOutput<[UInt8]>]) async -> [RaftError.Outcome] {
        var outcomes: [RaftError.Outcome] = []
        for output in pending {
            outcomes.append(await failure(of: output)?.outcome ?? .committed)
        }
        return outcomes
    }

    // MARK: Order

    @Test("A start at a follower fails no command, and each is sent once and gets its own output (W14)")
    func start() async throws {
        try await withCluster { setup in
            for (position, pending) in try await setup.submit(1...200).enumerated() {
                #expect(try await pending.value == [UInt8(position + 1)])
            }
            #expect(setup.cluster.received == Array(1...200))
        }
    }

    @Test("Later commands wait neither for the answer to an earlier one, nor stop at a refusal (W14)")
    func inFlight() async throws {
        try await withCluster(faults: [2: .lostAnswer]) { setup in
            let pending = try await setup.submit([0, 2, 3])
            #expect(await failure(of: pending[0])?.code == .refused)
            #expect(try await pending[2].value == [3])
        }
    }

    @Test(
        "Commands that no later one has overtaken are retried in order (W14)",
        arguments: [Fault.transfer, .crash, .hang, .expiry], [1, 3, 5] as [UInt8])
    func retried(fault: Fault, command: UInt8) async throws {
        func configure(_ options: inout RaftClientOptions) {
            if fault == .hang { options.attemptTimeout = .milliseconds(100) }
        }
        try await withCluster(faults: [command: fault], configure: configure) { setup in
            let pending = try await setup.submit(1...5)
            #expect(await outcomes(of: pending) == Array(repeating: .committed, count: 5))
            #expect(setup.cluster.applied == [1, 2, 3, 4, 5])
        }
    }

    @Test("A rejected command fails with its rejection if a later one was applied (W1, W14)")
    func overtaken() async throws {
        try await withCluster(faults: [3: .rejection, 5: .rejection]) { setup in
            let pending = try await setup.submit(1...5)
            #expect(await outcomes(of: pending) == [.committed, .committed, .rejected, .committed, .committed])
            #expect(await failure(of: pending[2])?.code == .overloaded)
            #expect(setup.cluster.applied == [1, 2, 4, 5])
        }
    }

    @Test(
        "After a failover, a command without an answer is unknown if a later one was applied (W1, W14)",
        arguments: [Fault.lostAnswer, .lostRequest])
    func failover(fault: Fault) async throws {
        try await withCluster(faults: [2: fault, 3: .lostAnswer, 4: .crash]) { setup in
            let pending = try await setup.submit(1...5)
            #expect(await outcomes(of: pending) == [.committed, .unknown, .committed, .committed, .committed])
            #expect(setup.cluster.applied == (fault == .lostAnswer ? [1, 2, 3, 4, 5] : [1, 3, 4, 5]))
        }
    }

    @Test("A new session gets no command that is applied or overtaken in the expired one (W4, W14)")
    func expiry() async throws {
        try await withCluster(faults: [2: .rejection, 4: .expiry]) { setup in
            let pending = try await setup.submit(1...5)
            #expect(await outcomes(of: pending) == [.committed, .rejected, .committed, .committed, .committed])
            #expect(setup.cluster.applied == [1, 3, 4, 5])
        }
        try await withCluster(faults: [2: .lostAnswer, 3: .expiry, 4: .crash]) { setup in
            let pending = try await setup.submit(1...4)
            #expect(await outcomes(of: pending) == [.committed, .unknown, .rejected, .unknown])
            #expect(try await outcomes(of: setup.submit([5])) == [.committed])
            #expect(setup.cluster.applied == [1, 2, 5])
        }
    }

    @Test("A command that has timed out is unknown, and is not applied if it arrives after a later one (W14)", .slow)
    func late() async throws {
        try await withCluster(faults: [2: .lostRequest], configure: { $0.timeout = .seconds(2) }) { setup in
            let pending = try await setup.submit(1...3)
            #expect(await outcomes(of: pending) == [.committed, .unknown, .committed])
            for case .proposeInSession([2], let call) in setup.nodes[1].requests.map(\.kind) {
                _ = setup.cluster.state.withLock { $0.apply(2, as: call) }
            }
            #expect(setup.cluster.applied == [1, 3])
        }
    }

    @Test("A state machine with a library gets one command at a time, so that none overtakes a heavy one (C21, W14)")
    func library() async throws {
        try await withCluster(faults: [2: .rejection], hasLibrary: true) { setup in
            let pending = try await setup.submit(1...3)
            #expect(await outcomes(of: pending) == [.committed, .committed, .committed])
            #expect(setup.cluster.applied == [1, 2, 3])
        }
    }

    // MARK: Backpressure, cancellation and closing

    @Test("Tasks wait for the window, and none is rejected as overloaded (W14)")
    func backpressure() async throws {
        try await withCluster(configure: { $0.maximumOperations = 2 }) { setup in
            let session = setup.session
            setup.cluster.becomeReady()
            try await withThrowingTaskGroup(of: Void.self) { group in
                for first in stride(from: 1, to: 200, by: 20) {
                    group.addTask {
                        var pending: [PendingOutput<[UInt8]>] = []
                        for command in first..<first + 20 {
                            pending.append(try await session.submit([UInt8(command)]))
                        }
                        for output in pending {
                            _ = try await output.value
                        }
                    }
                }
                try await group.waitForAll()
            }
            #expect(setup.cluster.applied.sorted() == Array(1...200))
        }
    }

    @Test("Concurrent proposals beyond the results that a session keeps wait, and none is rejected (W4)")
    func manyProposals() async throws {
        try await withCluster { setup in
            let session = setup.session
            let count = 3 * SessionLimits().results
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<count {
                    group.addTask { _ = try await session.propose([1]) }
                }
                setup.cluster.becomeReady()
                try await group.waitForAll()
            }
            #expect(setup.cluster.applied.count == count)
        }
    }

    @Test(
        "A command waits while the window is full, and is rejected if its task is cancelled there (W13, W14)",
        arguments: [(operations: 2, bytes: 1), (operations: 100, bytes: 2 << 20)])
    func fullWindow(operations: Int, bytes: Int) async throws {
        try await withCluster(configure: { $0.maximumOperations = operations }) { setup in
            let session = setup.session
            for command: UInt8 in [1, 2] {
                _ = try await session.submit(Array(repeating: command, count: bytes))
            }
            let waiter = Task { try await session.submit([3]) }
            // Each round of attempts to open the session gives the task more time to reach the window.
            let leader = setup.nodes[1]
            let rounds = leader.requests.count + 2
            #expect(await eventually { leader.requests.count >= rounds })
            waiter.cancel()
            let error = await #expect(throws: RaftError.self) { try await waiter.value }
            #expect(error == .cancelledBeforeSending)
            setup.cluster.becomeReady()
            #expect(try await session.submit([4]).value == [4])
            #expect(setup.cluster.applied == [1, 2, 4])
        }
    }

    @Test("A cancelled wait is unknown, and its command keeps its place and its output (W13)")
    func cancelledWait() async throws {
        try await withCluster { setup in
            let pending = try await setup.session.submit([1])
            func waitCancelled() async -> RaftError? {
                await Task {
                    withUnsafeCurrentTask { $0?.cancel() }
                    return await failure(of: pending)
                }.value
            }
            #expect(await waitCancelled() == .cancelledAfterSending)
            #expect(try await outcomes(of: setup.submit([2])) == [.committed])
            #expect(await waitCancelled() == nil)
            #expect(setup.cluster.applied == [1, 2])
        }
    }

    @Test("Closing a session waits for its submitted commands, and later ones open another (W4)")
    func closeSession() async throws {
        try await withCluster { setup in
            _ = try await setup.submit(1...3)
            await setup.session.close()
            #expect(setup.cluster.applied == [1, 2, 3])
            #expect(setup.cluster.state.withLock { $0.sessions.count } == 0)
            #expect(try await outcomes(of: setup.submit(4...5)) == [.committed, .committed])
        }
    }

    @Test("Closing the client fails the commands in flight as unknown, and rejects further ones (W1)")
    func closeClient() async throws {
        try await withCluster(faults: [2: .lostRequest, 3: .lostRequest]) { setup in
            let pending = try await setup.submit(1...3)
            let cluster = setup.cluster
            #expect(await eventually { cluster.received.count == 3 })
            await setup.client.close()
            #expect(await outcomes(of: pending) == [.committed, .unknown, .unknown])
            await #expect(throws: RaftError.clientClosed) { try await setup.session.submit([4]) }
        }
    }
}
