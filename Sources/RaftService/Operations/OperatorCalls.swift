package import RaftClient
import RaftCore
import RaftPlatform
import RaftTracing

/// The calls of operators that a node serves, by name.
///
/// Each call runs as a task, which is cancelled when its client leaves. The tasks share one thread, so JSON takes no
/// time from the driver, and a program whose own tasks are busy still answers its operator. A handler must not block.
package struct OperatorCalls: Sendable {
    struct Handler: Sendable {
        let name: String
        let policy: CallPolicy
        /// The number of the call in `ClientCounters`.
        let number: Int
        /// Decodes the call, runs it, and returns the JSON of its reply.
        fileprivate let run: @Sendable (EncodedCall, ClientCall, AuditLog) async throws(RaftError) -> [UInt8]
    }

    private(set) var handlers: [String: Handler] = [:]
    private let executor: any TaskExecutor
    private let tally: ClientCounters

    /// - Parameter executor: The executor of the tasks; nil for a thread of their own.
    init(tally: ClientCounters, executor: (any TaskExecutor)?) {
        self.tally = tally
        self.executor = executor ?? ThreadExecutor(name: "raft-calls")
    }

    /// Adds a call, and the function that answers it.
    package mutating func serve<Call: OperatorCall>(
        _: Call.Type, _ answer: @escaping @Sendable (Call) async throws -> Call.Reply
    ) {
        precondition(handlers[Call.name] == nil, "two calls have the name \(Call.name)")
        handlers[Call.name] = Handler(name: Call.name, policy: Call.policy, number: tally.addCall(named: Call.name)) {
            encoded, request, audit throws(RaftError) in
            let call = try encoded.decode(as: Call.self)
            if call.isAudited {
                // Encoded again, so that a client cannot pad its arguments out of the record.
                let arguments = String(decoding: WireJSON.encode(call), as: UTF8.self)
                request.recordOutcome(of: "\(Call.name) \(arguments)", in: audit)
            }
            // The call may have waited for the thread.
            guard !Task.isCancelled else { throw RaftError.disconnected }
            let reply: Call.Reply
            do { reply = try await answer(call) } catch {
                throw error as? RaftError ?? RaftError(.refused, "\(error)", outcome: .unknown)
            }
            // Encoding takes the thread from all other calls, so a client that has left or does not read gets none.
            if Call.policy.cost == .largeReport, !request.connection.unread.hasCapacity {
                throw RaftError.unreadAnswers
            }
            return WireJSON.encode(reply)
        }
    }

    /// Adds a call whose work cannot be stopped once it has begun.
    ///
    /// Its task waits for the outcome even if the client has left. So the audit log gets that outcome, and the work
    /// counts towards the limits of requests until it is done (rule W13).
    mutating func serveToCompletion<Call: OperatorCall>(
        _ type: Call.Type, _ answer: @escaping @Sendable (Call) async throws -> Call.Reply
    ) {
        serve(type) { [executor] call in try await Task(executorPreference: executor) { try await answer(call) }.value }
    }

    /// Starts the task that answers a call.
    /// - Returns: A function that cancels the task; nil if this node does not know the call, and has not answered it.
    func start(_ encoded: EncodedCall, for call: ClientCall) -> (@Sendable () -> Void)? {
        guard let handler = handlers[encoded.name] else { return nil }
        let task = startTask { [audit = call.connection.audit] in
            await TraceContext.ofRequest.withValue(call.trace) {
                do throws(RaftError) {
                    call.answer(.reply(try await handler.run(encoded, call, audit)))
                } catch {
                    call.answer(error)
                }
            }
        }
        return { task.cancel() }
    }

    /// Starts a task beside those of the calls.
    @discardableResult
    func startTask(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        Task(executorPreference: executor, operation: body)
    }
}
