#if Etcd
import NIOCore
import RaftCore
import RaftKeyValue

/// Limits the expensive commands in flight, and admits them round robin by connection.
///
/// Once a command is in the log, all later ones wait for it, and its output and its writes need memory. So all this is
/// reserved before, for the worst case, as one *weight* in bytes.
final class CommandWindow {
    /// The cost of a command.
    struct Cost {
        /// The weight of visiting one key. It puts time on the scale of memory: the slowest command weighs 6 MB.
        private static var weightOfVisit: Int { 60 }
        /// The factor by which many small items take more memory than the store counts for them.
        private static var smallItemFactor: Int { 3 }
        /// The number of copies of a request while its command is in flight.
        private static var requestCopies: Int { 2 }
        /// The weight up to which a command bypasses the window, so that small puts, deletes and renewals never wait.
        private static var smallWeight: Int { 8 << 10 }

        let weight: Int
        let returnsItems: Bool

        init(of command: KeyValueCommand, requestBytes: Int, within limits: KeyValueLimits) {
            let work = command.maximumWork
            let items = command.maximumResultBytes(within: limits)
            returnsItems = items > 0
            let itemMemory = work < KeyValueLimits.visitedKeys ? items : Self.smallItemFactor * items
            let memory = itemMemory + Self.requestCopies * requestBytes
            weight = max(Self.weightOfVisit * work, memory + command.maximumGrowth(within: limits))
        }

        /// Whether the limit of open calls bounds such commands well enough.
        var isSmall: Bool { weight <= Self.smallWeight }
    }

    private struct Command {
        let call: Call
        let cost: Cost
        let deadline: NIODeadline
        let start: (_ isAdmitted: Bool) -> Void
    }

    /// The time between two checks of the waiting commands. Nothing tells the window when a call expires or closes, or
    /// when its client has read its replies.
    private static var checkInterval: TimeAmount { .milliseconds(20) }

    private let loop: any EventLoop
    /// The weight of the commands at the node, from all threads. Each thread may exceed its limit by one command.
    private let total: SharedLimit
    private var weights: [ObjectIdentifier: Int] = [:]
    private var waiting = FairQueue<ObjectIdentifier, Command>()
    private var isCheckPlanned = false
    private var isWaitingForCapacity = false

    /// The weight at which the commands of one connection wait. The last quarter of the window is for the others.
    private var limitOfConnection: Int { total.limit - total.limit / 4 }

    init(on loop: any EventLoop, total: SharedLimit) {
        self.loop = loop
        self.total = total
    }

    /// Calls `start` once: with true when the command may go to the node, or with false if it never will.
    func enter(_ cost: Cost, for call: Call, until deadline: NIODeadline, start: @escaping (Bool) -> Void) {
        let command = Command(call: call, cost: cost, deadline: deadline, start: start)
        let client = ObjectIdentifier(call.connection)
        if !waiting.contains(client), fits(command), findCapacity() { return admit(command) }
        waiting.append(command, for: client)
        planCheck()
    }

    /// Releases the weight of a completed command.
    func leave(_ weight: Int, of call: Call) {
        add(-weight, for: call)
        admitWaiting()
    }

    /// Returns whether the command's connection has capacity.
    private func fits(_ command: Command) -> Bool {
        let connection = command.call.connection
        return weights[ObjectIdentifier(connection), default: 0] < limitOfConnection
            && (!command.cost.returnsItems || connection.hasCapacity)
    }

    private func isOver(_ command: Command) -> Bool { command.call.hasEnded || loop.now >= command.deadline }

    private func admit(_ command: Command) {
        add(command.cost.weight, for: command.call)
        command.start(true)
    }

    private func add(_ added: Int, for call: Call) {
        let client = ObjectIdentifier(call.connection)
        let sum = weights[client, default: 0] + added
        weights[client] = sum == 0 ? nil : sum
        total.add(added)
    }

    /// Returns whether the window has capacity. If not, waiting commands resume when any thread frees some.
    private func findCapacity() -> Bool {
        guard !isWaitingForCapacity else { return false }
        if total.hasCapacity { return true }
        isWaitingForCapacity = true
        total.waitForCapacity(on: loop) { [self] in
            isWaitingForCapacity = false
            // One is always admitted. Otherwise the thread that frees capacity could always use it first.
            if admitNext() { admitWaiting() }
        }
        return false
    }

    private func admitWaiting() { while !waiting.isEmpty, findCapacity(), admitNext() {} }

    /// Admits the next command in round-robin order, or returns false if none fits.
    private func admitNext() -> Bool {
        while let command = waiting.popFirst(where: fits) {
            guard isOver(command) else {
                admit(command)
                return true
            }
            command.start(false)
        }
        return false
    }

    /// Drops the commands of closed calls, and detects free buffer space for replies.
    private func planCheck() {
        guard !waiting.isEmpty, !exchange(&isCheckPlanned, with: true) else { return }
        loop.assumeIsolated().scheduleTask(in: Self.checkInterval) { [self] in
            while let command = waiting.popFirst(where: isOver) { command.start(false) }
            admitWaiting()
            isCheckPlanned = false
            planCheck()
        }
    }
}
#endif
