public import RaftCore
import RaftService

/// Starts a node from the settings that `raftd` takes, runs `body` with it, and shuts the node down.
///
/// ```swift
/// try await withRaft(Desk(), settings: .environment(prefix: "DESK_RAFT")) { node in
///     router.get("readyz") { _, _ in node.readiness.isPassing ? HTTPResponse.Status.ok : .serviceUnavailable }
///     try await app.runService()
/// }
/// ```
///
/// The body starts as soon as the node has opened its data, also without a quorum. When it returns or throws, a leader
/// transfers leadership, and the node closes its files and sockets. Cancellation and a graceful shutdown reach the body
/// first, so the node serves until the body has completed. The calls of a cancelled task throw, so a body that needs
/// the node to clean up does that in a new `Task`. If the node stops after an error, the body is cancelled. A node that
/// halts or is removed keeps running: its calls and its readiness probe fail.
///
/// The function handles no signals, and bootstraps no backend for logs, metrics or traces. See <doc:RunningANode>.
///
/// - Parameters:
///   - machine: The state before any command. Its outputs need a codec, which `Codable` types and `Void` have.
///   - settings: The sources of the settings.
///   - modules: Further storages, transports, discoveries, gateways and trace sinks for the settings to choose from.
///     State machines among them are ignored.
///   - body: The program's work. It must return promptly when its task is cancelled.
/// - Returns: The result of `body`.
/// - Throws: An error with a one-line description if a setting is invalid, the node cannot start, or it has stopped
///   after an error; otherwise the error of `body`. Pass it to ``exitProcess(reporting:)``.
public func withRaft<Machine: StateMachine, Value: Sendable>(
    _ machine: Machine, settings: RaftSettings, modules: [RaftModule] = [],
    @_inheritActorContext body: sending @escaping @isolated(any) (EmbeddedNode<Machine>) async throws -> Value
) async throws -> Value {
    try await withRaft({ _ in machine }, settings: settings, modules: modules, body: body)
}

/// Starts a node whose state machine depends on the settings, runs `body` with it, and shuts the node down.
///
/// Use it for a state on disk, which belongs in ``ModuleContext/dataDirectory()``. In all other respects it is the
/// `withRaft` that takes a state machine.
///
/// - Parameters:
///   - makeMachine: Returns the state machine, and opens nothing.
///   - settings: The sources of the settings.
///   - modules: Further modules for the settings to choose from.
///   - body: The program's work. It must return promptly when its task is cancelled.
public func withRaft<Machine: StateMachine, Value: Sendable>(
    _ makeMachine: @escaping @Sendable (ModuleContext) throws -> Machine, settings: RaftSettings,
    modules: [RaftModule] = [],
    @_inheritActorContext body: sending @escaping @isolated(any) (EmbeddedNode<Machine>) async throws -> Value
) async throws -> Value {
    let registry = try ModuleRegistry(embedding: makeMachine, settings: settings, modules: modules)
    var service = settings.usesSystemd ? ServiceEnvironment(variables: settings.variables) : ServiceEnvironment()
    // Sockets with other names belong to the program.
    service.sockets.removeAll { !["peer", "client"].contains($0.name) && !$0.name.hasPrefix("gateway-") }
    let node = try await DaemonNode.start(configuration: settings.load(registry), registry: registry, service: service)
    let embedded = EmbeddedNode<Machine>(node) { try settings.load(registry) }
    let outcome: Result<Value, any Error>
    do {
        outcome = .success(try await node.run(while: { try await body(embedded) }))
    } catch {
        outcome = .failure(error)
    }
    // The body may notice a failure first, and complete. The node's service then sees an ordinary shutdown.
    if let failure = await node.raft.waitUntilStoppedIgnoringCancellation() { throw failure }
    return try outcome.get()
}
