import ArgumentParser
import RaftBackups
import RaftCore
import RaftMembership

/// The options and the work of `inspect`. A daemon has a command of its own for them, which also takes a directory.
package struct InspectOptions: ParsableArguments {
    package static let abstract = "Reads the data directory of a stopped node and verifies its log and its snapshot."

    @Option(help: ArgumentHelp("text or json.", valueName: "format"))
    var output = ReportFormat.text

    @Flag(help: "Print only the last entry that a state machine on disk has applied.")
    package var applied = false

    @Flag(help: "Also read the whole state of a state machine on disk.")
    package var state = false

    package init() {}

    package func validate() throws {
        if state, applied { throw ValidationError("--applied and --state are mutually exclusive: specify only one") }
    }

    /// Prints the report on a node.
    /// - Throws: `ExitCode` if its data is corrupt.
    package func inspect(_ node: StoppedNode) throws {
        try node.switchToOwner()
        if applied { return try printText("\(appliedIndex(of: node))\n") }
        var result = try node.inspection()
        if state, let reason = try corruptionOfState(of: node, snapshot: result.log?.snapshot) {
            result.corruption.append(InspectionReport.Corruption(reason: reason))
        }
        try finish(result, advice: "add --state")
    }

    /// Prints a report.
    /// - Parameter advice: The way to have a state on disk read too.
    /// - Throws: `ExitCode` if the data is corrupt.
    package func finish(_ report: InspectionReport, advice: String) throws {
        var result = report
        if !state, result.log?.snapshot?.size == 0 {
            result.notices.append("the state on disk was not read: \(advice)")
        }
        try printText(output == .json ? result.json() : result.text)
        if !result.isIntact { throw ExitStatus.failed }
    }

    private func storedMachine(of node: StoppedNode, for option: String) throws -> any StoredStateMachine {
        guard let stored = node.recovery.machine.stored else {
            let name = StateMachineRelease(of: node.recovery.machine).name
            throw DaemonError(.usage, "the state machine \(name) keeps no state on disk: leave out \(option)")
        }
        return stored
    }

    /// Reads the whole state on disk, and returns its first corruption.
    private func corruptionOfState(of node: StoppedNode, snapshot: InspectionReport.Snapshot?) throws -> String? {
        let stored = try storedMachine(of: node, for: "--state")
        let store = try StateStore(opening: stored)
        defer { store.close() }
        let sink = SnapshotSink { _ in }
        // A digest alone leaves out what can be derived, such as the indexes of a database.
        sink.checksIntegrity = true
        do { try stored.snapshot()?.writeForDigest(to: sink) } catch {
            if stored.health.corruption == nil { throw error }
        }
        if let corruption = stored.health.corruption { return corruption }
        let last = store.committed.last.index
        guard let snapshot, snapshot.size == 0, last.rawValue < snapshot.last.index else { return nil }
        return "the database of the state machine ends at entry \(last), but it had entry \(snapshot.last.index)"
    }

    private func appliedIndex(of node: StoppedNode) throws -> LogIndex {
        let stored = try storedMachine(of: node, for: "--applied")
        let store = try StateStore(opening: stored)
        defer { store.close() }
        if let corruption = stored.health.corruption { throw StorageError(.corrupt, corruption) }
        return store.committed.last.index
    }
}
