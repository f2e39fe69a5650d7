import RaftCore
import RaftMembership

extension ModelChecker {
    /// Writes the root's disks, lets every node recover from them, and replays the root's prelude.
    static func makeRoot(
        _ options: ModelOptions, _ tables: inout ModelTables
    ) throws -> (ModelState, ModelViolation?) {
        var servers: [UInt32] = []
        for slot in 0..<options.root.nodes {
            let (hard, entries) = try options.root.disk(slot)
            let log = tables.logs.extend(.empty, by: entries)
            let committed = tables.logs.prefix(of: log, through: hard.commitHint) ?? .empty
            var ghost = ModelGhost()
            ghost.commits = [ModelGhost.Commit(term: tables.logs.last(of: committed).term, log: committed)]
            // The node restarts on this disk.
            let engine = RaftEngine(
                EngineArguments(
                    options: options.options, hardState: hard,
                    recovered: RecoveredLog(hardState: hard), seed: 1))
            var step = ServerStep(
                ModelServer(
                    slot: slot, engine: engine, hard: hard, disk: log,
                    base: options.root.base(at: slot, of: log, in: tables.logs),
                    memory: log, writes: [], errands: ModelErrands(), ghost: ghost))
            step.crash(durable: 0, &tables.logs)
            while step.errands.isDue(.restore) { step.run(.restore, at: .recent, &tables.logs) }
            if let violation = step.violation { return (ModelState(servers: [], budget: options.budget), violation) }
            servers.append(tables.number(of: step.result))
        }
        var state = ModelState(servers: servers, budget: options.budget)
        for prelude in options.root.preludes {
            if let violation = play(prelude, in: &state, &tables) { return (state, violation) }
        }
        return (state, nil)
    }

    private static func play(
        _ prelude: ModelRoot.Prelude, in state: inout ModelState, _ tables: inout ModelTables
    ) -> ModelViolation? {
        switch prelude {
        case .lead(let servers):
            return play(.deadline(.election), on: servers[0], among: servers, in: &state, &tables) { _, _ in false }
        case .win(let servers):
            return play(.deadline(.election), on: servers[0], among: servers, in: &state, &tables) { state, tables in
                tables.summaries[Int(state.servers[servers[0]])].isLeader
            }
        case .change(let leader, let peer):
            let voters = tables.servers[Int(state.servers[peer])].engine.membership.voters
            return play(.change(0), on: leader, among: Array(state.servers.indices), in: &state, &tables) {
                let membership = $1.servers[Int($0.servers[peer])].engine.membership
                return !membership.isJoint && membership.voters != voters
            }
        case .heartbeat(let leader):
            let servers = Array(state.servers.indices)
            return play(.deadline(.heartbeat), on: leader, among: servers, in: &state, &tables) { state, tables in
                state.messages.filter { Int(tables.addressees[Int($0)]) == leader }.count == servers.count - 1
            }
        }
    }

    /// Gives `server` the input. Then completes every write and delivers every message between the named nodes, in
    /// order, until nothing is left to do or the awaited state is reached. In the second case, the remaining messages
    /// and writes stay in progress.
    private static func play(
        _ input: LocalInput, on server: Int, among servers: [Int], in state: inout ModelState,
        _ tables: inout ModelTables, until isThere: (ModelState, ModelTables) -> Bool
    ) -> ModelViolation? {
        let underWay = state.messages
        state.messages = []
        var pending: (slot: Int, input: LocalInput)? = (server, input)
        while let (slot, input) = pending {
            let result = tables.result(of: input, on: state.servers[slot])
            if result.violation >= 0 { return tables.violations[Int(result.violation)] }
            state.servers[slot] = result.server
            let last = Int(result.firstSend) + Int(result.sendCount) + Int(result.heartbeatCount)
            for message in tables.sends[Int(result.firstSend)..<last]
            where servers.contains(Int(tables.addressees[Int(message)])) { state.messages.append(message) }
            pending = nil
            if isThere(state, tables) { break }
            if let slot = servers.first(where: { tables.summaries[Int(state.servers[$0])].writes > 0 }) {
                pending = (slot, .complete(0))
            } else if let (slot, errand) = dueErrand(of: servers, state, tables) {
                pending = (slot, .errand(errand, at: .recent))
            } else if !state.messages.isEmpty {
                let message = state.messages.removeFirst()
                // The follower's leader timeout has passed, so that it may vote.
                let moment: ModelMoment = tables.messages[Int(message)].isVoteRequest ? .late : .recent
                pending = (Int(tables.addressees[Int(message)]), .deliver(message, at: moment))
            }
        }
        state.messages = Set(state.messages + underWay).sorted()
        return nil
    }

    private static func dueErrand(
        of servers: [Int], _ state: ModelState, _ tables: ModelTables
    ) -> (slot: Int, errand: ModelErrand)? {
        for slot in servers {
            let due = tables.summaries[Int(state.servers[slot])].errands
            if let errand = ModelErrand.allCases.first(where: { due & 1 << $0.rawValue != 0 }) { return (slot, errand) }
        }
        return nil
    }
}

extension ModelRoot {
    /// Returns the snapshot on the disk of the node in `slot`, which has this log.
    fileprivate func base(at slot: Int, of log: LogHandle, in logs: LogTree) -> ModelBase? {
        let purged = LogIndex(disks[slot].compacted)
        guard purged > .zero, let covered = logs.prefix(of: log, through: purged) else { return nil }
        let snapshot = logs.snapshot(of: covered, cluster: Self.cluster)
        return ModelBase(held: ModelSnapshot(snapshot, of: covered), purged: purged)
    }
}
