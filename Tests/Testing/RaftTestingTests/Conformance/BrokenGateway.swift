import RaftCore
import RaftTesting
import ServiceLifecycle
import Synchronization

/// A mistake in a gateway.
enum GatewayFault: CaseIterable, Sendable {
    case neverListens, endsAtOnce
    case signLost, amountReturned, refusedIsDone, replyShared
    case rejectedIsDone, silentAfterFailure, problemWithoutAdvice
    case unknownIsNotDone, unknownIsDone, unknownIsRepeated
    case roleIgnored, forbiddenIsDone, commandRoleIgnored
    case shutdownIgnored, shutdownFails
}

/// Adds amounts. Multiples of seven are refused.
struct Adder: StateMachine, Codable {
    private(set) var total = 0

    static func traits(of amount: Int) -> CommandTraits { CommandTraits(role: amount < -10 ? .operate : .write) }

    mutating func apply(_ amount: Int, at entry: EntryPosition) throws -> Int {
        if amount.isMultiple(of: 7) { throw CommandRefused("\(amount) is a multiple of seven") }
        total += amount
        return total
    }
}

/// A gateway whose clients send an amount as text, and get "done" with the total, "not done" or "unknown". It has every
/// property, except for its mistake. To keep the test simple, the text does not travel over a socket.
final class TextGateway: Service {
    struct NoConnection: Error {}

    /// The gateways that listen, by the names of their endpoints.
    private static let listeners = Mutex<[String: TextGateway]>([:])

    private let name: String
    private let cluster: TestCluster<Adder>
    private let role: ClientRole
    private let fault: GatewayFault?
    private let lastReply = Mutex("")
    private let hasFailed = Mutex(false)

    init(_ name: String, _ cluster: TestCluster<Adder>, role: ClientRole, fault: GatewayFault?) {
        self.name = name
        self.cluster = cluster
        self.role = role
        self.fault = fault
    }

    func run() async throws {
        if fault == .endsAtOnce { return }
        if fault != .neverListens { Self.listeners.withLock { $0[name] = self } }
        defer { Self.listeners.withLock { $0[name] = nil } }
        if fault == .shutdownIgnored { return try await Task.sleep(for: .seconds(600)) }
        try? await gracefulShutdown()
        if fault == .shutdownFails { throw NoConnection() }
    }

    /// Sends text to a gateway and returns its reply.
    static func send(_ text: String, to name: String) async throws -> String {
        guard let gateway = listeners.withLock({ $0[name] }) else { throw NoConnection() }
        return try await gateway.reply(to: text)
    }

    private func reply(to text: String) async throws -> String {
        if hasFailed.withLock({ $0 }) { throw NoConnection() }
        if role < .write, fault != .roleIgnored { return fault == .forbiddenIsDone ? "done" : "not done" }
        let amount = Int(text) ?? 0
        if role == .write, Adder.traits(of: amount).role > role, fault != .commandRoleIgnored { return "not done" }
        do {
            let total = try await cluster.propose(fault == .signLost ? abs(amount) : amount)
            let reply = "done \(fault == .amountReturned ? amount : total)"
            guard fault == .replyShared else { return reply }
            lastReply.withLock { $0 = reply }
            // Meanwhile there are replies to other commands, if several were sent at the same time.
            try? await Task.sleep(for: .milliseconds(2))
            return lastReply.withLock { $0 }
        } catch {
            if fault == .silentAfterFailure, error.code != .refused { hasFailed.withLock { $0 = true } }
            return try await reply(to: error, of: amount)
        }
    }

    private func reply(to error: RaftError, of amount: Int) async throws -> String {
        switch (error.outcome, fault) {
        case (.committed, .refusedIsDone), (.rejected, .rejectedIsDone), (.unknown, .unknownIsDone): return "done"
        case (.unknown, .unknownIsRepeated):
            _ = try? await cluster.propose(amount)
            return "unknown"
        case (.unknown, .unknownIsNotDone), (.committed, _), (.rejected, _): return "not done"
        case (.unknown, _): return "unknown"
        }
    }
}

extension TextGateway: ProblemReporter {
    var problems: [RaftProblem] { [RaftProblem("it is a toy", advice: fault == .problemWithoutAdvice ? "" : "play")] }
}
