import RaftClient
import RaftCore
import RaftTesting

/// The sender of valid and modified frames to all nodes. It sends at most a thousand frames per second over a few
/// connections.
struct Attack {
    static let connections = 24

    private var source: any FrameSource
    private var mutator: FrameMutator
    private var random: SeededRandom
    /// The status of each node, and the path of its socket.
    private let targets: [(node: RaftStatus, path: String)]
    private var open: [(target: Int, socket: RawSocket)?] = Array(repeating: nil, count: Attack.connections)
    private var nextElection = ContinuousClock.now
    private var frames = 0

    init(on attackedProtocol: FuzzedProtocol, targets: [(node: RaftStatus, path: String)], seed: UInt64) throws {
        self.targets = targets
        random = SeededRandom(seed: seed)
        mutator = FrameMutator(isFramed: attackedProtocol != .metrics)
        source =
            switch attackedProtocol {
            case .peer: try PeerFrameSource(targets[0].node)
            case .client: ClientFrameSource()
            case .metrics: MetricsRequestSource()
            }
        if attackedProtocol != .metrics {
            try FrameMutator.check(against: source.hello(for: targets[0].node, on: 0))
        }
    }

    /// Sends frames until `end`, closes all connections, and returns the number of frames.
    ///
    /// - Parameter client: A client that reads the current terms and indices of the cluster.
    mutating func run(until end: ContinuousClock.Instant, asking client: RaftClient) async throws -> Int {
        var steps = 0
        while ContinuousClock.now < end {
            if steps.isMultiple(of: 1000), let status = try? await client.status() {
                mutator.update(with: status)
                source.update(with: status)
            }
            steps += 1
            try step()
            try await Task.sleep(for: .milliseconds(1))
        }
        open = []
        return frames
    }

    private mutating func step() throws {
        let number = Int.random(in: 0..<open.count, using: &random)
        // Sometimes a connection is closed and opened again.
        guard let (target, socket) = open[number], Int.random(in: 0..<200, using: &random) > 0 else {
            open[number] = try connect(number)
            return
        }
        // A quarter of the connections never read the responses.
        guard number.isMultiple(of: 4) || socket.discardInput(), socket.send(try bytes(for: target, on: number)) else {
            open[number] = nil
            return
        }
    }

    private mutating func connect(_ number: Int) throws -> (target: Int, socket: RawSocket)? {
        let target = Int.random(in: 0..<targets.count, using: &random)
        guard let socket = RawSocket(targets[target].path) else { return nil }
        var hello = source.hello(for: targets[target].node, on: number)
        if Int.random(in: 0..<4, using: &random) == 0 { hello = try changed { [hello] _ in hello } }
        return socket.send(hello) ? (target, socket) : nil
    }

    /// Returns a frame. Sometimes it is repeated, incomplete, corrupt, or preceded by a second handshake.
    private mutating func bytes(for target: Int, on number: Int) throws -> [UInt8] {
        let node = targets[target].node
        let source = source
        var bytes = try changed { try source.frame(for: node, on: number, using: &$0) }
        switch Int.random(in: 0..<64, using: &random) {
        case 0: bytes = Array(repeatElement(bytes, count: bytes.count < 1000 ? 50 : 2).joined())
        case 1: bytes.removeLast(Int.random(in: 0..<bytes.count, using: &random))
        case 2: bytes[Int.random(in: 0..<bytes.count, using: &random)] ^= 1
        case 3: bytes = source.hello(for: node, on: number) + bytes
        default: break
        }
        return bytes
    }

    /// Returns a modified frame that may be sent now.
    private mutating func changed(_ frame: (inout SeededRandom) throws -> [UInt8]) throws -> [UInt8] {
        while true {
            let changed = mutator.mutate(try frame(&random), using: &random)
            switch source.consequence(of: changed) {
            case .harmless: break
            // Keep only a few of the frames that the decoder refuses.
            case .unreadable: if Int.random(in: 0..<8, using: &random) > 0 { continue }
            case .costsElection:
                guard ContinuousClock.now >= nextElection else { continue }
                nextElection = .now + .seconds(5)
            case .harmful: continue
            }
            frames += 1
            return changed
        }
    }
}
