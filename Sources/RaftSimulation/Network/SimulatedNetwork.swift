import RaftCore
import RaftMembership
import RaftTesting

/// A message in transit, with the state of its sender when it left. It is an object, so that the queue moves only a
/// reference.
final class Delivery {
    let envelope: Envelope
    let cluster: ClusterID?
    let from: Int
    let to: Int

    init(_ envelope: Envelope, from sender: SimulatedProcess, to: Int) {
        self.envelope = envelope
        cluster = sender.identity?.cluster
        from = sender.node.index
        self.to = to
    }
}

/// A network that loses, duplicates, delays and reorders messages, with cut, clogged and narrow links.
package final class SimulatedNetwork {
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
        /// Whether messages arrive in order, as on a connection. A receiver may treat one that overtakes as lost.
        var keepsOrder = false
    }

    private struct Link {
        var isCut = false
        var extraDelay: UInt64 = 0
        /// The time until which no message arrives. All of them arrive then.
        var cloggedUntil: Instant?
        /// The time when a narrow link has carried the entries and chunks that were sent so far.
        var busyUntil = Instant.origin
        /// The arrival of the last message that has kept its order.
        var lastArrival = Instant.origin
        /// The random source for the network's decisions.
        var random: SeededRandom
    }

    var weather: Weather
    private var links: [Link]
    private let count: Int
    private let world: World
    /// Whether each message is encoded and decoded, as on a socket. That takes time, so only a tenth of the seeds do.
    private let usesCodec: Bool

    init(nodes: Int, weather: Weather, world: World, seed: UInt64) {
        count = nodes
        links = (0..<nodes * nodes).map { Link(random: SeededRandom(seed: seed, of: .link, $0)) }
        self.weather = weather
        self.world = world
        usesCodec = seed % 10 == 0
    }

    package func isOpen(_ from: Int, _ to: Int) -> Bool { !links[from * count + to].isCut }

    func cut(_ from: Int, _ to: Int) {
        if from != to { links[from * count + to].isCut = true }
    }

    func slow(_ from: Int, _ to: Int, by delay: UInt64) { links[from * count + to].extraDelay = delay }

    func clog(_ from: Int, _ to: Int, until instant: Instant) { links[from * count + to].cloggedUntil = instant }

    /// Restores every link. Messages on clogged links arrive at their planned time.
    func heal() {
        for index in links.indices { heal(index / count, index % count) }
    }

    func heal(_ from: Int, _ to: Int) {
        links[from * count + to].isCut = false
        links[from * count + to].extraDelay = 0
        links[from * count + to].lastArrival = .origin
    }

    /// Calls `body` when a message that is no envelope arrives, unless it is lost.
    func carry(from: Int, to: Int, _ body: @escaping () -> Void) {
        let position = from * count + to
        guard !links[position].isCut, !links[position].random.chance(weather.loss) else { return }
        world.at(arrival(after: world.now, on: &links[position]), body)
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
        transmit(Delivery(usesCodec ? recode(envelope) : envelope, from: process, to: to), on: &links[position])
    }

    /// Returns a message as its receiver would decode it, and checks that it is the same (rule N2).
    private func recode(_ envelope: Envelope) -> Envelope {
        let bytes = [UInt8](unsafeUninitializedCapacity: MessageCodec.maximumSize(of: envelope)) { memory, count in
            var writer = RawByteWriter(UnsafeMutableRawBufferPointer(memory))
            MessageCodec.write(envelope, to: &writer)
            count = writer.count
        }
        world.coverage.add(.messageDecoded)
        do {
            let decoded = try bytes.withUnsafeBytes { try MessageCodec.decode($0) }
            if decoded != envelope { world.fail("N2", "\(envelope) is decoded as \(decoded)") }
            return decoded
        } catch {
            world.fail("N2", "\(envelope) cannot be decoded: \(error)")
            return envelope
        }
    }

    private func transmit(_ delivery: Delivery, on link: inout Link) {
        var departure = world.now
        let bandwidth = weather.bandwidth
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
            world.insert(.delivery(delivery), at: arrival(after: departure, on: &link))
        }
    }

    private func arrival(after departure: Instant, on link: inout Link) -> Instant {
        var delay = link.random.next(in: weather.delay) + link.extraDelay
        if link.random.chance(weather.stragglers) {
            delay *= link.random.next(in: 1...100)
            world.coverage.add(.messageLate)
        }
        if weather.keepsOrder {
            link.lastArrival = max(link.lastArrival, departure + delay, link.cloggedUntil ?? .origin)
            return link.lastArrival
        }
        guard let until = link.cloggedUntil, until > departure + delay else { return departure + delay }
        world.coverage.add(.messageClogged)
        return until + link.random.next(in: 0...1_000_000)
    }

    private func lose(_ envelope: Envelope, _ why: CoveragePoint) {
        world.coverage.add(why)
        world.trace.record(world.now, .lost(envelope))
    }
}
