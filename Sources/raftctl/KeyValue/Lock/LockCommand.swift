import ArgumentParser
import RaftKeyValue

/// The command `raftctl lock`.
struct LockCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lock", abstract: "Waits for a lock, runs a command while it holds the lock, and releases it.",
        usage: "raftctl lock [<options>] <name> -- <command> ...",
        discussion: """
            Waiters get the lock in the order in which they came. The command gets a fencing token in \
            RAFTCTL_LOCK_TOKEN. Each holder has a higher one, so the system that the command writes to can \
            reject a former holder.

            If the lease cannot be renewed, or raftctl is killed or frozen, the command and all its descendants get \
            SIGTERM, and a tenth of --ttl later SIGKILL, before another holder can begin. Processes that the command \
            leaves behind are killed in the same way. SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1 and SIGUSR2 are passed \
            on to the command; before its start they cancel the wait.

            Exits with the code of the command, or 128 plus the signal that killed it. Otherwise: 3 no node answers; 4 \
            the lock is held by another program; 5 the lock was lost, and the command may be partly done; 126 or 127 \
            the command cannot be started.
            """,
        example: "raftctl lock nightly -- ./report.sh")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "The lock. It owns all keys that begin with this name and a slash.")
    var name: String

    @Argument(parsing: .postTerminator, help: "The program and its arguments, after --.")
    var command: [String] = []

    @Option(
        name: .customLong("ttl"),
        help: ArgumentHelp(
            "The time after which the lock of a dead holder is free; at least 2s. The command survives an outage of "
                + "about half of it.", valueName: "time"))
    var timeToLive = TimeArgument(.seconds(10))

    @Option(help: ArgumentHelp("The longest time to wait behind others. (default: no limit)", valueName: "time"))
    var wait: TimeArgument?

    @Flag(help: "Do not wait if another program holds the lock.")
    var noWait = false

    func validate() throws {
        guard !name.isEmpty else { throw ValidationError("the name of the lock is empty: write one, such as nightly") }
        guard !command.isEmpty else { throw ValidationError("no command: write raftctl lock NAME -- COMMAND") }
        guard wait == nil || !noWait else { throw ValidationError("use --wait or --no-wait, not both") }
        guard timeToLive.duration >= KeyValueLimits.timeToLive.lowerBound else {
            throw ValidationError("--ttl must be at least \(TimeArgument(KeyValueLimits.timeToLive.lowerBound))")
        }
    }

    #if os(Linux)
    func run() async throws {
        let guarded = try GuardedCommand(command, grace: timeToLive.duration / 10)
        let end = try await global.withKeyValue { calls in
            let holding = Task { [store = calls.store] in try await hold(store, running: guarded) }
            // A signal terminates a guard that has not started the command.
            Task {
                _ = await guarded.end
                holding.cancel()
            }
            do {
                return try await holding.value
            } catch is CancellationError {
                return await guarded.end
            } catch {
                await guarded.dismiss()
                throw error
            }
        }
        guard !end.wasOverdue else {
            throw Failure(.unknown, "the lock \(name.debugDescription) was lost: the lease was not renewed in time")
        }
        if end.exitCode != 0 { throw ExitCode(end.exitCode) }
    }

    private func hold(_ store: KeyValueStore, running guarded: GuardedCommand) async throws -> GuardedCommand.End {
        try await store.withLock(
            name, timeToLive: timeToLive.duration, timeout: noWait ? .zero : wait?.duration,
            onRenewal: guarded.allow(until:)
        ) { lock in
            guarded.start(token: lock.token)
            return await withTaskCancellationHandler {
                await guarded.end
            } onCancel: {
                guarded.abort()
            }
        }
    }
    #else
    func run() async throws {
        throw Failure(
            .usage,
            "lock needs Linux, where it can terminate all descendants of its command: run it in a container, or call "
                + "withLock in Swift")
    }
    #endif
}
