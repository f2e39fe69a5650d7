import RaftCore
import RaftMembership
import RaftTesting

/// A message in transit, with the state of its sender when it left. It is an object, so that the queue moves only a
/// reference.
final class Delivery {
    let envelope: Envelope
    let cluster: ClusterID?
    let from: Int
    /// The number of the sender's process.
    let process: Int
    let to: Int

    init(_ envelope: Envelope, from sender: SimulatedProcess, to: Int) {
        self.envelope = envelope
        cluster = sender.identity?.cluster
        from = sender.node.index
        process = sender.number
        self.to = to
    }
}

/// A network that loses, duplicates, delays and reorders messages, with cut, clogged and narrow links.
final class SimulatedNetwork {
    struct Weather: Sendable {
        /// The delay of a message, in nanoseconds.
        var delay: ClosedRange<UInt64> = 100_000...2_000_000
        /// The probability of a loss, in thousandths.
        var loss: UInt64 = 0
        var duplication: UInt64 = 0
        /// The probability, in thousandths, that a message takes up to a hundred times as long.
        var stragglers: UInt64 = 0
        /// The bytes per second that each link carries; 0 for no limit.
        var bandwidth: UInt64 = 0
    }

    private struct Link {
        var isCut = false
        var extraDelay: UInt64 = 0
        /// The bytes per second that it carries; nil if the weather decides.
        var bandwidth: UInt64?
        /// The time until which no message arrives. All of them arrive then.
        var cloggedUntil: Instant?
        /// The time when a narrow link has carried the entries and chunks that were sent so far.
        var busyUntil = Instant.origin
        /// The random source for the network's decisions.
        var random: SeededRandom
    }

    var weather: Weather
    private var links: [Link]
    private let count: Int
    private let world: World

    init(nodes: Int, weather: Weather, world: World, seed: UInt64) {
        count = nodes
        links = (0..<nodes * nodes).map { Link(random: SeededRandom(seed: seed, of: .link, $0)) }
        self.weather = weather
        self.world = world
    }

    func isOpen(_ from: Int, _ to: Int) -> Bool { !links[from * count + to].isCut }

    func cut(_ from: Int, _ to: Int) {
        if from != to { links[from * count + to].isCut = true }
    }

    func slow(_ from: Int, _ to: Int, by delay: UInt64) { links[from * count + to].extraDelay = delay }

    func narrow(_ from: Int, _ to: Int, to bandwidth: UInt64) { links[from * count + to].bandwidth = bandwidth }

    func isNarrowed(_ from: Int, _ to: Int) -> Bool { links[from * count + to].bandwidth != nil }

    func clog(_ from: Int, _ to: Int, until instant: Instant) { links[from * count + to].cloggedUntil = instant }

    /// Restores every link. Messages on clogged links arrive at their planned time.
    func heal() {
        for index in links.indices {
            links[index].isCut = false
            links[index].extraDelay = 0
            links[index].bandwidth = nil
        }
    }

    func send(_ envelope: Envelope, from process: SimulatedProcess) {
        let from = process.node.index
        let to = envelope.to.id.simulatedIndex
        guard to >= 0, to < count, process.cluster.handshakes.isConnected(process.node, process, to: to) else {
            lose(envelope, .messageLost)
            return
        }
        let position = from * count + to
        if links[position].isCut || links[position].random.chance(weather.loss) {
            lose(envelope, .messageLost)
            return
        }
        transmit(Delivery(envelope, from: process, to: to), on: &links[position])
    }

    private func transmit(_ delivery: Delivery, on link: inout Link) {
        var departure = world.now
        let bandwidth = link.bandwidth ?? weather.bandwidth
        // As in a transport, urgent messages overtake the others, which wait in a bounded queue (rule P6).
        if bandwidth > 0, !delivery.envelope.isUrgent {
            guard link.busyUntil < world.now + 60_000_000_000 else { return lose(delivery.envelope, .messageLost) }
            let bytes = UInt64(MessageCodec.maximumSize(of: delivery.envelope))
            link.busyUntil = max(link.busyUntil, world.now) + bytes * 1_000_000_000 / bandwidth
            departure = link.busyUntil
        }
        let copies = link.random.chance(weather.duplication) ? 2 : 1
        if copies == 2 { world.coverage.add(.messageDoubled) }
        for _ in 0..<copies {
            var delay = link.random.next(in: weather.delay) + link.extraDelay
            if link.random.chance(weather.stragglers) {
                delay *= link.random.next(in: 1...100)
                world.coverage.add(.messageLate)
            }
            var at = departure + delay
            if let until = link.cloggedUntil, until > at {
                at = until + link.random.next(in: 0...1_000_000)
                world.coverage.add(.messageClogged)
            }
            world.insert(.delivery(delivery), at: at)
        }
    }

    private func lose(_ envelope: Envelope, _ why: CoveragePoint) {
        world.coverage.add(why)
        world.trace.record(world.now, .lost(envelope))
    }
}
