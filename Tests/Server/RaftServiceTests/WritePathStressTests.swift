import Logging
import RaftClient
import RaftCore
import RaftMembership
import RaftService
import RaftStorageLMDB
import RaftTracing
import RaftTransportUnix
import ServiceLifecycle
import Synchronization
import TestHelpers
import Testing

/// `make sanitize-thread` and `make sanitize-address` run this suite. Threads decide its races, so no seed replays it.
@Suite("The path of a write, on real threads, sockets and disks", .timeLimit(.minutes(5)))
struct WritePathStressTests {
    /// A state machine that lists the numbers of its commands. An output is the position in that list.
    private struct Ledger: StateMachine {
        private(set) var numbers: [Int] = []

        mutating func apply(_ number: Int, at entry: EntryPosition) -> Int {
            numbers.append(number)
            return numbers.count - 1
        }

        /// Encodes a number, and pads a few to more than the driver appends in one iteration.
        static func encodeCommand(_ number: Int, into bytes: inout [UInt8]) {
            withUnsafeBytes(of: number) { bytes += $0 }
            bytes += [UInt8](repeating: 0, count: number.isMultiple(of: 97) ? 2 * bytesPerIteration : 0)
        }

        static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> Int { bytes.loadUnaligned(as: Int.self) }
    }

    /// A storage that tells `Outcomes` of each command after its commit has returned.
    private final class WatchedStorage: LogStorage {
        private let inner: any LogStorage
        private let didCommit: @Sendable (Int) -> Void

        init(_ inner: any LogStorage, didCommit: @escaping @Sendable (Int) -> Void) {
            self.inner = inner
            self.didCommit = didCommit
        }

        func commit(_ batches: [StorageBatch]) throws {
            try inner.commit(batches)
            for entries in batches.map(\.entries) {
                for position in 0..<entries.count where entries.kind(at: position) == .command {
                    didCommit(entries.withPayload(at: position) { Ledger.decodeCommand($0) })
                }
            }
        }

        func recover() throws -> RecoveredLog { try inner.recover() }
        func close() { inner.close() }

        func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
            try inner.entries(in: range, maxBytes: maxBytes)
        }
    }

    /// The commits and the answers of a run, by the numbers of the commands.
    private final class Outcomes: Sendable {
        let disks = Mutex<[Int: Set<NodeID>]>([:])
        let results = Mutex<[Int: [Result<Int, RaftError>]]>([:])
        /// The answered commands that no quorum of disks had at that moment.
        let early = Mutex<[Int]>([])

        func record(_ result: Result<Int, RaftError>, of number: Int) {
            if case .success = result, disks.withLock({ $0[number]?.count ?? 0 }) < 2 {
                early.withLock { $0.append(number) }
            }
            results.withLock { $0[number, default: []].append(result) }
        }
    }

    private enum Call: CaseIterable { case single, batch, submitted, remoteBurst, cancelledSingle, cancelledBatch }

    /// The commands that a caller has sent together.
    private typealias Group = (call: Call, numbers: [Int])

    private static let bytesPerIteration = 16 << 10
    private static let callers = 12
    private static let rounds = 60
    private static let groupSize = 5

    private let outcomes = Outcomes()

    @Test("Each call ends once, in order, and after its commit, while the leadership moves (W1, W3, W6, D1)", .slow)
    func stress() async throws {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        let nodes = try await form(in: directory)
        let groups = await withTaskGroup { tasks in
            for caller in 0..<Self.callers {
                tasks.addTask { await run(caller, among: nodes) }
            }
            return await tasks.reduce(into: [Group]()) { $0 += $1 }
        }
        var ledgers: [[Int]] = []
        for node in nodes {
            ledgers.append(await readLedger(of: node))
        }
        for node in nodes {
            await node.shutdown()
        }
        let longest = ledgers.max { $0.count < $1.count } ?? []
        #expect(ledgers.allSatisfy { longest.starts(with: $0) }, "the nodes have applied different commands")
        check(groups, against: longest)
    }

    @Test("The submitted commands of a client keep their order while the leader changes and stops (W14)", .slow)
    func client() async throws {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        let nodes = try await form(in: directory)
        let addresses = nodes.indices.map { directory.socket("client\($0)") }
        let services = zip(nodes, addresses).map {
            ServiceGroup(services: [RaftService($0, admin: $1)], logger: Logger(label: "test"))
        }
        let running = services.map { service in Task { try await service.run() } }
        var options = RaftClientOptions()
        options.timeout = .seconds(120)
        let client = RaftClient(endpoints: try addresses.map { try RaftAddress($0) }, options: options)
        let numbers = Array(0..<5000)
        await submit(numbers, to: client.machine(Ledger.self)) { number in
            if number == 3500 {
                await services[0].triggerGracefulShutdown()
            }
            guard number == 1500 || number == 2500 else { return }
            for node in nodes where (try? await node.transferLeadership()) != nil {
                break
            }
        }
        await client.close()
        let ledger = await readLedger(of: nodes[1])
        for (service, task) in zip(services, running) {
            await service.triggerGracefulShutdown()
            try await task.value
        }
        check([(.submitted, numbers)], against: ledger)
    }

    private func form(in directory: TemporaryDirectory) async throws -> [Raft<Ledger>] {
        var options = RaftOptions()
        options.proposalBytesPerIteration = Self.bytesPerIteration
        options.bootstrapDelay = .zero
        let members: [NodeID: String] = [1: directory.socket("1"), 2: directory.socket("2"), 3: directory.socket("3")]
        var nodes: [Raft<Ledger>] = []
        for (id, address) in members.sorted(by: { $0.key < $1.key }) {
            let storage = StorageProvider { [outcomes, path = "\(directory.path)/\(id)"] context in
                WatchedStorage(try StorageProvider.lmdb(at: path).open(context)) { number in
                    _ = outcomes.disks.withLock { $0[number, default: []].insert(id) }
                }
            }
            nodes.append(
                try await Raft.start(
                    Ledger(), as: id, storage: storage, transport: .unix(listeningOn: address), options: options,
                    tracer: .silent))
        }
        try await nodes[0].bootstrap(members)
        for node in nodes {
            _ = await readLedger(of: node)
        }
        return nodes
    }

    private func readLedger(of node: Raft<Ledger>) async -> [Int] {
        let ledger = Mutex<[Int]?>(nil)
        let isRead = await eventually(within: .seconds(120)) {
            let numbers: [Int]? = try? await node.read { $0.numbers }
            ledger.withLock { $0 = numbers }
            return numbers != nil
        }
        #expect(isRead)
        return ledger.withLock { $0 } ?? []
    }

    /// Makes calls one after another at one node. The first caller also moves the leadership.
    private func run(_ caller: Int, among nodes: [Raft<Ledger>]) async -> [Group] {
        var groups: [Group] = []
        for round in 0..<Self.rounds {
            let call = Call.allCases[(round + caller) % Call.allCases.count]
            let first = (caller * Self.rounds + round) * Self.groupSize
            let numbers = Array(first..<first + (call == .single || call == .cancelledSingle ? 1 : Self.groupSize))
            groups.append((call, numbers))
            await make(call, with: numbers, on: nodes[caller % nodes.count])
            guard caller == 0, round % 20 == 10 else { continue }
            for node in nodes where (try? await node.transferLeadership()) != nil {
                break
            }
        }
        return groups
    }

    private func make(_ call: Call, with numbers: [Int], on node: Raft<Ledger>) async {
        switch call {
        case .single, .batch: await propose(numbers, on: node)
        case .submitted: await submit(numbers, to: node) { _ in }
        case .cancelledSingle, .cancelledBatch:
            let running = Task { await propose(numbers, on: node) }
            // The delays range from none to more than a commit takes, so some cancellations meet the completion.
            let end = ContinuousClock.now + .microseconds(Int.random(in: 0..<1 << Int.random(in: 0...14)))
            while .now < end { await Task.yield() }
            running.cancel()
            await running.value
        case .remoteBurst:
            let (answers, answered) = AsyncStream<Void>.makeStream()
            for number in numbers {
                node.propose(encoded: (try? Ledger.encoded(number)) ?? [], isRemote: true) { [outcomes] in
                    outcomes.record($0.map(\.output), of: number)
                    answered.yield()
                }
            }
            for await _ in answers.prefix(numbers.count) {}
        }
    }

    private func submit(_ numbers: [Int], to target: some Replicated<Ledger>, after step: (Int) async -> Void) async {
        var pending: [(number: Int, output: PendingOutput<Int>)] = []
        for number in numbers {
            do { pending.append((number, try await target.submit(number))) } catch {
                outcomes.record(.failure(error), of: number)
            }
            await step(number)
        }
        for (number, output) in pending {
            do { outcomes.record(.success(try await output.value), of: number) } catch {
                outcomes.record(.failure(error), of: number)
            }
        }
    }

    private func propose(_ numbers: [Int], on node: Raft<Ledger>) async {
        let results: [Result<Int, RaftError>]
        do throws(RaftError) {
            results =
                numbers.count > 1
                ? try await node.propose(batch: numbers) : [.success(try await node.propose(numbers[0]))]
        } catch {
            results = numbers.map { _ in .failure(error) }
        }
        for (number, result) in zip(numbers, results) {
            outcomes.record(result, of: number)
        }
    }

    private func check(_ groups: [Group], against ledger: [Int]) {
        let results = outcomes.results.withLock { $0 }
        let early = outcomes.early.withLock { $0 }
        let positions = Dictionary(zip(ledger, ledger.indices)) { first, _ in first }
        #expect(early.isEmpty, "commands were answered before their commit")
        #expect(positions.count == ledger.count, "a command was applied twice")
        var answered = 0
        var lastPositions: [Int: Int] = [:]
        for number in groups.flatMap(\.numbers) {
            #expect(results[number]?.count == 1, "call \(number) must end once")
            switch results[number]?.first {
            case .success(let position):
                answered += 1
                let caller = number / (Self.rounds * Self.groupSize)
                let former = lastPositions.updateValue(position, forKey: caller) ?? -1
                #expect(former < position, "command \(number) has overtaken an earlier one of its caller")
                #expect(positions[number] == position, "call \(number) has the output of another command")
            case .failure(let error) where error.outcome == .rejected:
                #expect(positions[number] == nil, "command \(number) was rejected and applied: \(error)")
            default: break
            }
        }
        #expect(answered > Self.callers * Self.rounds / 2, "too few calls have succeeded to show anything")
        for group in groups {
            let applied = group.numbers.compactMap { positions[$0] }
            #expect(applied == applied.sorted(), "commands \(group.numbers) were reordered")
            guard group.call != .remoteBurst, group.call != .submitted else { continue }
            let prefix = group.numbers.prefix { positions[$0] != nil }
            #expect(prefix.count == applied.count, "the batch \(group.numbers) has a gap")
        }
    }
}
