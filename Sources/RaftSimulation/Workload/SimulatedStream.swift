public import RaftCore
import RaftMembership
import RaftTesting

/// A stream of a ``SimulatedActor``. It runs until it ends or is closed.
///
/// Nodes serve it with the code that serves real clients. Its reader is sometimes slow, and its connection sometimes
/// breaks, also with a part on the way. The run counts "streams resumed" and "streams across snapshots".
public final class SimulatedStream<Machine: StateMachine> {
    private typealias Source = NodeStream<WatchedMachine<Machine>>

    private final class Connection {
        let process: SimulatedProcess
        let source: Source
        /// The last snapshot that the node had restored at the previous part; nil before the first part.
        var restored: LogIndex?

        init(_ source: Source, to process: SimulatedProcess) {
            self.source = source
            self.process = process
        }

        deinit { source.close() }
    }

    private let actor: SimulatedActor<Machine>
    private let guarantee: ReadGuarantee
    /// Nil when the stream has ended.
    private var receive: ((Result<Machine.Answer?, RaftError>) -> Void)?
    private var cursor: Machine.Query
    private var hasBegun = false
    private var connection: Connection?

    init(
        _ query: Machine.Query, _ guarantee: ReadGuarantee, of actor: SimulatedActor<Machine>,
        receive: @escaping (Result<Machine.Answer?, RaftError>) -> Void
    ) {
        cursor = query
        self.guarantee = guarantee
        self.actor = actor
        self.receive = receive
        actor.deliver(after: actor.delay()) { [self] in keepConnected() }
    }

    /// Asks the state machine for an answer although no change has concerned the stream.
    public func requestProgress() { connection?.source.requestProgress() }

    /// Closes the stream. Its callback is not called again.
    public func close() {
        receive = nil
        connection = nil
    }

    private var core: ClusterCore { actor.world.core }

    /// Replaces a connection that is lost, and looks again a little later.
    private func keepConnected() {
        guard receive != nil else { return }
        if let process = connection?.process {
            // Without faults no connection breaks by chance, for that would hide a stream that its node has forgotten.
            if process.isDead || (core.areFaultsOver ? !serves(process.node) : actor.random.chance(30)) {
                connection = nil
            }
        }
        if connection == nil { connect() }
        actor.deliver(after: actor.random.next(in: 50_000_000...250_000_000)) { [self] in keepConnected() }
    }

    /// Returns whether the node is an intact member. Another node may never learn of a change.
    private func serves(_ node: SimulatedNode) -> Bool {
        let members = core.properties.committedConfiguration.membership
        return node.member.flatMap(members.slot(of:)) != nil && node.corruption == nil
    }

    private func connect() {
        let nodes = core.nodes.filter { $0.isUp && (!core.areFaultsOver || serves($0)) }
        guard !nodes.isEmpty else { return }
        let node = actor.random.pick(nodes)
        guard let process = node.process, let raft = actor.world.cluster?.raft(node) else { return }
        actor.trace("streams from node \(node.id)")
        let connection = Connection(raft.openStream(cursor, guarantee), to: process)
        self.connection = connection
        askForPart(on: connection)
    }

    private func askForPart(on connection: Connection) {
        let callback = Callback<Result<Source.Part, RaftError>> { [weak self, weak connection] result in
            guard let self, let connection, !connection.process.isDead else { return }
            actor.deliver(after: actor.delay()) { [self] in
                if connection === self.connection { handle(result, from: connection) }
            }
        }
        connection.source.next { callback($0) }
    }

    private func handle(_ result: Result<Source.Part, RaftError>, from connection: Connection) {
        do {
            // As for a remote client, the cursor and the answer are only what their codecs keep.
            let part = try result.get().encoded(for: Machine.self)
            let restored = connection.process.node.restored
            if connection.restored == nil, hasBegun { actor.world.count("streams resumed") }
            if connection.restored ?? restored != restored { actor.world.count("streams across snapshots") }
            connection.restored = restored
            hasBegun = true
            if let next = part.next { cursor = try Machine.query(in: next) }
            if let answer = part.answer { receive?(.success(try answer.withUnsafeBytes(Machine.decodeAnswer))) }
            if part.next == nil { end(.success(nil)) } else { askForPart(on: connection) }
        } catch let error as RaftError {
            if error.code == .refused { end(.failure(error)) } else { self.connection = nil }
        } catch {
            actor.world.fail("streams", "a part of a stream cannot be encoded and decoded: \(error)")
        }
    }

    private func end(_ result: Result<Machine.Answer?, RaftError>) {
        let receive = receive
        close()
        receive?(result)
    }
}
